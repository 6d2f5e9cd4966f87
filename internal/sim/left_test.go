package sim

import (
	"slices"
	"testing"
	"time"
)

// Restarting a voter after the holder has died does not extend the dead holder's lease.
func TestStoppingVoterDoesNotExtendDeadHoldersLease(t *testing.T) {
	s := started(t, "quorum", Options{Seed: 1})
	suffer(t, s, "lb1 dies")
	pass(t, s, 800*time.Millisecond)
	suffer(t, s, "lb2 stops for 300ms")
	pass(t, s, 3500*time.Millisecond)
	if got := s.Holders(s.Addresses()[0]); len(got) != 1 || slices.Contains(got, "lb1") {
		t.Errorf("held by %v", got)
	}
}
