package meshpreflight

import (
	"net/netip"
	"slices"

	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/daemon/preflight"
	"github.com/keepmesh/keepmesh/internal/lan"
	"github.com/keepmesh/keepmesh/internal/util/xslices"
	"github.com/keepmesh/keepmesh/mesh"
)

// preflightPorts returns the interfaces with VRRP, by family, and the peers on them. An instance on
// a virtual interface counts for the interface that has its source address.
func preflightPorts(snap *ipc.Snapshot, view mesh.View) (out []preflight.Port) {
	for i := range xslices.Refs(snap.Instances) {
		source := i.SourceAddr()
		if !source.IsValid() {
			continue
		}
		dev := lan.Carrier(snap, i, source)
		at := slices.IndexFunc(out, func(p preflight.Port) bool { return p.Interface == dev && p.Source.Is4() == source.Is4() })
		if at < 0 {
			at = len(out)
			// Resolving the peers on all VLANs at once would exceed the port's ARP budget.
			link := lan.Link(snap, dev)
			covered := slices.ContainsFunc(out, func(p preflight.Port) bool {
				other := lan.Link(snap, p.Interface)
				return lan.PortOf(&other) == lan.PortOf(&link) && p.Source.Is4() == source.Is4()
			})
			out = append(out, preflight.Port{Interface: dev, Source: source, MulticastOnly: covered, NoMulticast: true, NoUnicast: true})
		}
		p := &out[at]
		p.NoMulticast, p.NoUnicast = p.NoMulticast && (i.UDP || len(i.Unicast) > 0), p.NoUnicast && i.UDP
		p.MulticastOnly = p.MulticastOnly && len(i.Unicast) == 0 // unicast adverts keep the peers resolved anyway
		for _, a := range floatingAddrs(snap, i.Interface, source.Is4()) {
			if !slices.Contains(p.VIPs, a) {
				p.VIPs = append(p.VIPs, a)
			}
		}
		if own := i.IsMaster() || !heldElsewhere(i, view); dev != i.Interface && (p.Virtual == nil || own) {
			p.Virtual, p.Own = lan.VirtualMAC(i), own
		}
		for _, x := range view.Nodes {
			for _, theirs := range x.Digest.Instances {
				sameInstance := theirs.Family == i.Family && theirs.Name == i.Name
				usable := theirs.Source.IsValid() && theirs.Source.Is4() == source.Is4()
				if sameInstance && usable && !slices.Contains(p.Peers, theirs.Source) {
					p.Peers = append(p.Peers, theirs.Source)
				}
			}
		}
	}
	return out
}

func heldElsewhere(i *ipc.InstanceStatus, view mesh.View) bool {
	for _, n := range view.Nodes {
		for _, x := range n.Digest.Instances {
			if x.Name == i.Name && x.Family == i.Family && x.IsMaster() {
				return true
			}
		}
	}
	return slices.ContainsFunc(i.Heard, func(h ipc.Heard) bool { return h.Priority > 0 && h.AgeMS < 2*i.DownMS })
}

// floatingAddrs returns the addresses that an interface may have to hold. It leaves out those in
// the subnet of another interface, those that are configured while not held, which the gate keeps
// silent, and those that a cloud provider or a router may allow only at their holder.
func floatingAddrs(snap *ipc.Snapshot, name string, four bool) (out []netip.Addr) {
	inSubnet := func(a netip.Addr, wanted func(p netip.Prefix, dev string) bool) bool {
		return slices.ContainsFunc(snap.Links, func(l ipc.LinkStatus) bool {
			return slices.ContainsFunc(l.Prefixes(), func(p netip.Prefix) bool {
				return p.Contains(a) && wanted(p, l.Name)
			})
		})
	}
	for i := range xslices.Refs(snap.Instances) {
		for _, p := range i.VIPPrefixes() {
			a := p.Addr()
			if i.Routed || len(i.OffLAN) > 0 || i.Interface != name || a.Is4() != four || a.IsLinkLocalUnicast() || slices.Contains(out, a) {
				continue
			}
			here := inSubnet(a, func(_ netip.Prefix, dev string) bool { return dev == name })
			elsewhere := inSubnet(a, func(_ netip.Prefix, dev string) bool { return dev != name })
			silent := !i.IsMaster() && inSubnet(a, func(p netip.Prefix, _ string) bool { return p.Addr() == a })
			if (here || !elsewhere) && !silent && !i.Silent && !i.Shut {
				out = append(out, a)
			}
		}
	}
	return out
}
