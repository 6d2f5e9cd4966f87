package lanprobe

import (
	"net/netip"
	"slices"

	"github.com/keepmesh/keepmesh/vrrp"
	"github.com/keepmesh/keepmesh/vrrp/senders"
)

// Probes do not cross a router. The silence of a holder in another subnet therefore proves nothing.

// isOn reports whether a member sends adverts from the LAN of link.
func (m *Machine) isOn(p *Member, link Link) bool {
	// Every link has fe80::/64, so such a source counts unless the peer link shows a router in between.
	isBehindRouter := slices.ContainsFunc(m.binds, link.contains) && !slices.ContainsFunc(p.Binds, link.contains)
	return slices.ContainsFunc(p.Sources, func(source netip.Addr) bool {
		isIPv6LinkLocal := source.Is6() && source.IsLinkLocalUnicast()
		return link.contains(source) && !(isIPv6LinkLocal && isBehindRouter)
	})
}

// IsOffLAN reports whether a member has instances, but none on the LAN of this one.
func (m *Machine) IsOffLAN(in *Instance, p *Member) bool {
	return len(p.Sources) > 0 && !m.isOn(p, m.link(in.Dev))
}

// onLink reports whether probes can reach all peers of the instance.
func (m *Machine) onLink(in *Instance, link Link) bool {
	if slices.ContainsFunc(in.Peers, func(a netip.Addr) bool { return !link.contains(a) }) {
		return false
	}
	return !slices.ContainsFunc(m.members, func(p *Member) bool {
		return m.IsOffLAN(in, p) && (in.UDP || isHeardOnPeerLinkOnly(in.router.Senders(), p))
	})
}

// isHeardOnPeerLinkOnly reports whether a member has advertised an instance, but never on the LAN.
// A member that only serves other LANs has not, nor has one in a second subnet of the same LAN.
func isHeardOnPeerLinkOnly(heard senders.Table, p *Member) bool {
	onPeerLink := func(a senders.Advert) bool { return a.Wire == vrrp.Mesh && a.Node == p.Node }
	onLAN := func(a senders.Advert) bool { return a.Wire == vrrp.LAN && slices.Contains(p.Sources, a.Source) }
	return slices.ContainsFunc(heard, onPeerLink) && !slices.ContainsFunc(heard, onLAN)
}
