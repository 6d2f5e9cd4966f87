package lease

import (
	"testing"
	"time"
)

// A reload has added an address that another node holds. If the lease lapses briefly meanwhile, the
// addresses already held are not lost.
func TestBriefLapseKeepsHeldAddressesWhileAnAddedOneIsPending(t *testing.T) {
	voters := map[NodeID]*Voter{one: voting(), two: voting(), three: voting()}
	other := newJury(two, voters)
	other.Claim(begin, 1, []Address{6}, 1, 0, false)
	other.flush(begin)
	j := newJury(one, voters)
	j.SetGroupDurations(one, map[ID]time.Duration{1: 300 * time.Millisecond})
	j.hold(begin)
	j.Claim(begin, 1, []Address{5, 6}, 9, 0, false)
	j.flush(begin)
	lapsed := begin.Add(3 * term)
	for now := begin; now < lapsed; {
		now = other.Deadline()
		other.flush(now)
	}
	for range 3 {
		j.flush(lapsed)
		for _, a := range j.actions {
			if x, lost := a.(*Lost); lost {
				t.Fatalf("an uncontested address is lost: %+v", x)
			}
		}
	}
}
