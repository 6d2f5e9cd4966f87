package lanprobe

import (
	"net/netip"

	"github.com/keepmesh/keepmesh/vrrp"
)

// A node can be cut off together with its neighbours, on a hypervisor or behind a rack's switch. The
// gateway stands for the clients, so where there is one, only its reply shows that they reach this node.

// maxGatewayTries is how many probes a gateway may miss while the holder is alive. If it has never
// replied by then, the LAN counts as having none.
const maxGatewayTries = 3

// routedGateway returns the default gateway on the instance's LAN, unless the cluster itself is that.
func (m *Machine) routedGateway(in *Instance) netip.Addr {
	for _, a := range m.host.Gateways(in.Dev) {
		if familyOf(a) == in.Family && m.isThirdHost(in, a) && !m.isVirtual(a) {
			return a
		}
	}
	return netip.Addr{}
}

// gatewayOf is routedGateway without a gateway that ignores probes.
func (m *Machine) gatewayOf(in *Instance) netip.Addr {
	l, gateway := m.lanOf(in.Dev), m.routedGateway(in)
	if ignoresProbes := l.peek(gateway).replied == 0 && l.of(in.Family).gatewayTries >= maxGatewayTries; ignoresProbes {
		return netip.Addr{}
	}
	return gateway
}

// tryGateway probes a gateway that has never replied, and reports whether it did. After
// maxGatewayTries it does so only once a minute.
func (m *Machine) tryGateway(now vrrp.Instant, in *Instance) bool {
	l, gateway := m.lanOf(in.Dev), m.routedGateway(in)
	f, t := l.of(in.Family), l.peek(gateway)
	due := f.gatewayTries < maxGatewayTries || now.Sub(t.sent) >= trustedFor
	if !gateway.IsValid() || t.replied != 0 || !due {
		return false
	}
	f.gatewayTries++
	return m.probeNeighbour(now, in.Dev, fromOwn, gateway)
}

// HasGateway reports whether the instance's LAN has a gateway that counts.
func (m *Machine) HasGateway(now vrrp.Instant, in *Instance) bool {
	if m.lanOf(in.Dev).knownAt == 0 {
		m.neighbours(now, in.Dev)
	}
	return m.gatewayOf(in).IsValid()
}

// HasDefaultRoute reports whether the instance's LAN has a gateway, even one that never replies.
func (m *Machine) HasDefaultRoute(in *Instance) bool { return m.routedGateway(in).IsValid() }

// MissesGateway reports whether a recent probe of a gateway that counts has had no reply.
func (m *Machine) MissesGateway(now vrrp.Instant, in *Instance) bool {
	t := m.lanOf(in.Dev).peek(m.gatewayOf(in))
	return t.misses > 0 && now.Sub(t.sent) > pairStep && now.Sub(t.sent) < pairRetry
}
