package lease

import (
	"testing"
	"time"
)

// withThreeGroups returns a holder whose group 1 is urgent, and whose group 2 is not. Group 0 has the
// given short duration.
func withThreeGroups(t *testing.T, short time.Duration) *tailed {
	t.Helper()
	x := newTailed(t)
	x.setShortDuration(short)
	x.Claim(x.now, 1, []Address{2}, 1, 100, false)
	x.Claim(x.now, 2, []Address{3}, 1, 100, false)
	x.run(t, time.Second)
	return x
}

func (x *tailed) setShortDuration(short time.Duration) {
	x.SetGroupDurations(one, map[ID]time.Duration{0: short, 1: quick, 2: 0})
}

// A reload gives a group the long duration, and the process restarts before a voter has heard of it.
func TestSavedLeaseIsCoveredByThePromises(t *testing.T) {
	x := withThreeGroups(t, quick)
	x.setShortDuration(0)
	x.Flush(x.now)
	if saved := x.Save().Addresses[0]; saved.Until > x.promised() || saved.Until <= x.now {
		t.Errorf("saved a lease of %v, promised for %v", saved.Until.Sub(x.now), x.promised().Sub(x.now))
	}
}

// While the holder is deaf, one reload makes a group urgent and the next reverts that. The voters hear
// only of the first, so a request with Shorten would cut the group's long lease.
func TestDeafHolderKeepsALeaseThatVotersHaveAsUrgent(t *testing.T) {
	x := withThreeGroups(t, 0)
	long, _ := x.FullyHeld(x.now, 0)
	x.until = long.Until
	x.hold = func(*Answer) bool { return true }
	x.setShortDuration(quick)
	x.run(t, 5*quick/Renewals)
	x.setShortDuration(0)
	x.run(t, quick) // fails if the lease outlasts the promises
}

func TestLeaseIsNotReturnedAfterASuspend(t *testing.T) {
	x := newTailed(t)
	x.Invalidate()
	if w, whole := x.FullyHeld(x.now, 0); whole || w.Until > x.now {
		t.Errorf("got a lease of %v", w.Until.Sub(x.now))
	}
}

// While the holder is deaf, a reload moves an address with a long lease to an urgent group. The caller
// keeps that lease, although no Won has reported it for the new group.
func TestDeafHolderKeepsTheLeaseOfARegroupedAddress(t *testing.T) {
	x := withThreeGroups(t, 0)
	long, _ := x.FullyHeld(x.now, 0)
	x.until = long.Until
	x.hold = func(*Answer) bool { return true }
	x.Regroup(map[Address]ID{1: 3})
	x.SetGroupDurations(one, map[ID]time.Duration{1: quick, 2: 0, 3: quick})
	x.run(t, 2*quick) // fails if the lease outlasts the promises
}
