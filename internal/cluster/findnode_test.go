package cluster

import (
	"slices"
	"strings"
	"testing"

	"github.com/keepmesh/keepmesh/consensus"
	"github.com/keepmesh/keepmesh/lab/virtual"
)

// A new node has taken over the name of a stopped one. Its record is in the store, and gossip may
// not have announced it yet. The name must never resolve to the new node.
func TestReusedNameIsResolvedWhileGossipLags(t *testing.T) {
	virtual.Test(t, testReusedNameIsResolvedWhileGossipLags)
}

func testReusedNameIsResolvedWhileGossipLags(t *testing.T) {
	w := newWorld(t, "voter", "observer")
	first, stopped := w.nodes[0], w.nodes[1]
	m := first.mgr.Member()
	previous := stopped.mgr.Member().id.UUID()
	w.eventually("the store has both nodes", func() bool { return len(m.raft.State().Nodes) == 2 })
	beforeStop := m.peers()
	stopped.stop()
	w.eventually("gossip has announced the stop", func() bool {
		return slices.ContainsFunc(m.peers(), func(p consensus.Peer) bool { return p.UUID == previous && !p.Alive })
	})
	beforeJoin := m.peers()
	successor := w.peer(2, "observer", 1)
	successor.conf = strings.Replace(successor.conf, "node_name lb3", "node_name lb2", 1)
	successor.start()
	w.eventually("the store has the new node", func() bool { return len(m.raft.State().Nodes) == 3 })

	for name, gossip := range map[string][]consensus.Peer{"current": m.peers(), "from before the join": beforeJoin, "empty": nil} {
		if got, err := m.findNode(t.Context(), "lb2", gossip); err != nil || got.UUID != previous {
			t.Errorf("gossip is %s: got %+v, %v; want the stopped node %s", name, got, err, previous)
		}
	}
	if got, err := m.findNode(t.Context(), "lb2", beforeStop); err == nil {
		t.Errorf("gossip is from before the stop: got %+v, want an error, because both nodes seem alive", got)
	}

	successor.stop()
	w.eventually("the name is ambiguous", func() bool {
		_, err := m.findNode(t.Context(), "lb2", m.peers())
		return err != nil
	})
	if first.mgr.HasLeft("lb2") || !first.mgr.HasLeft("lb9") {
		t.Error("HasLeft must be false for an ambiguous name, and true for an unknown one")
	}
}
