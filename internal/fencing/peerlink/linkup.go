package peerlink

import (
	"net/netip"
	"slices"

	"github.com/keepmesh/keepmesh/vrrp/speaker"
)

// The kernel forgets its neighbours when a link loses its carrier, and repeats an unanswered ARP request
// only once a second. For that long after the link is back, this node would hear the voters but not
// reach them. So it has to probe them itself, and the kernel learns from their replies.

// NoteDownLinks records the interfaces of the peer link that are down.
func (l *Link[S]) NoteDownLinks() {
	for dev, link := range l.links {
		isOnLink := func(bind netip.AddrPort) bool { return link.Contains(bind.Addr()) }
		isVirtual := link.Base != "" && link.Base != dev
		if !link.Up && !isVirtual && slices.ContainsFunc(l.Binds, isOnLink) && !slices.Contains(l.wereDown, dev) {
			l.wereDown = append(l.wereDown, dev)
		}
	}
}

// TakeRestoredLinks calls restored once for each of those interfaces that is up again.
func (l *Link[S]) TakeRestoredLinks(restored func(dev string, link speaker.Link)) {
	l.wereDown = slices.DeleteFunc(l.wereDown, func(dev string) bool {
		link, exists := l.links[dev]
		if !link.Up {
			return !exists
		}
		restored(dev, link)
		return true
	})
}
