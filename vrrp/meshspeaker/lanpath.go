package meshspeaker

import (
	"net/netip"
	"slices"

	"github.com/keepmesh/keepmesh/vrrp"
	"github.com/keepmesh/keepmesh/vrrp/timing"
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

// serveLANs listens on the source addresses of the instances that may have short leases.
func (s *Speaker) serveLANs() {
	pl := s.peerLink
	if pl == nil {
		return
	}
	port := pl.Binds[0].Port()
	// Use one LAN per physical port, because the kernel sends ARP for each peer on each LAN.
	lowest := map[string]netip.Addr{}
	isBind := func(a netip.Addr) bool {
		return slices.ContainsFunc(pl.Binds, func(b netip.AddrPort) bool { return b.Addr() == a })
	}
	for _, in := range s.instances {
		if in == nil || !in.usesLANPath() {
			continue
		}
		on := s.Port(in.dev())
		if a := lowest[on]; !a.IsValid() || isBind(in.Source) || !isBind(a) && in.Source.Less(a) {
			lowest[on] = in.Source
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
	pl.lans = s.closePaths(pl.lans, func(p *udpPath) bool { return slices.Contains(wanted, p.addr) })
	for _, at := range wanted {
		if slices.ContainsFunc(pl.lans, func(p *udpPath) bool { return p.addr == at }) {
			continue
		}
		if err := s.listen(pl, &pl.lans, &udpPath{addr: at, lan: true, dev: devs[at]}); err != nil {
			s.log.Debug("cannot listen for leases on the LAN", "addr", at, "err", err)
		}
	}
	for _, p := range pl.all {
		p.lanRoutes = s.lanRoutesTo(p)
		p.lanMonitors = s.lanMonitorsFor(p)
	}
}

// hasHeartbeat reports whether the instance may have a short lease, or the polls of a pair.
func (in *instance) hasHeartbeat() bool {
	return in.leased && in.settings.Speed != timing.SpeedVRRP || in.pairing.speed.IsTimed()
}

// usesLANPath reports whether the instance has such messages, and an address to send them from.
func (in *instance) usesLANPath() bool {
	hasAddress := in.Source.IsValid() && !in.Source.IsLinkLocalUnicast()
	return in.hasHeartbeat() && hasAddress && !in.settings.UDP
}

// lanRoutesTo finds the addresses of a peer on the LANs that are served.
func (s *Speaker) lanRoutesTo(p *peer) (out []lanRoute) {
	for _, path := range s.peerLink.lans {
		for _, link := range s.links {
			own := func(x netip.Prefix) bool { return x.Addr() == path.addr.Addr() }
			if !slices.ContainsFunc(link.Prefixes, own) {
				continue
			}
			for _, a := range p.Sources {
				if a.Is4() == path.addr.Addr().Is4() && !a.IsLinkLocalUnicast() && inside(a, link) {
					out = append(out, lanRoute{path, netip.AddrPortFrom(a, path.addr.Port())})
					break
				}
			}
		}
	}
	return out
}

// repeatOnLAN sends pl.sealed again on each LAN that is shared with the peer.
func (pl *peerLink) repeatOnLAN(p *peer) {
	if !p.listensOnLAN {
		return
	}
	for _, route := range p.lanRoutes {
		_ = pl.send(route.path, route.to)
	}
}

// notePath records the path on which a peer's datagram has arrived.
func (s *Speaker) notePath(now vrrp.Instant, pl *peerLink, p *peer, path *udpPath) {
	p.onLAN.LastHeard = now
	for n := range p.lanMonitors {
		if e := &p.lanMonitors[n]; e.at == path.addr.Addr() {
			if isLossy := e.copyArrived(now); isLossy {
				s.reportLANLossy(now, e.at)
			}
		}
	}
	if path.lan {
		p.listensOnLAN = true
		pl.lanSilence = lanSilence{}
		if now.Sub(path.heardAt) > timing.QuickDuration/2 {
			s.prober.PortResumed(now, path.dev, path.heardAt)
		}
		path.heardAt = now
		return // this is no evidence that the mesh network works
	}
	s.endIsolation(now, pl)
	pl.heardAt = now
	s.watchPaths(now, pl, p, path)
}
