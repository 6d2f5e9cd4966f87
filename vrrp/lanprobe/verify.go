package lanprobe

import (
	"slices"
	"time"

	"github.com/keepmesh/keepmesh/vrrp"
	"github.com/keepmesh/keepmesh/vrrp/veto"
	"github.com/keepmesh/keepmesh/vrrp/wire"
)

// After a takeover, the holder asks another member to probe its address.

// verifyTimeout is how long a member probes the address of a node that has taken over.
const verifyTimeout = 300 * time.Millisecond

// verifyGap is how often a holder asks for a verification on one port. Each costs it a reply.
const verifyGap = time.Second

// BookVerification returns the port's next free time for a request to verify a takeover, which is not
// before earliest, and reserves it.
func (m *Machine) BookVerification(now vrrp.Instant, in *Instance, earliest vrrp.Instant) vrrp.Instant {
	p := m.portOf(in.Dev)
	// Bookings of instances that no longer hold are not returned, so the backlog is capped.
	backlog := now.Add(time.Duration(len(m.instances)) * verifyGap)
	at := max(now, min(p.verifyAt, backlog), earliest)
	p.verifyAt = at.Add(verifyGap)
	return at
}

// Verifier picks the member for the next request, after asked earlier ones: those on the LAN in turn,
// the live ones first. It returns nil if there is no member.
func (m *Machine) Verifier(now vrrp.Instant, in *Instance, asked int) *Member {
	ring := m.ring()
	near := slices.DeleteFunc(slices.Clone(ring), func(p *Member) bool { return !m.isOn(p, m.link(in.Dev)) })
	if len(near) > 0 {
		ring = near
	}
	if len(ring) == 0 {
		return nil
	}
	live := slices.DeleteFunc(slices.Clone(ring), func(p *Member) bool { return !p.alive(now) })
	if asked < len(live) {
		ring = live
	}
	return ring[asked%len(ring)]
}

// Verify probes the address of a member that has taken over, or replies at once that it cannot.
// lanWorks says whether this node's own LAN works, as far as is known.
func (m *Machine) Verify(now vrrp.Instant, in *Instance, holder *Member, nonce uint64, lanWorks bool) {
	p := &in.checks[forOther]
	if p.next != 0 {
		return // a check is running, and the holder will ask again
	}
	mayProbe := in.router.State() != vrrp.Active && in.Mode != veto.ProbeOff
	seesHolder := lanWorks && m.isOn(holder, m.link(in.Dev))
	if !mayProbe || !seesHolder || !m.canProbeFloating(in) {
		*p = lanCheck{kind: forOther, round: nonce, asker: holder.Node}
		m.endCheck(now, in, p)
		return
	}
	if m.portOf(in.Dev).spent(now) >= reserve-1 {
		return // the rest of the reserve is for failovers
	}
	m.startCheck(now, in, lanCheck{kind: forOther, round: nonce, asker: holder.Node}, verifyTimeout, in.Mode == veto.ProbeAuto)
}

// resultForOther names the MAC address that has replied for the holder's address, unless it is a
// proxy's.
func (m *Machine) resultForOther(now vrrp.Instant, in *Instance, p *lanCheck) *Verified {
	seen := wire.Seen{Outcome: veto.NoFinding}
	switch {
	case !p.usable:
	case p.found.VIP && !m.isProxy(in.Dev, p.canary, p.mac):
		seen.Outcome, seen.MAC = veto.Answered, p.mac
	case !p.found.VIP && p.addressProbes >= minMisses && m.zeroProbesWork(now, in):
		seen.Outcome = veto.Silent
	}
	if vips := in.Targets(); len(vips) > 0 {
		seen.Address = vips[0]
	}
	return &Verified{Instance: in, Asker: p.asker, Nonce: p.round, Seen: seen}
}
