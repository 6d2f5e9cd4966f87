package lanmon

import (
	"cmp"
	"context"
	"net/netip"
	"slices"
	"strings"

	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/internal/lan"
	"github.com/keepmesh/keepmesh/internal/util/xslices"
	"github.com/keepmesh/keepmesh/mesh"
)

// ringAfter returns the other nodes in UUID order, starting after the given one. If each node
// probes the first of its list, every port sends only one reply.
func ringAfter(view *mesh.View, uuid string) []*mesh.Node {
	var list []*mesh.Node
	for n := range xslices.Refs(view.Nodes) {
		if n.UUID != uuid {
			list = append(list, n)
		}
	}
	slices.SortFunc(list, func(a, b *mesh.Node) int {
		return cmp.Or(boolToInt(a.UUID < uuid)-boolToInt(b.UUID < uuid), strings.Compare(a.UUID, b.UUID))
	})
	return list
}

// commonLAN returns an interface on whose LAN another node sends adverts, and their source address.
// The address is invalid if there is no such LAN.
func commonLAN(snap *ipc.Snapshot, n *mesh.Node) (string, netip.Addr) {
	for own := range xslices.Refs(snap.Instances) {
		for _, x := range n.Digest.Instances {
			if x.Name != own.Name || x.Family != own.Family || !x.Source.IsValid() {
				continue
			}
			source := own.SourceAddr()
			if !source.IsValid() {
				continue
			}
			if dev := lan.Carrier(snap, own, source); lan.OnLink(snap, dev, x.Source) {
				return dev, x.Source
			}
		}
	}
	return "", netip.Addr{}
}

// HostLAN returns an interface on whose LAN another node has an address, and that address. For a
// node without instances, such as a witness, it uses the mesh address. The address is invalid if
// the nodes share no LAN.
func HostLAN(snap *ipc.Snapshot, n *mesh.Node) (string, netip.Addr) {
	if dev, source := commonLAN(snap, n); source.IsValid() {
		return dev, source
	}
	for _, l := range snap.Links {
		if lan.OnLink(snap, l.Name, n.Addr.Addr()) {
			return l.Name, n.Addr.Addr()
		}
	}
	return "", netip.Addr{}
}

// ProbeMembers probes the own address of each member on a LAN that both nodes have, and returns the
// problems by member name. Each probe takes a second of the budget, so a large cluster is only
// sampled: a member that is not probed before ctx ends has no entry.
func ProbeMembers(ctx context.Context, client *lan.Client, view *mesh.View, snap *ipc.Snapshot) map[string]string {
	problems := map[string]string{}
	open := ringAfter(view, view.Self)
	for range memberTries {
		var silent []*mesh.Node
		for _, n := range open {
			target, shared := ownAddressOf(n, snap)
			if !shared || lan.Link(snap, target.Dev).NoARP || client.Support(target.LAN()) == lan.AllDropped {
				continue
			}
			r, err := client.Probe(ctx, lan.Request{Target: target, Urgent: true})
			if ctx.Err() != nil {
				return problems
			}
			delete(problems, n.Name)
			if !r.Replied() {
				problems[n.Name] = target.Addr.String() + " on " + target.Dev + ": " + cmp.Or(err, lan.ErrSilent).Error()
				silent = append(silent, n)
			}
		}
		open = silent
	}
	return problems
}

// memberTries is how often ProbeMembers probes a member that does not reply.
const memberTries = 2

// ownAddressOf returns the address of a member on the LAN of the first instance that both nodes have.
// A member behind a router has none.
func ownAddressOf(n *mesh.Node, snap *ipc.Snapshot) (lan.Target, bool) {
	for own := range xslices.Refs(snap.Instances) {
		at := slices.IndexFunc(n.Digest.Instances, func(x mesh.Instance) bool {
			return x.Name == own.Name && x.Family == own.Family && x.Source.IsValid()
		})
		if at >= 0 && !slices.Contains(own.OffLAN, n.Name) {
			return lan.Target{Dev: lan.Outside(snap, own).Interface, Addr: n.Digest.Instances[at].Source}, true
		}
	}
	return lan.Target{}, false
}
