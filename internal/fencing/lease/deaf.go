package lease

import (
	"slices"
	"time"

	"github.com/keepmesh/keepmesh/internal/fencing/lease/internal/grants"
	"github.com/keepmesh/keepmesh/vrrp"
)

// A holder that can send but not receive loses its lease, yet its requests would keep renewing the
// voters' promises, and no other node could take over. So a holder with short leases that hears no
// majority only pings the voters. Their first answers bring the renewals back.
//
// Any other request would renew the promises too, so new claims wait as well. So do releases, until
// the promises have ended: the heirs are still joining the voters' queue, and an early release would
// give the address to the first of them instead of the best.
//
// At first a sudden delay looks the same, so the holder renews for half a lease before it gives up. If
// its lease then expires, it gives back what those renewals have added to the promises.

// updateDeaf decides whether the current Flush only pings.
func (h *Holder) updateDeaf(now vrrp.Instant) {
	wasDeaf := h.deaf
	h.deaf = h.missesMajority(now, DeafAfter(h.urgent.duration))
	if h.deaf && !wasDeaf {
		h.promisesEnd = now.Add(Promise(h.urgent.duration) + headStart)
		h.giveBackAt = max(h.grants.Support(nil, true), h.keepUntil, now)
	}
	switch {
	case !h.deaf || h.giveBackAt == 0:
	case now < h.giveBackAt:
		h.wakeAt(h.giveBackAt)
	default:
		h.giveBackAt = 0
		h.giveBackRenewals(now)
	}
	h.stopping = false
}

// giveBackRenewals shortens the promises for expired leases to what the heirs need to join the queue.
// It follows the steps of shorten.go.
func (h *Holder) giveBackRenewals(now vrrp.Instant) {
	urgent, rest := GiveBackTo(h.urgent.duration), h.rest.duration
	if rest == h.urgent.duration {
		rest = urgent
	}
	limit := grants.ExpiryAfter(now, urgent, rest)
	if slices.ContainsFunc(h.groups, func(e *group) bool { return h.outlasts(e, limit) }) {
		return
	}
	for n, v := range h.voters {
		if v.id == h.self || v.consent != Agrees {
			continue
		}
		for range 2 { // no answer will tell whether one was lost
			round := h.emitRequest(n, &batch{at: now, duration: rest, urgent: urgent, shorten: true})
			h.grants.Forget(n, round)
		}
	}
}

// outlasts reports whether a request with Shorten could cut the promises below a lease that the caller
// may be using. After Regroup, only the Tracker knows the lease that an address has from its previous group.
func (h *Holder) outlasts(e *group, limit grants.Expiry) bool {
	end, used := limit.Of(e.urgent), h.reportedUntil(e)
	for _, p := range e.parts {
		end = min(end, p.claim.LimitedTo(limit))
		if p.held {
			used = max(used, h.grants.Lease(p.claim))
		}
	}
	return used > end
}

// mayBeDeaf reports whether no majority has answered the last renewals. A longer lease must not be
// requested then, because it would delay the heirs.
func (h *Holder) mayBeDeaf(now vrrp.Instant) bool {
	return h.missesMajority(now, MayBeDeafAfter(h.urgent.duration))
}

// missesMajority reports whether this node holds short leases or has just lost them, and no majority
// has answered within the timeout.
func (h *Holder) missesMajority(now vrrp.Instant, timeout time.Duration) bool {
	if h.urgent.reason != Short || h.prolongNext || h.stopping {
		return false
	}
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
