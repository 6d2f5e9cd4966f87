package cluster

import (
	"slices"

	"github.com/keepmesh/keepmesh/internal/fencing/lease"
	"github.com/keepmesh/keepmesh/internal/fencing/timing"
	"github.com/keepmesh/keepmesh/internal/util/xslices"
	"github.com/keepmesh/keepmesh/mesh"
)

// maxFollowers limits the non-voters that get a holder's heartbeats. Each costs as much as a voter.
// In a pool a holder has up to one heir for each unit. With all 510 VRIDs of a LAN that makes about
// 20 at worst, in a cluster of 25 nodes.
const maxFollowers = 24

// followers returns the UUIDs of the non-voters that are next in line for an instance that this
// node holds by a possibly short lease.
func followers(view *mesh.View, voters *lease.Set) (out []string) {
	votes := func(n *mesh.Node) bool {
		id, _ := nodeID(n.UUID)
		return slices.Contains(voters.Voters, id)
	}
	self, ok := view.Find(view.Self)
	if !ok || voters == nil || !slices.ContainsFunc(view.Nodes, func(n mesh.Node) bool { return !votes(&n) }) {
		return nil
	}
	type router struct {
		vrid    int
		address string
	}
	next := map[router]heir{}
	for i := range xslices.Refs(self.Digest.Instances) {
		shortLease := i.Speed != "" && timing.Speed(i.Speed) != timing.SpeedVRRP
		if i.IsMaster() && shortLease && len(i.VIPs) > 0 {
			next[router{i.VRID, i.VIPs[0]}] = heir{}
		}
	}
	for n := range xslices.Refs(view.Nodes) {
		if len(next) == 0 || n.UUID == view.Self || n.Status == mesh.Dead || n.Status == mesh.Left {
			continue
		}
		for i := range xslices.Refs(n.Digest.Instances) {
			for _, a := range i.VIPs {
				best, held := next[router{i.VRID, a}]
				if held && i.IsBackup() && (best.node == nil || (heir{n, i}).precedes(best)) {
					next[router{i.VRID, a}] = heir{n, i}
				}
			}
		}
	}
	for _, x := range next {
		if x.node != nil && !votes(x.node) && !slices.Contains(out, x.node.UUID) {
			out = append(out, x.node.UUID)
		}
	}
	slices.Sort(out)
	return out[:min(len(out), maxFollowers)]
}

// heir is a backup's instance.
type heir struct {
	node *mesh.Node
	*mesh.Instance
}

// precedes reports whether the voters would let h go first: by priority, then by node ID.
func (h heir) precedes(other heir) bool {
	id, _ := nodeID(h.node.UUID)
	otherID, _ := nodeID(other.node.UUID)
	return lease.Precedes(uint8(h.Effective), id, uint8(other.Effective), otherID)
}
