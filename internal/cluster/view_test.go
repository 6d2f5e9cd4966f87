package cluster

import (
	"slices"
	"testing"

	"github.com/keepmesh/keepmesh/consensus"
	"github.com/keepmesh/keepmesh/internal/util/xslices"
	"github.com/keepmesh/keepmesh/lab/virtual"
	"github.com/keepmesh/keepmesh/mesh"
)

func TestViewHasAMemberThatGossipHasForgotten(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		w := newWorld(t, "voter", "voter", "voter")
		for _, x := range w.nodes {
			x.die()
		}
		w.nodes[0].start()
		w.nodes[1].start()
		w.eventually("two nodes run", func() bool {
			m := w.nodes[0].mgr.Member()
			return m != nil && len(m.Alive()) == 1
		})
		nodes := w.nodes[0].mgr.Member().View().Nodes
		if len(nodes) != 3 || nodes[1].Unheard || !nodes[2].Unheard || nodes[2].Name != "lb3" || nodes[2].Addr.Addr().String() != w.nodes[2].addr {
			t.Errorf("got %+v", nodes)
		}
	})
}

func TestViewOmitsReplacedAndRemovedNodes(t *testing.T) {
	view := mesh.View{Nodes: []mesh.Node{
		{UUID: "new", Name: "lb1", Status: mesh.Alive}, {UUID: "stopped", Name: "lb2", Status: mesh.Left}, {UUID: "removed", Name: "lb3", Status: mesh.Left},
	}}
	servers := []consensus.Server{{UUID: "old", Name: "lb1"}, {UUID: "stopped", Name: "lb2"}, {UUID: "removed", Name: "lb3"}}
	view = withRoster(view, rosterOf(servers, consensus.State{Removed: map[string]bool{"removed": true}}))
	if got := xslices.Map(view.Nodes, func(n mesh.Node) string { return n.UUID }); !slices.Equal(got, []string{"new", "stopped"}) {
		t.Errorf("got %v", got)
	}
}
