package speaker

import (
	"slices"

	"github.com/keepmesh/keepmesh/vrrp/packet"
)

// One unicast_peer list may serve all nodes, so it may contain this node's own address.

// selectDestinations lists the peers that are other hosts. An IPv6 instance usually sends from a
// link-local address, and is listed with another one.
func (s *Speaker) selectDestinations(in *Instance) {
	in.destinations = in.destinations[:0]
	for _, p := range in.Settings.Peers {
		isOwn := p.Addr == in.Source || slices.Contains(s.links[in.Config.Key.Interface].Own, p.Addr)
		if !isOwn {
			in.destinations = append(in.destinations, p.Addr)
		}
	}
}

// isLoopedBack reports whether the instance has sent an advert to itself. That happens if a peer's address
// has only just appeared on this host, or is a virtual address.
func (in *Instance) isLoopedBack(rx *packet.Received) bool {
	return in.unicast && rx.Source == in.Source && slices.ContainsFunc(in.Settings.Peers, func(p Peer) bool { return p.Addr == rx.Destination })
}
