package lanprobe

import (
	"cmp"
	"net/netip"
	"slices"
	"time"

	"github.com/keepmesh/keepmesh/internal/fencing/pair"
	"github.com/keepmesh/keepmesh/internal/fencing/timing"
	"github.com/keepmesh/keepmesh/vrrp"
)

// The backup of a pair (package pair) asks once for each port whether a silent holder is gone. It probes
// a third host first and the holder's address afterwards, so that the end of an outage of the whole LAN
// cannot look like a dead holder. A node that has taken over, or finds an address free, runs the same check.

const (
	// pairStep is the time between two probes of a PairCheck.
	pairStep = pair.ProbeTime / 5
	// pairReplyTime is how long a host has to reply to the first probe.
	pairReplyTime = pair.ProbeTime - pairStep/2
	// pairRetry is the time between two probes of PreparePair for a host that does not reply.
	pairRetry = 5 * time.Second
)

// PairCheck is one check of a silent holder. Use NewPairCheck.
type PairCheck struct {
	Result pair.Finding
	// SkipsAddress ends the check at the third host's reply, because this node holds the address itself.
	SkipsAddress bool

	gateway   netip.Addr   // the only third host that counts; invalid: any does
	began     vrrp.Instant // the first probe of a third host
	addressAt vrrp.Instant // the first probe of the address
	probedAt  vrrp.Instant // the last probe
	steppedAt vrrp.Instant
}

// NewPairCheck returns a check that has not sent a probe yet.
func (m *Machine) NewPairCheck(now vrrp.Instant, in *Instance) PairCheck {
	if len(m.thirdHosts(now, in)) == 0 {
		return PairCheck{Result: pair.Unknown}
	}
	return PairCheck{Result: pair.Pending, gateway: m.gatewayOf(in)}
}

// CheckPair continues a check. Call it every few milliseconds while the result is pair.Pending.
func (m *Machine) CheckPair(now vrrp.Instant, in *Instance, c *PairCheck) {
	stalled := now.Sub(c.steppedAt) > pairStep // replies may be waiting in a socket
	c.steppedAt = now
	left := reserve - m.portOf(in.Dev).spent(now)
	due := now.Sub(c.probedAt) >= pairStep
	gone, cutOff := pair.GoneLocally, pair.Isolated
	if c.gateway.IsValid() {
		gone, cutOff = pair.Gone, pair.GatewayLost
	}
	switch {
	case c.Result != pair.Pending:
	case c.began != 0 && in.address.replied >= c.began:
		c.Result = pair.Alive
	case c.addressAt != 0 && now.Sub(c.addressAt) >= pairReplyTime && !stalled:
		c.Result = gone
	case c.SkipsAddress && m.thirdHostReplied(in, c):
		c.Result = gone
	case m.thirdHostReplied(in, c):
		if (due || c.addressAt == 0) && m.probeHeldAddress(now, in) {
			c.addressAt, c.probedAt = cmp.Or(c.addressAt, now), now
		}
	case c.began != 0 && now.Sub(c.began) >= pairReplyTime:
		c.Result = cutOff
	case due && left > 1: // the last probe is for the address
		c.began, c.probedAt = cmp.Or(c.began, now), now
		m.probeThirdHost(now, in)
	}
}

func (m *Machine) thirdHostReplied(in *Instance, c *PairCheck) bool {
	l := m.lanOf(in.Dev)
	replied := l.of(in.Family).replied
	if c.gateway.IsValid() {
		replied = l.peek(c.gateway).replied
	}
	return c.began != 0 && replied >= c.began
}

func (m *Machine) probeHeldAddress(now vrrp.Instant, in *Instance) bool {
	return len(in.Targets()) > 0 && m.sendProbe(now, in.Dev, fromZero, in.Targets()[0])
}

// isThirdHost reports whether an address is not known to belong to the holder.
func (m *Machine) isThirdHost(in *Instance, a netip.Addr) bool {
	isMember := slices.ContainsFunc(m.members, func(p *Member) bool { return slices.Contains(p.Sources, a) || slices.Contains(p.Binds, a) })
	return !isMember && !slices.Contains(m.lanOf(in.Dev).peek(a).macs, in.address.mac)
}

// thirdHosts returns the neighbours other than the holder.
func (m *Machine) thirdHosts(now vrrp.Instant, in *Instance) []netip.Addr {
	return slices.DeleteFunc(m.candidates(now, in), func(a netip.Addr) bool { return !m.isThirdHost(in, a) })
}

// probeThirdHost probes the gateway or else the best neighbour other than the holder, if there is one.
func (m *Machine) probeThirdHost(now vrrp.Instant, in *Instance) {
	list := m.thirdHosts(now, in)
	if gateway := m.gatewayOf(in); gateway.IsValid() {
		list = []netip.Addr{gateway}
	}
	if len(list) > 0 {
		in.thirdHost = m.bestNeighbour(now, in.Dev, list, nil)
		m.probeNeighbour(now, in.Dev, fromOwn, in.thirdHost)
	}
}

// CanProbeHolder reports whether the settings and the LAN allow probes for the instance's address.
func (m *Machine) CanProbeHolder(in *Instance) bool {
	return m.heirProbes(in) && m.canProbeFloating(in) && len(in.Targets()) > 0
}

// addressHasReplied reports whether the last probe for the instance's address got a reply.
func (m *Machine) addressHasReplied(in *Instance) bool {
	return m.lanOf(in.Dev).peek(in.Targets()[0]).repliedSince(0)
}

// PairProspect returns what a PairCheck can be expected to find.
func (m *Machine) PairProspect(now vrrp.Instant, in *Instance) pair.Prospect {
	hasGateway := m.HasGateway(now, in)
	return pair.Prospect{Brake: m.pairBrake(in), HasGateway: hasGateway}
}

// pairBrake returns why a PairCheck would not find a dead holder gone, or "".
func (m *Machine) pairBrake(in *Instance) timing.Brake {
	l, third := m.lanOf(in.Dev), cmp.Or(m.gatewayOf(in), in.thirdHost)
	switch {
	case !m.CanProbeHolder(in) || l.peek(in.Targets()[0]).replied == 0:
		return timing.BrakeNoProbes
	case m.isProxy(in.Dev, m.canaryOf(in, m.link(in.Dev)), in.address.mac):
		return timing.BrakeNoProbes
	case l.peek(third).repliedSince(0) && m.isThirdHost(in, third):
		return ""
	case !in.prepared:
		return timing.BrakePreparing
	}
	return timing.BrakeNoNeighbour
}

// PreparePair sends at most one probe while the holder is alive, to find out what PairProspect reports.
// It leaves half of the reserve for a PairCheck.
func (m *Machine) PreparePair(now vrrp.Instant, in *Instance) {
	if !m.CanProbeHolder(in) || m.portOf(in.Dev).spent(now) >= maxAnswered {
		return
	}
	l, canary := m.lanOf(in.Dev), m.canaryOf(in, m.link(in.Dev))
	// Hosts that have not replied lately are tried less often.
	mayRetry := func(t *target) bool {
		return t.replied != 0 && now.Sub(t.replied) < 2*trustedFor || now.Sub(t.sent) >= pairRetry
	}
	switch third := l.peek(cmp.Or(m.gatewayOf(in), in.thirdHost)); {
	case !m.addressHasReplied(in):
		if mayRetry(l.peek(in.Targets()[0])) {
			m.probeHeldAddress(now, in)
		}
	case l.peek(canary).sent == 0 && m.canaryDue(now, in.Dev, canary):
		m.probeCanary(now, in.Dev, canary)
	case m.tryGateway(now, in):
		in.prepared = true
	case m.pairBrake(in) == timing.BrakePreparing, m.pairBrake(in) == timing.BrakeNoNeighbour && mayRetry(third), now.Sub(third.sent) >= trustedFor:
		in.prepared = true
		m.probeThirdHost(now, in)
	}
}
