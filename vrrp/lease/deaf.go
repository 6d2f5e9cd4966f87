package lease

import "github.com/keepmesh/keepmesh/vrrp"

// A holder that can send but not receive loses its lease, yet its requests would keep renewing the
// voters' promises, and no other node could take over. So a holder with short leases that hears no
// majority only pings the voters. Their first answers bring the renewals back.
//
// Any other request would renew the promises too, so new claims wait as well. So do releases, until
// the promises have ended: the heirs are still joining the voters' queue, and an early release would
// give the address to the first of them instead of the best.

// updateDeaf decides whether the current Flush only pings.
func (h *Holder) updateDeaf(now vrrp.Instant) {
	wasDeaf := h.deaf
	h.deaf = h.isDeaf(now)
	if h.deaf && !wasDeaf {
		h.promisesEnd = now.Add(Promise(h.urgent.duration) + headStart)
	}
	h.stopping = false
}

// isDeaf reports whether this node holds short leases or has just lost them, and no majority has
// answered for a third of a lease. The renewals of that time carry the lease over a sudden delay of
// almost two thirds of it: until their answers arrive, and then for one more round trip.
func (h *Holder) isDeaf(now vrrp.Instant) bool {
	if h.urgent.reason != Short || h.prolongNext || h.stopping {
		return false
	}
	timeout := h.urgent.duration * 11 / 32
	answers := func(v *voter) bool {
		c := &v.contact
		return c.unanswered < 2 || now.Sub(c.pending) < timeout+v.rtt.median()
	}
	justLost := h.deaf && now < h.promisesEnd
	return !h.majorityIs(answers) && (justLost || h.holdsAny())
}

// pingInstead pings a voter in place of a renewal. The renewal stays due.
func (h *Holder) pingInstead(now vrrp.Instant, v *voter) {
	if now.Sub(v.contact.sent) >= h.Retry() {
		h.sendPing(now, v, h.urgent.duration)
	}
	h.wakeAt(v.contact.sent.Add(h.Retry()))
}
