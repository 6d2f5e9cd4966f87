package lanprobe

import (
	"cmp"
	"net/netip"
	"slices"
	"time"

	"github.com/keepmesh/keepmesh/internal/fencing/lease"
	"github.com/keepmesh/keepmesh/internal/fencing/veto"
	"github.com/keepmesh/keepmesh/vrrp"
)

// An heir claims the lease of a silent holder early only if its own LAN works.

// isVirtual reports whether an address belongs to an instance. Such an address is useless as a
// neighbour, because it falls silent together with its holder.
func (m *Machine) isVirtual(a netip.Addr) bool {
	return slices.ContainsFunc(m.instances, func(in *Instance) bool {
		return slices.ContainsFunc(in.Own, func(own OwnAddress) bool { return own.Addr == a })
	})
}

// Silence describes the holder that an heir waits for.
type Silence struct {
	Holder *Member
	Since  vrrp.Instant // its last lease request
	OnLAN  bool         // the LAN carried lease messages until then
	// Retry is the lease.Retry of its lease. Probes are twice that far apart, so that the whole reserve
	// fits into the second half of the lease.
	Retry time.Duration
}

// ProbeForHeir probes a neighbour of an heir, if the budget allows it.
func (m *Machine) ProbeForHeir(now vrrp.Instant, in *Instance, silence Silence) {
	list := m.candidates(now, in)
	others := slices.DeleteFunc(slices.Clone(list), func(a netip.Addr) bool {
		return slices.Contains(silence.Holder.Sources, a) || m.isVirtual(a)
	})
	m.lanOf(in.Dev).alone = len(others) == 0
	if len(others) > 0 {
		list = others
	}
	if len(list) > 0 && !m.LANWorks(now, in, silence) && m.mayProbeNeighbour(now, in, 2*cmp.Or(silence.Retry, lease.RetryInterval)) {
		m.probeNeighbour(now, in.Dev, fromOwn, m.bestNeighbour(now, in.Dev, list, silence.Holder))
	}
}

// LANWorks reports whether a neighbour has replied since the holder fell silent, or none can be
// probed. If no other host is known on the LAN, the holder's last advert or renewal has to do.
func (m *Machine) LANWorks(now vrrp.Instant, in *Instance, silence Silence) bool {
	if m.hasLostLink(in) {
		return false
	}
	if !m.heirProbes(in) || m.neighbourReplied(now, in, silence.Since) || m.portReplied(now, in) {
		return true
	}
	if m.isOutOfProbes(now, in) && m.portOf(in.Dev).hasResumed() {
		return true
	}
	on := m.lanOf(in.Dev)
	return on.answered >= silence.Since || on.alone && (silence.OnLAN || in.AdvertsArrivedUntil(silence.Since))
}

// heirProbes reports whether an heir of the instance tests its LAN with probes.
func (m *Machine) heirProbes(in *Instance) bool {
	return in.Mode != veto.ProbeOff && !in.UDP && m.canProbe(in) && m.onLink(in, m.link(in.Dev))
}

// isOutOfProbes reports whether unanswered probes have used up the budget of the instance's port.
func (m *Machine) isOutOfProbes(now vrrp.Instant, in *Instance) bool {
	return m.portOf(in.Dev).neighbours.unanswered(now, 0) >= minMisses && !m.mayProbeNeighbour(now, in, 0)
}

// CannotConfirmLAN reports whether an heir of the instance would get no proof that its LAN works.
func (m *Machine) CannotConfirmLAN(now vrrp.Instant, in *Instance) bool {
	return m.isOutOfProbes(now, in) && !m.portOf(in.Dev).hasResumed() && m.heirProbes(in)
}

// PortResumed records that datagrams of members arrive on the port of dev again, after none has
// since the given time. If probes went unanswered only in that time, the outage explains them. Its
// end then counts as a reply until the budget allows another probe.
func (m *Machine) PortResumed(now vrrp.Instant, dev string, silentSince vrrp.Instant) {
	if p := m.portOf(dev); p.neighbours.firstMiss >= silentSince {
		p.resumed = now
	}
}

func (p *port) hasResumed() bool { return p.resumed > p.neighbours.sent }

// AdvertsArrivedUntil reports whether the LAN carried the instance's adverts until the given time.
func (in *Instance) AdvertsArrivedUntil(at vrrp.Instant) bool {
	last := in.router.Senders().LastOnLAN()
	return last != 0 && at.Sub(last) < in.Interval*3/2
}

// ShareLAN reports whether two instances have the same neighbours, so that one probe serves both.
func (m *Machine) ShareLAN(a, b *Instance) bool { return m.lanOf(a.Dev) == m.lanOf(b.Dev) }

// Resolve probes a host so that the kernel learns its MAC address, if the budget allows it.
func (m *Machine) Resolve(now vrrp.Instant, dev string, host netip.Addr) {
	if !m.link(dev).NoARP {
		m.sendProbe(now, dev, fromOwn, host)
	}
}
