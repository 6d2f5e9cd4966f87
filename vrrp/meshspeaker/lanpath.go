package meshspeaker

import (
	"net/netip"
	"slices"
	"time"

	"github.com/keepmesh/keepmesh/vrrp"
	"github.com/keepmesh/keepmesh/vrrp/lease"
	"github.com/keepmesh/keepmesh/vrrp/timing"
	"github.com/keepmesh/keepmesh/vrrp/veto"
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
			e.heard = true
			e.since, e.reported = 0, false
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

// A switch port can die while its link stays up. A holder then keeps renewing its leases on a
// separate mesh network, and clients reach nobody until VRRP's timers expire. But the messages of
// short leases also cross the LAN many times a second. Both ends soon notice that those copies are
// missing, and their veto machines start to find out which of them is cut off.

// lanMonitor tracks whether a peer's lease messages arrive at one of this node's LAN addresses.
type lanMonitor struct {
	at netip.Addr
	// heard is set once any message has arrived there. A firewall may block them all.
	heard bool
	// since is the time of the first message in the current series without a copy on the LAN. It is 0
	// right after a copy has arrived.
	since vrrp.Instant
	// last is the time of the last message on any path.
	last vrrp.Instant
	// reported is set once the veto machines know of the current silence.
	reported bool
}

// lanMonitorsFor returns a monitor for each LAN on which a peer should be heard in addition to the
// mesh network.
func (s *Speaker) lanMonitorsFor(p *peer) (out []lanMonitor) {
	for _, route := range p.lanRoutes {
		out = append(out, lanMonitor{at: route.path.addr.Addr()})
	}
	if !p.twoPaths(s.peerLink) {
		return out
	}
	for n, bind := range s.peerLink.Binds { // one of the two may be a LAN of instances
		for _, link := range s.links {
			if inside(bind.Addr(), link) && inside(p.Addrs[n].Addr(), link) {
				out = append(out, lanMonitor{at: bind.Addr()})
				break
			}
		}
	}
	return out
}

// lanSilence spans the time in which voters have replied on the mesh network only, although they
// send on a LAN too.
type lanSilence struct{ since, last vrrp.Instant }

func (h *lanSilence) observe(now vrrp.Instant) {
	if now.Sub(h.last) > time.Second {
		h.since = now
	}
	h.last = now
}

// blocked reports whether a firewall must be dropping the datagrams. If the switch port were dead,
// this holder would have been replaced long ago.
func (h *lanSilence) blocked(now vrrp.Instant) bool {
	return h.last.Sub(h.since) > pathSilence && now.Sub(h.last) <= time.Second
}

// observe records a lease message of the peer. A gap of half a lease restarts the series, since a
// stall on either side says nothing about the LAN.
func (e *lanMonitor) observe(now vrrp.Instant, duration time.Duration) {
	if e.since == 0 || now.Sub(e.last) > duration/2 {
		e.since = now
	}
	e.last = now
}

// isSilent reports whether seven renewals in a row have arrived on the mesh network but not on the
// LAN.
func (e *lanMonitor) isSilent(now vrrp.Instant, duration time.Duration) bool {
	return e.heard && e.since != 0 && now.Sub(e.since) >= duration*(lease.Renewals-1)/lease.Renewals
}

// watchLAN is called for each message about a short lease, with Backup for a holder's renewal and
// with Active for a voter's answer. It alerts the veto machines of backups when the holder is missing
// on the LAN, and those of masters when all voters are.
func (s *Speaker) watchLAN(now vrrp.Instant, p *peer, duration time.Duration, state vrrp.State) {
	holder := p
	if state == vrrp.Active {
		holder = nil
		if len(p.lanRoutes) > 0 {
			s.peerLink.lanSilence.observe(now)
		}
	}
	for n := range p.lanMonitors {
		m := &p.lanMonitors[n]
		m.observe(now, duration)
		if m.reported || !m.isSilent(now, duration) {
			continue
		}
		if state != vrrp.Active || !s.hearsAnyPeerAt(now, m.at, duration) {
			m.reported = true
			s.reportLANSilent(now, m.at, state, holder)
		}
	}
}

func (s *Speaker) hearsAnyPeerAt(now vrrp.Instant, at netip.Addr, duration time.Duration) bool {
	return slices.ContainsFunc(s.peerLink.all, func(p *peer) bool {
		return slices.ContainsFunc(p.lanMonitors, func(e lanMonitor) bool {
			return e.at == at && e.heard && now.Sub(e.last) <= duration && !e.isSilent(now, duration)
		})
	})
}

// reportLANSilent alerts the veto machines of the instances in this state that use the LAN of at.
// holder is the peer that is missing there, or nil if this node holds and all voters are missing.
func (s *Speaker) reportLANSilent(now vrrp.Instant, at netip.Addr, state vrrp.State, holder *peer) {
	var ev veto.LANSilent
	if holder != nil {
		ev.Of = holder.Node
	}
	for _, in := range s.instancesAt(at) {
		if in.leaseGroup != nil && in.State == state && s.leases.expiresFirst(in.leaseGroup, holder) {
			s.vetoStep(now, in, &ev)
		}
	}
}

// instancesAt returns the instances with a veto machine that use the port of a local address.
func (s *Speaker) instancesAt(at netip.Addr) (out []*instance) {
	var ports []string // that have the address
	for name, link := range s.links {
		if slices.ContainsFunc(link.Prefixes, func(x netip.Prefix) bool { return x.Addr() == at }) {
			ports = append(ports, s.Port(name))
		}
	}
	for _, in := range s.instances {
		if in != nil && in.veto != nil && (in.Source == at || slices.Contains(ports, s.Port(in.dev()))) {
			out = append(out, in)
		}
	}
	return out
}
