package meshspeaker

import (
	"time"

	"github.com/keepmesh/keepmesh/vrrp"
)

// A process that has just started learns from adverts which node holds an instance, and cannot be an
// heir before that. So a holder that may have short leases greets it with an extra advert.

// greetingGap is the least time between two greetings, since many members may start together.
const greetingGap = 100 * time.Millisecond

// noteBoot schedules a greeting if a datagram is the first of a peer's process.
func (l *leases) noteBoot(now vrrp.Instant, p *peer, boot uint64) {
	if l == nil || p.heardBoot == boot {
		return
	}
	p.heardBoot = boot
	if !p.Witness && !l.holder.Idle() {
		l.greetAt = max(now, l.greetedAt.Add(greetingGap))
	}
}

// greet sends the greeting if it is due.
func (l *leases) greet(now vrrp.Instant) {
	if l.greetAt == 0 || l.greetAt > now {
		return
	}
	l.greetAt, l.greetedAt = 0, now
	for _, g := range l.groups {
		if g == nil || g.short == 0 || !g.holds() {
			continue
		}
		for _, in := range g.instances {
			l.speaker.Enqueue(&vrrp.ExtraAdvert{Instance: in.ID})
		}
	}
}
