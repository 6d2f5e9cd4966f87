package sim

import (
	"slices"
	"strings"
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

// A deaf node claims and gives up several times in one round trip to the witness.
func TestDeafNodeDoesNotBlockAClaimAtAFarWitness(t *testing.T) {
	for _, interval := range []string{"0.1", "0.3", "1"} {
		text := strings.Replace(one, "advert_int 1", "version 3\nadvert_int "+interval, 1)
		for seed := range uint64(5) {
			list := append(nodes(t, 2, "quorum", text), Node{Name: "w", Mesh: true, Witness: true, Away: 250 * time.Millisecond})
			s, err := New(list, Options{Seed: seed})
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(s.Close)
			pass(t, s, 15*time.Second)
			suffer(t, s, "lb2 deaf on the mesh")
			suffer(t, s, "lb2 crashes for 100ms") // it forgets the round trip to the witness
			pass(t, s, time.Second)
			suffer(t, s, "lb1 stops for 4000ms")
			pass(t, s, 10*time.Second) // the stop, VRRP's timer and a few round trips
			if got := s.Holders(s.Addresses()[0]); !slices.Equal(got, []string{"lb1"}) {
				t.Errorf("advert_int %s, seed %d: held by %v", interval, seed, got)
			}
		}
	}
}
