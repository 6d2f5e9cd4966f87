package fencing

import (
	"time"

	"github.com/keepmesh/keepmesh/vrrp"
)

// A process that has just started learns from adverts which node holds an instance, and cannot be an
// heir before that. So a holder that may have short leases greets it with an extra advert. So does a
// holder in standalone mode, whose leases the new process would claim as free.

// greetingGap is the least time between two greetings, since many members may start together.
const greetingGap = 100 * time.Millisecond

// reconnectSilence is how long a peer must have been silent for its next datagram to count as a return.
const reconnectSilence = 2 * time.Second

// noteBoot schedules a greeting if a datagram is the first of a peer's process. In standalone mode the
// first after a silence does too, since its sender may just have been reconnected.
func (q *Quorum) noteBoot(now vrrp.Instant, p *peer, boot uint64) {
	wasSilent := now.Sub(p.State.heardAt) > reconnectSilence
	if wasSilent {
		p.State.returnedAt = now
	}
	hasReturned := q.standalone && wasSilent
	p.State.heardAt = now
	if !q.isEnabled() || (p.State.heardBoot == boot && !hasReturned) {
		return
	}
	p.State.heardBoot = boot
	mayHold := q.standalone || !q.holder.Idle()
	if !p.Witness && mayHold {
		q.greetAt = max(now, q.greetedAt.Add(greetingGap))
	}
}

// greet sends the greeting if it is due.
func (q *Quorum) greet(now vrrp.Instant) {
	if q.greetAt == 0 || q.greetAt > now {
		return
	}
	q.greetAt, q.greetedAt = 0, now
	if q.standalone {
		q.greetStandalone()
	}
	for _, g := range q.groups {
		if g == nil || g.short == 0 || !g.holds() {
			continue
		}
		for _, in := range g.instances {
			q.router.Enqueue(&vrrp.ExtraAdvert{Instance: in.ID})
		}
	}
}
