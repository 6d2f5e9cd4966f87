package peerlink

import (
	"net/netip"
	"slices"

	"github.com/keepmesh/keepmesh/internal/fencing/lease"
	"github.com/keepmesh/keepmesh/internal/fencing/wire"
	"github.com/keepmesh/keepmesh/vrrp"
)

// Lease messages are also sent on the LANs of the instances, as if those were further bind addresses.
// The mesh network may fail while clients still reach the holder, and that must not cost it the lease.
// Each datagram is sealed once, and the later copies are dropped as replays.
//
// A node with leases copies its other messages too, except adverts. Otherwise a holder whose port is
// dead would renew its lease over another LAN, and never hear the complaints of its backups.

// maxLANs bounds the LANs that are used, since each gets a copy of every renewal and there may be
// hundreds of VLANs. All nodes choose the same ones, those with the lowest addresses.
const maxLANs = 4

// lanRoute is a local socket on a LAN and a peer's address there.
type lanRoute struct {
	path *udpPath
	to   netip.AddrPort
}

// Source is a local address on a LAN, with its physical port.
type Source struct {
	Port string
	Addr netip.Addr
}

// ServeLANs listens on the source addresses of instances. hasLeases is set if any instance needs a lease.
func (l *Link[S]) ServeLANs(sources []Source, hasLeases bool) {
	if !l.IsOpen() {
		return
	}
	l.hasLeases = hasLeases
	port := l.Binds[0].Port()
	// Use one LAN per physical port, because the kernel sends ARP for each peer on each LAN.
	lowest := map[string]netip.Addr{}
	isBind := func(a netip.Addr) bool {
		return slices.ContainsFunc(l.Binds, func(b netip.AddrPort) bool { return b.Addr() == a })
	}
	for _, s := range sources {
		if a := lowest[s.Port]; !a.IsValid() || isBind(s.Addr) || (!isBind(a) && s.Addr.Less(a)) {
			lowest[s.Port] = s.Addr
		}
	}
	var wanted []netip.AddrPort
	devs := map[netip.AddrPort]string{}
	for dev, a := range lowest {
		if at := netip.AddrPortFrom(a, port); !isBind(a) && !slices.Contains(wanted, at) {
			wanted = append(wanted, at)
			devs[at] = dev
		}
	}
	slices.SortFunc(wanted, netip.AddrPort.Compare)
	wanted = wanted[:min(len(wanted), maxLANs)]
	l.lans = l.closePaths(l.lans, func(p *udpPath) bool { return slices.Contains(wanted, p.addr) })
	for _, at := range wanted {
		if slices.ContainsFunc(l.lans, func(p *udpPath) bool { return p.addr == at }) {
			continue
		}
		if err := l.listen(&l.lans, &udpPath{addr: at, lan: true, dev: devs[at], heardFrom: map[lease.NodeID]vrrp.Instant{}}); err != nil {
			l.log.Debug("cannot listen for leases on the LAN", "addr", at, "err", err)
		}
	}
	for _, p := range l.all {
		p.lanRoutes = l.lanRoutesTo(p)
		p.lanMonitors = l.lanMonitorsFor(p)
	}
}

// lanRoutesTo finds the addresses of a peer on the LANs that are served.
func (l *Link[S]) lanRoutesTo(p *Peer[S]) (out []lanRoute) {
	for _, path := range l.lans {
		for _, link := range l.links {
			own := func(x netip.Prefix) bool { return x.Addr() == path.addr.Addr() }
			if !slices.ContainsFunc(link.Prefixes, own) {
				continue
			}
			for _, a := range p.Sources {
				if a.Is4() == path.addr.Addr().Is4() && !a.IsLinkLocalUnicast() && link.Contains(a) {
					out = append(out, lanRoute{path, netip.AddrPortFrom(a, path.addr.Port())})
					break
				}
			}
		}
	}
	return out
}

// isCopiedToLANs reports whether all messages of a type also travel on the LANs.
func (l *Link[S]) isCopiedToLANs(t wire.Type) bool {
	isLease := t == wire.TypeRequest || t == wire.TypePromise
	isAdvert := t == wire.TypeAdvert || t == wire.TypePacket
	return isLease || (l.hasLeases && !isAdvert)
}

// RepeatOnLAN sends the last datagram again on each LAN that is shared with the peer, unless it has been
// sent there, or the peer is not known to listen.
func (l *Link[S]) RepeatOnLAN(p *Peer[S]) {
	if p.ListensOnLAN && !l.isCopiedToLANs(l.out.Type) {
		l.writeToLANs(p)
	}
}

func (l *Link[S]) writeToLANs(p *Peer[S]) {
	for _, route := range p.lanRoutes {
		_ = l.write(route.path, route.to)
	}
}

// LANStatus says when a member was last heard on the LAN of a physical port.
type LANStatus struct {
	Name string // of the member
	Port string
	At   vrrp.Instant
}

// LANs returns the LANs on which each member has been heard, other than at a bind address.
func (l *Link[S]) LANs() (out []LANStatus) {
	for _, p := range l.all {
		for _, path := range l.lans {
			if at := path.heardFrom[p.Node]; at != 0 {
				out = append(out, LANStatus{Name: p.Name, Port: path.dev, At: at})
			}
		}
	}
	return out
}

// HeardOnLAN returns when a member was last heard on the LAN of a physical port. It returns false if the
// link does not listen there.
func (l *Link[S]) HeardOnLAN(port string) (at vrrp.Instant, listens bool) {
	for _, path := range l.lans {
		if path.dev == port {
			at, listens = max(at, path.heardAt), true
		}
	}
	return at, listens
}
