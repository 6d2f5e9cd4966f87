package peerlink

import (
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/vrrp"
)

// After a restart, members send datagrams before gossip has introduced them.
func TestUnknownNodeIsReportedOnlyIfItPersists(t *testing.T) {
	var r rejectedDatagrams
	for second := 1; second <= 8; second++ {
		now := vrrp.Instant(time.Duration(second) * time.Second)
		r.count(now, errNoMember)
		if reported := r.last == now; reported != (second > 6) {
			t.Errorf("after %d datagrams: reported %t", second, reported)
		}
	}
}
