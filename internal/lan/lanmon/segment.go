package lanmon

import (
	"maps"
	"net/netip"
	"slices"

	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/internal/lan"
	"github.com/keepmesh/keepmesh/internal/service/host"
	"github.com/keepmesh/keepmesh/internal/util/xslices"
	"github.com/keepmesh/keepmesh/mesh"
)

// segment is a LAN with instances, as this node sees it.
type segment struct {
	dev  string       // the interface that sends the probes
	port string       // the physical port below it
	vips []netip.Addr // probed by their holder and its watchers
	// holderOnly are addresses that this node holds on this virtual interface, whose parent carries
	// their adverts. Only this node probes them here.
	holderOnly []netip.Addr
	// ownDev are the addresses on this interface of instances whose adverts use another LAN, and hasOwnDev is
	// their set. Only the holder looks for duplicates, since no other node can tell which reply is the holder's.
	ownDev       []netip.Addr
	hasOwnDev    map[netip.Addr]bool
	nameBySource map[netip.Addr]string // the live members by the sources of their adverts on any LAN

	instanceOf map[netip.Addr]string       // instance name by address
	members    map[netip.Addr]string       // member name by the source address of its adverts on this LAN
	networks   map[netip.Addr]netip.Prefix // subnet by virtual address
	// routers lists, by instance, the advert sources of the live nodes that could hold it, in UUID
	// order. This node is the zero address.
	routers map[string][]netip.Addr
}

// shouldProbe reports whether this node probes the addresses of an instance: it holds them, or is one of
// the watchers that follow the holder.
func (g *segment) shouldProbe(instance string, h *holderState) bool {
	if h.here || h.vetoed || !h.settled {
		return h.here && h.settled
	}
	routers := g.routers[instance]
	self, holder := slices.Index(routers, netip.Addr{}), -1
	if h.holder.IsValid() {
		holder = slices.Index(routers, h.holder)
	}
	if self < 0 {
		return len(routers) <= watchers // this node is in FAULT, and probes only if watchers are lacking
	}
	return (self-holder-1+len(routers))%len(routers) < watchers
}

func (g *segment) hasMembers(six bool) bool {
	for a := range g.members {
		if a.Is6() == six {
			return true
		}
	}
	return false
}

// unusedNear returns addresses in the subnet of a floating address that are probably unused.
func (g *segment) unusedNear(near netip.Addr, round uint64) []netip.Addr {
	return lan.UnusedNear(g.networks[near], round, slices.Concat(g.vips, g.holderOnly, g.ownDev, slices.Collect(maps.Keys(g.members))))
}

// segmentsOf returns the segments of this node by interface, without those that have no ARP.
func segmentsOf(snap *ipc.Snapshot, view *mesh.View) map[string]*segment {
	out := map[string]*segment{}
	nameBySource := map[netip.Addr]string{}
	on := func(dev string) *segment {
		if out[dev] == nil {
			link := lan.Link(snap, dev)
			out[dev] = &segment{
				dev: dev, port: lan.PortOf(&link), hasOwnDev: map[netip.Addr]bool{}, nameBySource: nameBySource,
				routers: map[string][]netip.Addr{}, instanceOf: map[netip.Addr]string{},
				members: map[netip.Addr]string{}, networks: map[netip.Addr]netip.Prefix{},
			}
		}
		return out[dev]
	}
	byInstance := map[string]*segment{} // by instance
	for i := range xslices.Refs(snap.Instances) {
		source := i.SourceAddr()
		if !source.IsValid() || i.Unasked {
			continue
		}
		g := on(lan.Carrier(snap, i, source))
		byInstance[i.Name] = g
		for text, dev := range i.Addresses {
			p, err := netip.ParsePrefix(text)
			if err != nil {
				continue
			}
			// Another interface may be on the same LAN, and Linux answers for IPv4 on each.
			if dev == "" || dev == g.dev || !p.Addr().IsLinkLocalUnicast() && slices.Contains(i.VIPs, text) {
				g.add(snap, &g.vips, p.Addr(), i.Name)
			}
			if own := lan.OwnLAN(snap, g.dev, dev); own != "" && !i.Routed {
				other := on(own)
				other.add(snap, &other.ownDev, p.Addr(), i.Name)
			} else if dev != "" && dev != g.dev && dev != "lo" && i.IsMaster() {
				other := on(dev)
				other.add(snap, &other.holderOnly, p.Addr(), i.Name)
			}
		}
	}
	for _, n := range ringAfter(view, "") {
		if n.Status == mesh.Alive {
			addRouter(snap, byInstance, n, n.UUID == view.Self)
			for _, source := range host.AdvertSources(n) {
				nameBySource[source.WithZone("")] = n.Name
			}
		}
	}
	maps.DeleteFunc(out, func(dev string, _ *segment) bool { return lan.Link(snap, dev).NoARP })
	for _, g := range out {
		slices.SortFunc(g.vips, netip.Addr.Compare)
		for _, a := range g.ownDev {
			instance := g.instanceOf[a]
			g.hasOwnDev[a], g.routers[instance] = true, byInstance[instance].routers[instance]
		}
	}
	return out
}

// addRouter adds a live node to the segments of the instances that it shares with this node.
func addRouter(snap *ipc.Snapshot, byInstance map[string]*segment, n *mesh.Node, self bool) {
	for i := range xslices.Refs(n.Digest.Instances) {
		g, source := byInstance[i.Name], i.Source.WithZone("")
		switch {
		case g == nil:
			continue
		case self:
			source = netip.Addr{}
		case i.IsFault() && source != n.Addr.Addr():
			continue // it may lack its unicast_src_ip, and a probe for that says nothing about the LAN
		case g.members[source] == n.Name || source.IsValid() && lan.OnLink(snap, g.dev, source):
			g.members[source] = n.Name
		default:
			continue
		}
		if !i.IsFault() {
			g.routers[i.Name] = append(g.routers[i.Name], source)
		}
	}
}

// add appends an address to one of the segment's lists, unless it is known or cannot be probed.
func (g *segment) add(snap *ipc.Snapshot, list *[]netip.Addr, a netip.Addr, instance string) {
	if g.instanceOf[a] == "" && (a.Is4() || lan.OnLink(snap, g.dev, netip.MustParseAddr("fe80::1"))) { // a neighbour solicitation needs a link-local source
		*list = append(*list, a)
		g.instanceOf[a] = instance
		g.networks[a] = networkOf(snap, g.dev, a)
	}
}

// networkOf returns the subnet of an interface that contains an address, or else the 16 addresses
// around it.
func networkOf(snap *ipc.Snapshot, dev string, a netip.Addr) netip.Prefix {
	for _, x := range snap.Links {
		for _, p := range x.Prefixes() {
			if x.Name == dev && !p.IsSingleIP() && p.Contains(a) {
				return netip.PrefixFrom(a, p.Bits())
			}
		}
	}
	return netip.PrefixFrom(a, a.BitLen()-4)
}
