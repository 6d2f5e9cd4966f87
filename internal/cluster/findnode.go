package cluster

import (
	"context"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"

	"github.com/keepmesh/keepmesh/consensus"
	"github.com/keepmesh/keepmesh/internal/service/host"
	"github.com/keepmesh/keepmesh/internal/util/xslices"
)

// findNode returns the node with a name or UUID. If a new node has the name of one that is gone, it
// returns the one that is gone. peers are the members according to gossip.
func (m *Member) findNode(ctx context.Context, name string, peers []consensus.Peer) (consensus.NodeRecord, error) {
	known := m.knownNodes(peers)
	found := withName(known, name)
	if len(found) > 1 {
		isAlive := func(n consensus.NodeRecord) bool { return m.isAlive(ctx, n, peers) }
		if gone := slices.DeleteFunc(slices.Clone(found), isAlive); len(gone) > 0 {
			found = gone
		}
	}
	switch len(found) {
	case 0:
		names := xslices.Map(known, func(n consensus.NodeRecord) string { return n.Name })
		slices.Sort(names)
		return consensus.NodeRecord{}, host.Errorf(http.StatusNotFound, "no node %q is in the cluster; its nodes are %s", name, strings.Join(slices.Compact(names), ", "))
	case 1:
		return found[0], nil
	}
	uuids := xslices.Map(found, func(n consensus.NodeRecord) string { return n.UUID + " (" + n.Addr + ")" })
	slices.Sort(uuids)
	return consensus.NodeRecord{}, fmt.Errorf("%d nodes have the name %q; give one of these UUIDs: %s", len(found), name, strings.Join(uuids, ", "))
}

// knownNodes returns the nodes that the store or gossip lists, except for removed ones.
func (m *Member) knownNodes(peers []consensus.Peer) []consensus.NodeRecord {
	state := m.raft.State()
	known := map[string]consensus.NodeRecord{}
	maps.Copy(known, state.Nodes)
	add := func(n consensus.NodeRecord) {
		if _, ok := known[n.UUID]; !ok && !state.Removed[n.UUID] {
			known[n.UUID] = n
		}
	}
	for _, p := range peers {
		add(consensus.NodeRecord{UUID: p.UUID, Name: p.Name, Addr: p.Addr, Role: p.Role})
	}
	// After a start without a quorum, neither the store nor gossip has the other node of a pair.
	if peer, isPair := m.Peer(); isPair {
		add(consensus.NodeRecord{UUID: peer.UUID, Name: peer.Name, Addr: peer.Addr})
	}
	return slices.Collect(maps.Values(known))
}

// withName returns the nodes that have a name or UUID.
func withName(nodes []consensus.NodeRecord, name string) []consensus.NodeRecord {
	return slices.DeleteFunc(slices.Clone(nodes), func(n consensus.NodeRecord) bool { return n.Name != name && n.UUID != name })
}

// isAlive reports whether a node runs. Raft can replicate the record of a new node before gossip
// announces it here, so a node that gossip does not list is probed.
func (m *Member) isAlive(ctx context.Context, n consensus.NodeRecord, peers []consensus.Peer) bool {
	if n.UUID == m.id.UUID() {
		return true
	}
	if at := slices.IndexFunc(peers, func(p consensus.Peer) bool { return p.UUID == n.UUID }); at >= 0 {
		return peers[at].Alive
	}
	return m.replies(ctx, &consensus.Server{UUID: n.UUID, Addr: n.Addr})
}
