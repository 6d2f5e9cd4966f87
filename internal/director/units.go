package director

import (
	"slices"

	"github.com/keepmesh/keepmesh/daemon/failover"
	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/internal/director/ranking"
	"github.com/keepmesh/keepmesh/internal/service/host"
	"github.com/keepmesh/keepmesh/internal/util/xslices"
	"github.com/keepmesh/keepmesh/mesh"
)

// unit lists the instances that move together. The first gives the unit its name.
type unit []*ipc.InstanceStatus

// unitsOf returns the sync groups and the ungrouped instances that have a wanted instance.
func unitsOf(instances []ipc.InstanceStatus, groups []ipc.GroupStatus, isWanted func(*ipc.InstanceStatus) bool) []unit {
	groupOf := map[string]int{}
	for n, g := range groups {
		for _, name := range g.Members {
			groupOf[name] = n
		}
	}
	units := make([]unit, len(groups))
	for i := range xslices.Refs(instances) {
		if n, isGrouped := groupOf[i.Name]; isGrouped {
			units[n] = append(units[n], i)
		} else {
			units = append(units, unit{i})
		}
	}
	return slices.DeleteFunc(units, func(u unit) bool { return !slices.ContainsFunc(u, isWanted) })
}

func (u unit) names() []string {
	return xslices.Map(u, func(i *ipc.InstanceStatus) string { return i.Name })
}

// directors is what this node knows about itself and the other members, apart from its instances.
type directors struct {
	leads        *ranking.Leads
	hasHostFault bool
	members      []member
}

// member is the gossip of a live node.
type member struct {
	name         string
	hasHostFault bool
	byVRID       map[int][]*mesh.Instance
}

func membersOf(nodes []mesh.Node, hostFaults map[string][]byte) (out []member) {
	for n := range xslices.Refs(nodes) {
		if n.Status != mesh.Alive {
			continue
		}
		m := member{name: n.Name, hasHostFault: len(hostFaults[n.Name]) > 0, byVRID: map[int][]*mesh.Instance{}}
		for x := range xslices.Refs(n.Digest.Instances) {
			m.byVRID[x.VRID] = append(m.byVRID[x.VRID], x)
		}
		out = append(out, m)
	}
	return out
}

// describe converts a unit for the planner.
func (d *directors) describe(u unit) ranking.Unit {
	out := ranking.Unit{Name: u[0].Name, Holds: true, IsImpaired: d.hasHostFault}
	for _, i := range u {
		out.Holds = out.Holds && i.IsMaster()
		out.Priority = max(out.Priority, ownPriority(i))
		out.Preempts = out.Preempts || i.PreemptMode() != ipc.NoPreempt
		out.IsImpaired = out.IsImpaired || i.HasFailingWeight()
		out.IsLowered = out.IsLowered || slices.ContainsFunc(i.Terms, func(t ipc.Term) bool { return t.IsOverride() && t.Amount < 0 })
	}
	for _, m := range d.members {
		if peer, ok := m.asPeer(u); ok {
			peer.Lead = d.leads.Of(m.name, u.names())
			out.Peers = append(out.Peers, peer)
		}
	}
	return out
}

// ownPriority returns the priority that an instance would have without overrides.
func ownPriority(i *ipc.InstanceStatus) int {
	if isOwner(i) {
		return i.Priority
	}
	return min(failover.Priority(i.Priority, i.Terms, false), failover.Highest)
}

func isOwner(i *ipc.InstanceStatus) bool { return i.Priority > failover.Highest }

// asPeer returns false unless the member holds the whole unit, or could take it over.
func (m *member) asPeer(u unit) (peer ranking.Peer, ok bool) {
	peer = ranking.Peer{Name: m.name, IsImpaired: m.hasHostFault}
	for _, i := range u {
		at := slices.IndexFunc(m.byVRID[i.VRID], func(x *mesh.Instance) bool { return host.IsSameRouter(x, i) })
		if at < 0 {
			return peer, false
		}
		x := m.byVRID[i.VRID][at]
		isReady := x.IsBackup() && !failover.Blocks(x.Verdict)
		if !isReady && !x.IsMaster() {
			return peer, false
		}
		peer.Holds = peer.Holds || x.IsMaster()
		peer.Priority = max(peer.Priority, x.Effective)
		peer.IsImpaired = peer.IsImpaired || x.CheckFails
		peer.IsLastResort = peer.IsLastResort || (x.Effective == 1 && x.Priority > 1)
	}
	return peer, true
}
