package sim

import (
	"slices"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/internal/fencing"
	"github.com/keepmesh/keepmesh/internal/fencing/lease"
)

// A reload removes on_mesh_loss hold. A holder that is cut off then releases the addresses, and any
// other holder keeps them.
func TestUnleasedHolderReleasesWhenHoldEnds(t *testing.T) {
	for _, c := range []struct {
		fault string
		want  []string
	}{{"lb1 cut off", []string{"lb2"}}, {"lb3 dies", []string{"lb1"}}} {
		list := nodes(t, 3, "quorum", one)
		for n := range list {
			list[n].VRRP.KeepUnleased = true
		}
		s, err := New(list, Options{Seed: 1})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(s.Close)
		pass(t, s, 20*time.Second)
		suffer(t, s, c.fault)
		pass(t, s, 10*time.Second)
		since := s.Now()
		s.nodes[0].do(func(p *process) {
			p.speaker.Quorum.SetPolicy(fencing.Policy{Voters: lease.Set{Version: 1, Voters: []lease.NodeID{nodeID(0), nodeID(1), nodeID(2)}}})
		})
		pass(t, s, 5*time.Second)
		if got := s.Holders(s.Addresses()[0]); !slices.Equal(got, c.want) {
			t.Errorf("%s: held by %v", c.fault, got)
		}
		if moved := s.Shifts(since + time.Second); len(moved) > 0 {
			t.Errorf("%s: %v", c.fault, moved)
		}
	}
}
