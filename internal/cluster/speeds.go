package cluster

import (
	"cmp"
	"maps"
	"slices"

	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/internal/fencing/timing"
	"github.com/keepmesh/keepmesh/internal/util/xslices"
	"github.com/keepmesh/keepmesh/mesh"
)

// peerSpeeds returns, for each instance, the slowest failover_speed among the other members, in a
// stable order. Members that are dead or have left do not count, except for the dead half of a pair,
// whose replacement may still be under way. known is false until the digest of
// some other member has arrived.
func peerSpeeds(view *mesh.View) (out []ipc.Speed, known bool) {
	slowest := map[timing.Router]ipc.Speed{}
	for n := range xslices.Refs(view.Nodes) {
		if n.UUID == view.Self || n.AsOf.IsZero() {
			continue
		}
		known = true
		if n.Status == mesh.Dead && !IsPair(view) || n.Status == mesh.Left {
			continue
		}
		for i := range xslices.Refs(n.Digest.Instances) {
			speed := timing.Speed(i.Speed)
			if speed != timing.SpeedAuto && speed != timing.SpeedVRRP && !speed.IsTimed() {
				continue
			}
			if n.Status == mesh.Dead && !speed.IsTimed() {
				continue
			}
			vips := i.VIPPrefixes()
			if len(vips) == 0 {
				continue
			}
			router := timing.Router{VRID: uint8(i.VRID), Address: vips[0].Addr()}
			if had, ok := slowest[router]; !ok || speed.Slower(timing.Speed(had.Speed)) {
				slowest[router] = ipc.Speed{VRID: router.VRID, Address: router.Address, Speed: i.Speed, Node: n.Name}
			}
		}
	}
	return slices.SortedFunc(maps.Values(slowest), func(a, b ipc.Speed) int {
		return cmp.Or(a.Address.Compare(b.Address), cmp.Compare(a.VRID, b.VRID))
	}), known
}

// IsPair reports whether at most two members are not witnesses.
func IsPair(view *mesh.View) bool {
	routers := 0
	for n := range xslices.Refs(view.Nodes) {
		if n.Role != mesh.Witness && n.Status != mesh.Left {
			routers++
		}
	}
	return routers <= 2
}

// speedsPerMessage fit into one message even with the longest names and addresses.
const speedsPerMessage = 400

// sendSpeeds sends the speeds of the other members to the vrrp process if they have changed. Just
// after this process has started, none are known, and the vrrp process keeps those it has.
func (m *Member) sendSpeeds(view *mesh.View) {
	list, known := peerSpeeds(view)
	if !known || m.sentSpeeds != nil && slices.Equal(*m.sentSpeeds, list) {
		return
	}
	m.sentSpeeds = &list
	for rest, more := list, true; more; {
		n := min(len(rest), speedsPerMessage)
		part := &ipc.Speeds{List: rest[:n], First: len(rest) == len(list), Last: n == len(rest)}
		rest, more = rest[n:], !part.Last
		if !m.proc.SendVRRP(&ipc.Message{Speeds: part}) {
			m.sentSpeeds = nil // send everything next time
			return
		}
	}
}
