package sim

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/lab/slow"
)

// A quick holder is stopped and started again at once, twice, at varying instants. The address is
// down only for the moment of each handover, also if packets are lost or overtake each other.
func TestRestartOfAQuickHolderLeavesNoGap(t *testing.T) {
	seeds := uint64(20)
	if slow.Requested() {
		seeds = 120
	}
	for seed := range seeds {
		s, err := New(nodes(t, 3, "quick", one), Options{Seed: seed, Loss: 1})
		if err != nil {
			t.Fatal(err)
		}
		pass(t, s, 12*time.Second+time.Duration(seed)*77*time.Millisecond%time.Second)
		since := s.Now()
		restart := fmt.Sprintf("lb1 stops for %dms", 1+seed*37%400)
		for _, pause := range []time.Duration{time.Duration(seed) * 311 * time.Millisecond % (9 * time.Second), 8 * time.Second} {
			suffer(t, s, restart)
			pass(t, s, 500*time.Millisecond+pause)
		}
		for _, x := range s.Shifts(since) {
			if x.To-x.From > 500*time.Millisecond || len(x.Nodes) > 0 {
				t.Errorf("seed %d, %s from %v: %v", seed, restart, since, x)
			}
		}
		s.Close()
	}
}

// keepmesh restart on the holder, on a backup and on all nodes at once changes no state and leaves
// no gap, under each policy.
func TestSeamlessRestart(t *testing.T) {
	for _, policy := range []string{"", "availability", "quorum", "quick"} {
		for seed := range uint64(8) {
			var changes []string
			s, err := New(nodes(t, 3, policy, one), Options{Seed: seed, Log: func(_ time.Duration, line string) {
				if strings.Contains(line, " -> ") {
					changes = append(changes, line)
				}
			}})
			if err != nil {
				t.Fatal(err)
			}
			pass(t, s, 12*time.Second)
			if len(changes) == 0 {
				t.Fatal("the log shows no state change at startup")
			}
			since := s.Now()
			changes = nil
			for _, who := range []string{"lb1", "lb2", "lb1", "all"} {
				suffer(t, s, who+" restarts")
				pass(t, s, 600*time.Millisecond+time.Duration(seed)*470*time.Millisecond)
			}
			pass(t, s, 10*time.Second)
			if shifts := s.Shifts(since); len(shifts)+len(changes) > 0 {
				t.Errorf("%q, seed %d: %v %q", policy, seed, shifts, changes)
			}
			s.Close()
		}
	}
}

// A holder whose new process is late is replaced as usual, and a quick one is quick again 7 s after
// a restart.
func TestFailoverAfterARestart(t *testing.T) {
	for _, c := range []struct {
		faults []string      // 7 s apart
		heldBy time.Duration // after the first fault
	}{
		{[]string{"lb1 restarts for 20s"}, 6500 * time.Millisecond}, // the voters' promise of the long lease
		{[]string{"lb1 restarts", "lb1 dies"}, 7500 * time.Millisecond},
	} {
		s, err := New(nodes(t, 3, "quick", one), Options{Seed: 1})
		if err != nil {
			t.Fatal(err)
		}
		pass(t, s, 12*time.Second)
		since := s.Now()
		for _, fault := range c.faults {
			suffer(t, s, fault)
			pass(t, s, 7*time.Second)
		}
		pass(t, s, time.Second)
		shifts := s.Shifts(since)
		if len(shifts) != 1 || len(shifts[0].Nodes) > 0 || shifts[0].To-since > c.heldBy {
			t.Errorf("%q: want one gap that ends by %s, got %v", c.faults, since+c.heldBy, shifts)
		}
		s.Close()
	}
}
