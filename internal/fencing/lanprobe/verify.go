package lanprobe

import (
	"net/netip"
	"slices"
	"time"

	"github.com/keepmesh/keepmesh/internal/fencing/veto"
	"github.com/keepmesh/keepmesh/internal/fencing/wire"
	"github.com/keepmesh/keepmesh/vrrp"
)

// After a takeover, the holder asks another member to probe its address.

// verifyTimeout is how long a member probes the address of a node that has taken over.
const verifyTimeout = 300 * time.Millisecond

// verifyGap is how often a holder asks for a verification on one port. Each costs it a reply.
const verifyGap = time.Second

// holderMACKnownFor is how long the reply for a holder's own address shows which MAC address it has on the LAN.
const holderMACKnownFor = 10 * time.Second

// VerifiedAddress returns the address by which a takeover is verified: the first on the interface of the adverts, or
// else the first advertised one on an interface with ARP. It returns false if there is none.
func (m *Machine) VerifiedAddress(in *Instance) (OwnAddress, bool) {
	if vips := in.Targets(); len(vips) > 0 {
		return OwnAddress{in.Dev, vips[0]}, true
	}
	for _, own := range in.Own[:min(len(in.Own), len(in.VIPs))] {
		if link, known := m.host.Link(own.Dev); known && !link.NoARP && own.Dev != in.Dev {
			return own, true
		}
	}
	return OwnAddress{Dev: in.Dev}, false
}

// BookVerification returns the port's next free time for a request to verify a takeover, which is not
// before earliest, and reserves it.
func (m *Machine) BookVerification(now vrrp.Instant, in *Instance, earliest vrrp.Instant) vrrp.Instant {
	address, _ := m.VerifiedAddress(in)
	p := m.portOf(address.Dev)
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
	address, hasAddress := m.VerifiedAddress(in)
	request := lanCheck{kind: forOther, round: nonce, asker: holder, address: address}
	mayProbe := hasAddress && in.router.State() != vrrp.Active && in.Mode != veto.ProbeOff
	seesHolder := lanWorks && m.isOn(holder, m.link(in.Dev)) && m.canProbeFloating(in)
	if address.Dev != in.Dev { // only a reply shows that the holder is on that LAN
		seesHolder = m.link(address.Dev).Up
	}
	if !mayProbe || !seesHolder {
		*p = request
		m.endCheck(now, in, p)
		return
	}
	if m.portOf(address.Dev).spent(now) >= reserve-1 {
		return // the rest of the reserve is for failovers
	}
	m.startCheck(now, in, request, verifyTimeout, in.Mode == veto.ProbeAuto)
}

// stepForOther probes the address of a node that has taken over, and once more if it is silent.
func (m *Machine) stepForOther(now vrrp.Instant, in *Instance, p *lanCheck) {
	isDue := !p.found.VIP && p.addressProbes < minMisses && p.left%3 == 0
	if !isDue || !m.sendProbe(now, p.address.Dev, fromZero, p.address.Addr) {
		return
	}
	p.addressProbes++
	if p.address.Dev == in.Dev {
		in.address.probed(now)
	}
}

// verifyReply takes a packet that may be the reply for the address of a node that has taken over.
func (m *Machine) verifyReply(now vrrp.Instant, in *Instance, x *Packet) {
	p := &in.checks[forOther]
	if p.next == 0 || !x.ToMe || p.address != (OwnAddress{x.Dev, x.Address}) || m.isOwnMAC(x.MAC) {
		return
	}
	p.found.VIP, p.mac = true, x.MAC
	p.left = 0 // the canary and the holder have until the next step
	m.probeCanary(now, x.Dev, p.canary)
	source, isNeeded := m.sourceToCompare(p)
	isKnown := now.Sub(m.lanOf(x.Dev).peek(source).sent) < holderMACKnownFor/2
	if isNeeded && !isKnown && m.portOf(x.Dev).spent(now) < reserve-1 {
		m.sendProbe(now, x.Dev, fromOwn, source)
	}
}

// sourceToCompare returns the holder's own address on the LAN, if the reply has come from a MAC address that the
// holder has not published. A device such as a Wi-Fi repeater replaces those of the hosts behind it with its own.
func (m *Machine) sourceToCompare(p *lanCheck) (source netip.Addr, isNeeded bool) {
	if len(p.asker.MACs) == 0 || slices.Contains(p.asker.MACs, p.mac) || isVirtualMAC(p.mac) {
		return source, false
	}
	for _, a := range slices.Concat(p.asker.Sources, p.asker.Binds) {
		if a.Is4() == p.address.Addr.Is4() && m.link(p.address.Dev).contains(a) {
			return a, true
		}
	}
	return source, false
}

// replierOf returns the MAC address that has replied. If that also replies for the holder's own address, it
// returns one that the holder knows as its own.
func (m *Machine) replierOf(now vrrp.Instant, p *lanCheck) [6]byte {
	source, isNeeded := m.sourceToCompare(p)
	t := m.lanOf(p.address.Dev).peek(source)
	if isNeeded && t.repliedSince(now.Add(-holderMACKnownFor)) && slices.Contains(t.macs, p.mac) {
		return p.asker.MACs[0]
	}
	return p.mac
}

// resultForOther names the MAC address that has replied for the holder's address, unless it is a
// proxy's. Silence proves nothing on a LAN without adverts, where the members may be isolated from each other.
func (m *Machine) resultForOther(now vrrp.Instant, in *Instance, p *lanCheck) *Verified {
	seen := wire.Seen{Outcome: veto.NoFinding, Address: p.address.Addr}
	switch {
	case !p.usable:
	case p.found.VIP && !m.isProxy(p.address.Dev, p.canary, p.mac):
		seen.Outcome, seen.MAC = veto.Answered, m.replierOf(now, p)
	case !p.found.VIP && p.addressProbes >= minMisses && p.address.Dev == in.Dev && m.zeroProbesWork(now, in):
		seen.Outcome = veto.Silent
	}
	return &Verified{Instance: in, Asker: p.asker.Node, Nonce: p.round, Seen: seen}
}
