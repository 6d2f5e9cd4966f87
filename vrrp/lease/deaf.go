package lease

import "github.com/keepmesh/keepmesh/vrrp"

// A holder that can send but not receive loses its lease, yet its requests would keep renewing the
// voters' promises, and no other node could take over. So a holder with short leases that hears no
// majority only pings the voters. Their first answers bring the renewals back.

// isDeaf reports whether this node holds short leases, and no majority has answered its last two
// requests.
func (h *Holder) isDeaf(now vrrp.Instant) bool {
	if h.urgent.reason != Short || h.prolongNext {
		return false
	}
	timeout := h.urgent.duration / Renewals * 3 / 2
	answers := func(v *voter) bool {
		c := &v.contact
		return c.unanswered < 2 || now.Sub(c.pending) < timeout+v.rtt.median()
	}
	return !h.majorityIs(answers) && h.holdsAny()
}

// pingInstead pings a voter in place of a renewal. The renewal stays due.
func (h *Holder) pingInstead(now vrrp.Instant, v *voter) {
	if now.Sub(v.contact.sent) >= RetryInterval {
		h.sendPing(now, v, h.urgent.duration)
	}
	h.wakeAt(v.contact.sent.Add(RetryInterval))
}
