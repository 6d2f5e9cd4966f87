package lanprobe

import (
	"cmp"
	"net/netip"
	"slices"

	"github.com/keepmesh/keepmesh/vrrp"
)

// A reply for an own address names only a MAC address. This file finds out whose it is: a member's, a
// foreign router's or a proxy's.

// staleHost returns the known host whose last probe is the oldest, if that needs a refresh.
func (m *Machine) staleHost(now vrrp.Instant, in *Instance) (netip.Addr, bool) {
	if len(in.dup.known) == 0 {
		return netip.Addr{}, false
	}
	on := m.lanOf(in.Dev)
	a := slices.MinFunc(in.dup.known, func(a, b netip.Addr) int { return cmp.Compare(on.peek(a).sent, on.peek(b).sent) })
	sent := on.peek(a).sent
	return a, sent == 0 || now.Sub(sent) >= hostKnownFor
}

// nextToIdentify returns the next address whose reply could tell whose MAC address was found.
func (m *Machine) nextToIdentify(now vrrp.Instant, in *Instance) (OwnAddress, bool) {
	c, dev := &in.dup, in.Dev
	m.collectHosts(now, in)
	unknown := false
	for _, x := range c.found {
		if len(c.addressesAt(x.MAC)) > 0 || slices.Contains(c.proxies, x.MAC) {
			continue
		}
		if canary := m.canaryOn(in, x.Dev); !c.tried(x.Dev, canary) && m.canaryDue(now, x.Dev, canary) {
			return OwnAddress{x.Dev, canary}, true
		}
		yieldsToAnybody := in.outdated.YieldsToAnyHost(m.node) && !m.hearsAdvertsOf(now, in, &x)
		unknown = unknown || !isVirtualMAC(x.MAC) && !yieldsToAnybody
	}
	for _, a := range c.known {
		if unknown && !c.tried(dev, a) && !m.lanOf(dev).peek(a).repliedSince(now.Add(-hostKnownFor)) {
			return OwnAddress{dev, a}, true
		}
	}
	return OwnAddress{}, false
}

func (c *dupCheck) tried(dev string, a netip.Addr) bool {
	return slices.Contains(c.identifying, OwnAddress{dev, a})
}

func (m *Machine) identify(now vrrp.Instant, in *Instance) {
	if x, pending := m.nextToIdentify(now, in); pending && m.portOf(x.Dev).open(now, 0) {
		m.sendProbe(now, x.Dev, fromOwn, x.Addr)
		in.dup.identifying = append(in.dup.identifying, x)
	}
}

// collectHosts takes the MAC addresses of known hosts and proxies from the LAN's recent replies.
func (m *Machine) collectHosts(now vrrp.Instant, in *Instance) {
	c, on := &in.dup, m.lanOf(in.Dev)
	for _, a := range c.known {
		if t := on.peek(a); t.repliedSince(now.Add(-hostCountsFor)) {
			for _, mac := range t.macs {
				if !slices.Contains(c.hosts, host{a, mac}) {
					c.hosts = append(c.hosts, host{a, mac})
				}
			}
		}
	}
	for _, x := range c.found {
		if m.isProxy(x.Dev, m.canaryOn(in, x.Dev), x.MAC) && !slices.Contains(c.proxies, x.MAC) {
			c.proxies = append(c.proxies, x.MAC)
		}
	}
}

func isVirtualMAC(mac [6]byte) bool { return [4]byte(mac[:4]) == [4]byte{0, 0, 0x5e, 0} }

// isForeignReply reports whether a reply comes from a foreign router. On the LAN of the adverts,
// that router has the MAC address of its source address or a virtual one. On other interfaces any
// unknown MAC address counts.
func (in *Instance) isForeignReply(x *Packet) bool {
	known := in.dup.addressesAt(x.MAC)
	switch {
	case slices.Contains(in.dup.proxies, x.MAC):
		return false // it replies for every address
	case len(known) > 0:
		return slices.ContainsFunc(known, func(a netip.Addr) bool { return slices.Contains(in.router.Foreign(), a) })
	case x.Dev == in.Dev:
		return isVirtualMAC(x.MAC)
	}
	return true
}

// firstTakenAddress returns the own address for which the check has found a foreign router first.
func (in *Instance) firstTakenAddress() OwnAddress {
	for _, x := range in.dup.found {
		at := slices.IndexFunc(in.Own, func(o OwnAddress) bool { return o.Addr == x.Address })
		if at >= 0 && in.isForeignReply(&x) {
			return in.Own[at]
		}
	}
	return OwnAddress{}
}

// addressesAt returns the addresses of the known hosts that have this MAC address.
func (c *dupCheck) addressesAt(mac [6]byte) (out []netip.Addr) {
	for _, h := range c.hosts {
		if h.mac == mac {
			out = append(out, h.address)
		}
	}
	return out
}

// canaryOn returns an address that no host has on an interface. A host that replies for it is a
// proxy.
func (m *Machine) canaryOn(in *Instance, dev string) netip.Addr {
	return m.canaryOf(in, m.link(dev))
}
