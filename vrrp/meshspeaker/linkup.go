package meshspeaker

import (
	"net/netip"
	"slices"
)

// The kernel forgets its neighbours when a link loses its carrier, and repeats an unanswered ARP request
// only once a second. For that long after the link is back, this node would hear the voters but not
// reach them. So it probes them itself, and the kernel learns from their replies.

// noteDownLinks records the interfaces of the peer link that are down.
func (s *Speaker) noteDownLinks() {
	pl := s.peerLink
	if pl == nil {
		return
	}
	for dev, link := range s.links {
		isOnLink := func(bind netip.AddrPort) bool { return inside(bind.Addr(), link) }
		isVirtual := link.Base != "" && link.Base != dev
		if !link.Up && !isVirtual && slices.ContainsFunc(pl.Binds, isOnLink) && !slices.Contains(pl.wereDown, dev) {
			pl.wereDown = append(pl.wereDown, dev)
		}
	}
}

// resolveVoters is called for each lease request, which shows that the switch forwards
// frames again. It probes the sender and the voters once on each link that has come back.
func (s *Speaker) resolveVoters(pl *peerLink, sender *peer) {
	pl.wereDown = slices.DeleteFunc(pl.wereDown, func(dev string) bool {
		link, exists := s.links[dev]
		if !link.Up {
			return !exists
		}
		others := slices.DeleteFunc(slices.Clone(pl.all), func(p *peer) bool { return p == sender || !s.leases.holder.IsVoter(p.Node) })
		for _, p := range slices.Insert(others, 0, sender) {
			for _, a := range p.Addrs {
				if inside(a.Addr(), link) {
					s.prober.Resolve(s.loop.Now(), dev, a.Addr())
				}
			}
		}
		return true
	})
}
