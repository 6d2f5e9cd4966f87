package lease

import (
	"testing"
	"time"
)

// deafened returns a holder with short leases that has just noticed that no voter answers.
func deafened(t *testing.T) *tailed {
	t.Helper()
	x := newTailed(t)
	x.run(t, 100*time.Millisecond)
	x.hold = func(*Answer) bool { return true }
	x.run(t, 5*quick/Renewals)
	return x
}

func TestDeafHolderRenewsNothingWithANewClaim(t *testing.T) {
	x := deafened(t)
	end := x.promised()
	x.Claim(x.now, 1, []Address{2}, 1, 100, false)
	x.run(t, 200*time.Millisecond)
	if later := x.promised().Sub(end); later > 0 {
		t.Errorf("the promises end %v later", later)
	}
}

// The heirs rely on the end of the promises to join the queue in time.
func TestDeafHolderReleasesOnlyWhenItStopsOrHearsAgain(t *testing.T) {
	for name, next := range map[string]func(*tailed){
		"it stops":       func(x *tailed) { x.RepeatReleases() },
		"it hears again": func(x *tailed) { x.hold = func(*Answer) bool { return false } },
	} {
		x := deafened(t)
		x.until = 0
		x.Release(x.now, 0)
		x.run(t, 100*time.Millisecond)
		if x.promised() <= x.now {
			t.Fatal("the address is free before the promises have ended")
		}
		next(x)
		x.run(t, 2*RetryInterval)
		if x.promised() > x.now {
			t.Errorf("%s: the address is not released", name)
		}
	}
}

func TestDeafHolderGivesBackItsUnansweredRenewals(t *testing.T) {
	x := deafened(t)
	x.run(t, x.until.Sub(x.now)+5*time.Millisecond)
	if got, want := x.promised().Sub(x.now), Promise(quick/3); got > want {
		t.Errorf("got promises for another %v, want at most %v", got, want)
	}
	for id, answers := range x.held {
		for n := range answers {
			x.Answered(x.now, id, &answers[n])
		}
	}
	x.run(t, time.Millisecond) // fails if the late answers count in full
}
