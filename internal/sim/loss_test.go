package sim

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/lab/slow"
)

// Two in five packets are lost or late on each of two paths. The address does not move, even with
// the shortest failover time, although it may be silent for a moment.
func TestLossMovesNothing(t *testing.T) {
	slow.Test(t)
	for seed := range uint64(5) {
		s := started(t, "quick", Options{Seed: seed, Loss: 20})
		since := s.Now()
		pass(t, s, 5*time.Minute)
		for _, x := range s.Tenures() {
			if x.Node != "lb1" && x.To > since {
				t.Errorf("seed %d: %s held from %v to %v", seed, x.Node, x.From, x.To)
			}
		}
		for _, x := range s.Shifts(since) {
			if d := x.To - x.From; d > 100*time.Millisecond {
				t.Errorf("seed %d: %v for %v", seed, x, d)
			}
		}
	}
}

// When loss begins, no lost advert has marked the LAN as lossy yet. Even so, a holder gives up only after
// eight unanswered probes. At 30 % loss, that happens in one of 200 LAN tests, and most runs have none.
func TestSuddenLossRarelyMovesAnAddress(t *testing.T) {
	slow.Test(t)
	const runs, maxMoves = 1000, 3
	oneNetwork := strings.ReplaceAll(one, "10.0.0.", "100.64.0.") // see meshAddress
	for name, list := range map[string][]Node{
		"leases and a mesh network": nodes(t, 3, "quick", one),
		"a pair with one network":   nodes(t, 2, "availability", oneNetwork),
	} {
		var moved []uint64
		for seed := range uint64(runs) {
			s, err := New(list, Options{Seed: seed})
			if err != nil {
				t.Fatal(err)
			}
			pass(t, s, 9*time.Second)
			s.drops = 30
			pass(t, s, 10*time.Second)
			if slices.ContainsFunc(s.Tenures(), func(x Tenure) bool { return x.Node != "lb1" }) {
				moved = append(moved, seed)
			}
			s.Close()
		}
		t.Logf("%s: the address moved with the seeds %v", name, moved)
		if len(moved) > maxMoves {
			t.Errorf("%s: got %d moves in %d runs, want at most %d", name, len(moved), runs, maxMoves)
		}
	}
}
