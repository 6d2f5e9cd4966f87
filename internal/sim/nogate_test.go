package sim

import (
	"slices"
	"testing"
	"time"
)

// Without a gate, the Router has to release the addresses at the moment when a gate would close.
func TestHolderThatNeverHadAGateReleasesWithItsLease(t *testing.T) {
	// answersFor returns how long a holder that is cut off keeps answering.
	answersFor := func(options Options) time.Duration {
		s, err := New(nodes(t, 3, "quorum", one), options)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(s.Close)
		pass(t, s, 20*time.Second)
		cut := s.Now()
		suffer(t, s, "lb1 cut off")
		for slices.Contains(s.Holders(s.Addresses()[0]), "lb1") && s.Now()-cut < time.Minute {
			pass(t, s, time.Millisecond)
		}
		return s.Now() - cut
	}
	leaseLeft := answersFor(Options{Seed: 1}) // the gate closes when the lease ends
	got := answersFor(Options{Seed: 1, NoGate: true})
	if leaseLeft == 0 || (got-leaseLeft).Abs() > 10*time.Millisecond {
		t.Errorf("the holder answers for %v after the cut, but its lease lasts %v", got, leaseLeft)
	}
}
