package sim

import (
	"slices"
	"testing"
	"time"
)

// The successor waits for the vote of a distant witness, and the address moves as soon as it can.
func TestFarWitness(t *testing.T) {
	for _, away := range []time.Duration{0, 100 * time.Millisecond, 150 * time.Millisecond, 250 * time.Millisecond} {
		for seed := range uint64(10) {
			list := append(nodes(t, 2, "quorum", one), Node{Name: "w", Mesh: true, Witness: true, Away: away})
			s, err := New(list, Options{Seed: seed})
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(s.Close)
			pass(t, s, 15*time.Second+time.Duration(seed)*100*time.Millisecond)
			for _, fault := range []string{"lb1 dies", "lb1 stops", "lb1 freezes", "lb1 cut off"} {
				since := s.Now()
				suffer(t, s, fault)
				// Three intervals and the skew, or the rest of the lease, plus the latency to the
				// witness.
				pass(t, s, 4*time.Second+2*away)
				if got := s.Holders(s.Addresses()[0]); !slices.Equal(got, []string{"lb2"}) {
					t.Errorf("a witness %v away, seed %d, %s: held by %v", away, seed, fault, got)
				}
				for _, end := range []string{"lb1 starts", "lb1 thaws", "lb1 heals"} {
					suffer(t, s, end)
				}
				pass(t, s, since+20*time.Second-s.Now())
				if got := s.Holders(s.Addresses()[0]); !slices.Equal(got, []string{"lb1"}) {
					t.Errorf("a witness %v away, seed %d, after recovery from %s: held by %v", away, seed, fault, got)
				}
			}
			if len(s.Forbidden()) > 0 {
				t.Errorf("a witness %v away, seed %d: %v", away, seed, s.Forbidden()[0])
			}
		}
	}
}
