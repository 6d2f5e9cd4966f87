package cluster

import (
	"maps"
	"net/netip"
	"slices"
	"strings"

	"github.com/keepmesh/keepmesh/consensus"
	"github.com/keepmesh/keepmesh/internal/service/host"
	"github.com/keepmesh/keepmesh/internal/util/phrase"
	"github.com/keepmesh/keepmesh/mesh"
)

// View lists every member, however long it has been off. Gossip alone forgets a member after a day, and
// when this node restarts. Replaced and removed nodes are not listed.
func (m *Member) View() mesh.View {
	servers := m.raft.Status().Servers
	m.NameServers(servers)
	return withRoster(host.WithoutReplaced(m.mesh.View()), rosterOf(servers, m.raft.State()))
}

// rosterOf returns the members that Raft knows, by UUID. After a start without a quorum, the state may
// lack some of the servers.
func rosterOf(servers []consensus.Server, state consensus.State) map[string]consensus.NodeRecord {
	roster := map[string]consensus.NodeRecord{}
	for _, s := range servers {
		role := phrase.Either(s.Voter, mesh.Voter, mesh.Observer)
		roster[s.UUID] = consensus.NodeRecord{UUID: s.UUID, Name: s.Name, Addr: s.Addr, Role: consensus.Role(role)}
	}
	maps.Copy(roster, state.Nodes)
	maps.DeleteFunc(roster, func(uuid string, n consensus.NodeRecord) bool { return state.Removed[uuid] || n.Name == "" })
	return roster
}

// withRoster adds the members that gossip does not know, as dead, and drops the stopped nodes that are no
// longer members. The roster is empty until the cluster has formed.
func withRoster(view mesh.View, roster map[string]consensus.NodeRecord) mesh.View {
	if len(roster) == 0 {
		return view
	}
	view.Nodes = slices.DeleteFunc(view.Nodes, func(n mesh.Node) bool { return n.Status == mesh.Left && roster[n.UUID].Name == "" })
	for _, uuid := range slices.Sorted(maps.Keys(roster)) {
		r := roster[uuid]
		if slices.ContainsFunc(view.Nodes, func(n mesh.Node) bool { return n.UUID == uuid || n.Name == r.Name }) {
			continue
		}
		addr, _ := netip.ParseAddrPort(r.Addr) // it came from gossip
		view.Nodes = append(view.Nodes, mesh.Node{UUID: uuid, Name: r.Name, Addr: addr, Role: mesh.Role(r.Role), Status: mesh.Dead, Contact: -1, Unheard: true})
	}
	slices.SortStableFunc(view.Nodes, func(a, b mesh.Node) int { return strings.Compare(a.Name, b.Name) })
	return view
}
