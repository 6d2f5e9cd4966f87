package sim

import (
	"slices"
	"testing"
	"time"
)

// Without a gate, only the Router can silence the addresses. So it may not stay master after its lease
// in the hope of a renewal, as it does behind a gate.
func TestHolderThatNeverHadAGateReleasesWithItsLease(t *testing.T) {
	for _, policy := range []string{"quorum", "quick"} {
		t.Run(policy, func(t *testing.T) {
			s, err := New(nodes(t, 3, policy, one), Options{Seed: 1, NoGate: true})
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(s.Close)
			address := s.Addresses()[0]
			pass(t, s, 20*time.Second)
			if got := s.Holders(address); !slices.Equal(got, []string{"lb1"}) {
				t.Fatalf("before the fault, the holders are %v", got)
			}
			suffer(t, s, "lb1 cut off")
			pass(t, s, 10*time.Second)
			if f := s.Forbidden(); len(f) > 0 {
				t.Error(f[0])
			}
			if got := s.Holders(address); !slices.Equal(got, []string{"lb2"}) {
				t.Errorf("after the fault, the holders are %v", got)
			}
		})
	}
}
