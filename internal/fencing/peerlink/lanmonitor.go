package peerlink

import (
	"net/netip"
	"slices"
	"time"

	"github.com/keepmesh/keepmesh/internal/fencing/lease"
	"github.com/keepmesh/keepmesh/vrrp"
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
func (l *Link[S]) lanMonitorsFor(p *Peer[S]) (out []lanMonitor) {
	for _, route := range p.lanRoutes {
		out = append(out, lanMonitor{at: route.path.addr.Addr()})
	}
	if !l.hasTwoPaths(p) {
		return out
	}
	for n, bind := range l.Binds { // one of the two may be a LAN of instances
		for _, link := range l.links {
			if link.Contains(bind.Addr()) && link.Contains(p.Addrs[n].Addr()) {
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

// HearsAnyPeerAt reports whether the lease messages of any member still arrive at a local LAN address.
func (l *Link[S]) HearsAnyPeerAt(now vrrp.Instant, at netip.Addr, duration time.Duration) bool {
	return slices.ContainsFunc(l.all, func(p *Peer[S]) bool {
		return slices.ContainsFunc(p.lanMonitors, func(e lanMonitor) bool {
			return e.at == at && e.heard && now.Sub(e.last) <= duration && !e.isSilent(now, duration)
		})
	})
}

// WatchLANs records a message of the peer that is repeated several times within period. It calls report for
// each local address whose copies have been missing for most of timeout, until report returns true.
func (p *Peer[S]) WatchLANs(now vrrp.Instant, period, timeout time.Duration, report func(at netip.Addr) bool) {
	for n := range p.lanMonitors {
		m := &p.lanMonitors[n]
		m.observe(now, period)
		if !m.reported && m.isSilent(now, timeout) {
			m.reported = report(m.at)
		}
	}
}

// NoteVoterReply records a voter's answer to the renewal of a short lease, for IsBlockedOnLAN.
func (l *Link[S]) NoteVoterReply(now vrrp.Instant, p *Peer[S]) {
	if len(p.lanRoutes) > 0 {
		l.lanSilence.observe(now)
	}
}

// IsBlockedOnLAN reports whether a firewall drops the voters' copies on the LANs.
func (l *Link[S]) IsBlockedOnLAN(now vrrp.Instant) bool { return l.lanSilence.blocked(now) }
