package peerlink

import (
	"net/netip"
	"slices"

	"github.com/keepmesh/keepmesh/vrrp"
)

// The messages of short leases are also sent on the LAN of their instances, as if it were another
// bind address. A separate mesh network may fail while clients still reach the holder, and that
// must not cost it the lease. Each datagram is sealed once, and the second copy is dropped as a
// replay. Only members that are known to listen on the LAN get such copies.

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

// ServeLANs listens on the source addresses of the instances that may have short leases or polls.
func (l *Link[S]) ServeLANs(sources []Source) {
	if !l.IsOpen() {
		return
	}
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
		if err := l.listen(&l.lans, &udpPath{addr: at, lan: true, dev: devs[at]}); err != nil {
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

// RepeatOnLAN sends the last datagram again on each LAN that is shared with the peer.
func (l *Link[S]) RepeatOnLAN(p *Peer[S]) {
	if !p.ListensOnLAN {
		return
	}
	for _, route := range p.lanRoutes {
		_ = l.write(route.path, route.to)
	}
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
