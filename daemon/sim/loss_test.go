package sim

import (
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

// No advert has been lost yet when loss begins, so the LAN tests must learn of it from lease messages.
func TestSuddenLossMovesNothing(t *testing.T) {
	slow.Test(t)
	for seed := range uint64(150) {
		s := started(t, "quick", Options{Seed: seed})
		s.drops = 30
		pass(t, s, 10*time.Second)
		for _, x := range s.Tenures() {
			if x.Node != "lb1" {
				t.Errorf("seed %d: %s held from %v to %v", seed, x.Node, x.From, x.To)
			}
		}
	}
}
