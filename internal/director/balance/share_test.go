package balance

import (
	"context"
	"maps"
	"sync/atomic"
	"testing"
)

// When a node's heartbeats stop, the other nodes run its checks, even though gossip still reports it
// as alive.
func TestChecksOfSilentNodeAreTakenOver(t *testing.T) {
	t.Parallel()
	a, b := newRig(t), newRig(t)
	var heard atomic.Bool
	b.beat = func(data []byte) {
		a.Heard("lb2", data)
		heard.Store(true)
	}
	const count = 24 // the assignment of checks to nodes depends on the ports
	lines := make([]string, count)
	for n := range lines {
		lines[n] = newServer(t).checked()
	}
	for _, r := range []*rig{a, b} {
		r.load("global_defs {\n check_sharding on\n}\n" + service(lines...))
	}
	parts := func(r *rig) map[uint8][]byte {
		r.mu.Lock()
		defer r.mu.Unlock()
		return maps.Clone(r.found)
	}
	gossip := func() {
		a.Mesh(&Cluster{Self: "lb1", Quorum: true, Others: []ClusterNode{{Name: "lb2", Found: parts(b)}}})
		b.Mesh(&Cluster{Self: "lb2", Quorum: true, Others: []ClusterNode{{Name: "lb1", Found: parts(a)}}})
	}
	here := func(r *rig) (n int) {
		for _, real := range r.status().RealServers {
			if c := real.Checks[0].Shared; c != nil && c.Here {
				n++
			}
		}
		return n
	}
	gossip()
	heard.Store(false) // heartbeats before the first Mesh call were dropped
	var ofA, ofB int
	a.eventually("two nodes to share the checks", func() bool {
		gossip()
		ofA, ofB = here(a), here(b)
		return heard.Load() && ofA > 0 && ofB > 0 && ofA+ofB == count
	}, func() any { return []int{ofA, ofB} })

	b.Close(context.Background(), true)
	a.eventually("the first node to run them all", func() bool {
		ofA = here(a)
		return ofA == count
	}, func() any { return ofA })
}
