package meshspeaker

import (
	"net/netip"
	"slices"
	"time"

	"github.com/keepmesh/keepmesh/vrrp"
	"github.com/keepmesh/keepmesh/vrrp/lease"
	"github.com/keepmesh/keepmesh/vrrp/veto"
)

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
	// messages counts the current series, and missed is set once it is too long to result from the order
	// in which the copies are read.
	messages int
	missed   bool
	// gaps counts the series with missed that have ended since gapsSince.
	gaps      int
	gapsSince vrrp.Instant
}

// lossyGaps within lossyWindow are loss, and fewer may be outages.
const (
	lossyGaps   = 3
	lossyWindow = 2 * time.Second
)

// copyArrived ends the current series, and reports whether the LAN keeps losing single copies.
func (e *lanMonitor) copyArrived(now vrrp.Instant) bool {
	endsGap := e.missed
	e.heard = true
	e.since = 0
	e.reported = false
	e.missed = false
	if !endsGap {
		return false
	}
	if now.Sub(e.gapsSince) > lossyWindow {
		e.gaps, e.gapsSince = 0, now
	}
	e.gaps++
	return e.gaps == lossyGaps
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
		e.since, e.messages = now, 0
	}
	e.last = now
	e.messages++
	e.missed = e.messages > 2 && now.Sub(e.since) > duration/lease.Renewals*3/2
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

// reportLANLossy tells the prober that the LAN of a local address loses single packets.
func (s *Speaker) reportLANLossy(now vrrp.Instant, at netip.Addr) {
	for _, in := range s.instancesAt(at) {
		s.prober.NoteLoss(now, in.probes)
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
