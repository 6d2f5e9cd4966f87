package host

import (
	"net/netip"
	"slices"
	"strings"

	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/internal/override"
	"github.com/keepmesh/keepmesh/mesh"
)

// AdvertSources returns the sorted source addresses of a node's adverts.
func AdvertSources(n *mesh.Node) (out []netip.Addr) {
	for i := range n.Digest.Instances {
		if a := n.Digest.Instances[i].Source; a.IsValid() && !slices.Contains(out, a) {
			out = append(out, a)
		}
	}
	slices.SortFunc(out, netip.Addr.Compare)
	return out
}

// AHRouters returns the family and VRID of a node's instances with auth_type AH. It returns nil if
// the node's release does not gossip that.
func AHRouters(n *mesh.Node) [][2]uint8 {
	if !n.Digest.Wire.SaysAH {
		return nil
	}
	out := [][2]uint8{}
	for i := range n.Digest.Instances {
		if x := &n.Digest.Instances[i]; x.AH {
			out = append(out, [2]uint8{uint8(x.Family), uint8(x.VRID)})
		}
	}
	slices.SortFunc(out, func(a, b [2]uint8) int { return slices.Compare(a[:], b[:]) })
	return out
}

// PeerLinkAddrs returns the one or two addresses of another node's peer link.
func PeerLinkAddrs(n *mesh.Node) []netip.AddrPort {
	first := PeerLinkPort(n.Addr)
	if port := n.Digest.Wire.Port; port != 0 {
		first = netip.AddrPortFrom(n.Addr.Addr(), port)
	}
	out := []netip.AddrPort{first}
	for _, a := range n.Digest.Wire.More {
		// Skip the first address, which gossip may know as the second one.
		if a != n.Addr.Addr() && len(out) < 2 {
			out = append(out, netip.AddrPortFrom(a, first.Port()))
		}
	}
	return out
}

// PeerLinkPort returns the UDP address of the peer link, whose port is the mesh's plus one.
func PeerLinkPort(a netip.AddrPort) netip.AddrPort { return netip.AddrPortFrom(a.Addr(), a.Port()+1) }

// APIAddrs returns where a node's API is reached: its advertised address, and its second path if it
// has one.
func APIAddrs(n *mesh.Node) []netip.AddrPort {
	out := []netip.AddrPort{n.Addr}
	for _, a := range PeerLinkAddrs(n)[1:] {
		out = append(out, netip.AddrPortFrom(a.Addr(), n.Addr.Port()))
	}
	return out
}

// WithoutReplaced drops the nodes that are gone and whose name a live node has taken over. Their
// last gossip is obsolete. It modifies view.Nodes.
func WithoutReplaced(view mesh.View) mesh.View {
	here := func(n *mesh.Node) bool { return n.Status == mesh.Alive || n.Status == mesh.Suspect }
	lives := map[string]bool{}
	for _, n := range view.Nodes {
		lives[n.Name] = lives[n.Name] || here(&n)
	}
	view.Nodes = slices.DeleteFunc(view.Nodes, func(n mesh.Node) bool { return !here(&n) && lives[n.Name] })
	return view
}

// PlainID returns a UUID without its hyphens, as status reports have it.
func PlainID(uuid string) string { return strings.ReplaceAll(uuid, "-", "") }

// HasBackup reports whether, according to gossip, one of the members can take over an instance.
func HasBackup(members []mesh.Node, i *ipc.InstanceStatus) bool {
	for _, n := range members {
		for _, x := range n.Digest.Instances {
			peer := override.Peer{IsBackup: x.IsBackup(), Priority: x.Effective, HasVerdict: x.Verdict != ""}
			if IsSameRouter(&x, i) && peer.CanTakeOver() {
				return true
			}
		}
	}
	return false
}

// MayHold reports whether, according to gossip, a member holds an address or could take one. A router
// that has not reported its instances yet may.
func MayHold(n mesh.Node) bool {
	if len(n.Digest.Instances) == 0 {
		return n.Role != mesh.Witness
	}
	return slices.ContainsFunc(n.Digest.Instances, func(x mesh.Instance) bool { return !x.IsFault() && x.State != string(ipc.Stopped) })
}

// IsSameRouter reports whether another node's instance is in the same virtual router as i. Its name may
// differ.
func IsSameRouter(x *mesh.Instance, i *ipc.InstanceStatus) bool {
	if x.Family != i.Family || x.VRID != i.VRID {
		return false
	}
	return x.Name == i.Name || slices.ContainsFunc(x.VIPs, func(vip string) bool { return slices.Contains(i.VIPs, vip) })
}

// MayHideBackup reports whether gossip shows no backup for an instance that this node holds, and may be
// outdated: a member has not reported its instances, or reports this one as starting or held.
func MayHideBackup(members []mesh.Node, i *ipc.InstanceStatus) bool {
	isOutdated := func(x mesh.Instance) bool { return x.Name == i.Name && (x.State == string(ipc.Init) || x.IsMaster()) }
	return !HasBackup(members, i) && slices.ContainsFunc(members, func(n mesh.Node) bool {
		isMissing := len(n.Digest.Instances) == 0 && n.Role != mesh.Witness
		return n.Status == mesh.Alive && (isMissing || slices.ContainsFunc(n.Digest.Instances, isOutdated))
	})
}
