package vrrpd

import (
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/netif"
	"github.com/keepmesh/keepmesh/vrrp"
)

// A host that claims an address again after a quiet period is reported again.
func TestRepeatedConflictIsReportedAgain(t *testing.T) {
	i := &instance{}
	now := vrrp.Instant(time.Hour)
	for pause, news := range map[time.Duration]bool{claimQuietTime / 2: false, 2 * claimQuietTime: true} {
		i.noteConflict(now)
		i.claimedBy = netif.MAC{2}
		now = now.Add(pause)
		if i.noteConflict(now); (i.claimedBy == netif.MAC{}) != news {
			t.Errorf("after %s it counts as already reported: %v", pause, !news)
		}
	}
}

// A host that keeps claiming an address is answered immediately at first, then with a growing
// backoff.
func TestAnswersToClaimsBackOff(t *testing.T) {
	i := &instance{}
	var all time.Duration
	for i.answered = 0; all < time.Hour; i.answered++ {
		all += i.answerGap()
	}
	if i.answered > 200 || i.answered < 20 {
		t.Errorf("%d answers within an hour", i.answered)
	}
	i.answered = claimsBeforeBackoff
	if i.answerGap() != claimGap {
		t.Errorf("the first answers are %s apart", i.answerGap())
	}
}
