package lease

import (
	"slices"
	"time"

	"github.com/keepmesh/keepmesh/internal/fencing/lease/internal/grants"
	"github.com/keepmesh/keepmesh/vrrp"
)

// This file decides what a Holder sends to each voter, and when.

// unconfirmed is what one voter has not confirmed yet.
type unconfirmed struct {
	claims, freed []*part
	unsent        bool // the voter has not been sent all of it
	awaited       bool // a takeover waits for one of the claims
}

// datagrams returns how many requests it takes to send everything.
func (u *unconfirmed) datagrams() int {
	return max((len(u.claims)+len(u.freed)+MaxClaims-1)/MaxClaims, 1)
}

// dropSent removes what was sent in round last or before, and reports whether there was any.
func (u *unconfirmed) dropSent(last uint64) bool {
	before := len(u.claims) + len(u.freed)
	wasSent := func(p *part) bool { return p.since() <= last }
	u.claims, u.freed = slices.DeleteFunc(u.claims, wasSent), slices.DeleteFunc(u.freed, wasSent)
	return len(u.claims)+len(u.freed) < before
}

// unconfirmedBy lists what voter n has not confirmed. last is the last round that it was sent.
func (h *Holder) unconfirmedBy(now vrrp.Instant, n int, last uint64) (u unconfirmed) {
	bit := uint32(1) << n
	for _, e := range h.groups {
		if h.steady&bit != 0 {
			break // it has granted everything
		}
		u.unsent = u.unsent || e.reclaimed && e.since > last
		for _, p := range e.parts {
			if p.claim.Granted()&bit == 0 {
				u.claims = append(u.claims, p)
				u.unsent = u.unsent || p.since() > last
				u.awaited = u.awaited || !e.held || p.retryUntil > now
			}
		}
	}
	for _, p := range h.freed {
		if p.pending&bit != 0 {
			u.freed = append(u.freed, p)
			u.unsent = u.unsent || p.since() > last
		}
	}
	return u
}

// isAway reports whether a voter has not answered for a whole long lease.
func (h *Holder) isAway(now vrrp.Instant, v *voter) bool {
	return v.waitingSince != 0 && now.Sub(v.waitingSince) > h.longDuration
}

// mayHaveLost reports whether a nearby voter that has been answering owes an answer.
func (h *Holder) mayHaveLost(now vrrp.Instant, v *voter) bool {
	d := h.urgent.duration
	return v.waitingSince != 0 && now.Sub(v.waitingSince) < d && v.rtt.median() < d/(2*Renewals)
}

// renewalInterval returns the longest time between two requests to a voter.
func (h *Holder) renewalInterval(now vrrp.Instant, v *voter) time.Duration {
	interval := RenewEvery(h.urgent.duration)
	switch {
	case h.seekUntil > now:
		return min(interval, h.Retry())
	case h.urgent.reason == TooFew && (v.waitingSince != 0 || v.votesAt != 0):
		return RenewEvery(h.short.shortest) // short leases resume with its first vote
	case h.urgent.reason == Short && h.mayHaveLost(now, v):
		return interval / 2
	case v.duration != 0:
		return min(interval, RenewEvery(v.duration)) // it has not confirmed a longer duration yet
	}
	return interval
}

// nextTick returns the first instant after last on a schedule that all voters share, so that one
// wake-up serves their renewals. Its phase differs between processes.
func (h *Holder) nextTick(last vrrp.Instant, interval time.Duration) vrrp.Instant {
	sinceTick := (uint64(last) + h.Boot()) % uint64(interval)
	return last.Add(interval - time.Duration(sinceTick))
}

// ask sends voter n the claims and releases that it has not confirmed, or a renewal if one is due.
//
// New ones are sent at once. Repeats take one datagram per interval on average, however many there
// are, so that hundreds of claims do not overload a voter that is already slow to answer.
func (h *Holder) ask(now vrrp.Instant, n int) {
	v := h.voters[n]
	h.forgetOldRequests(now, n)
	last := v.round
	if len(v.open) > 0 {
		last = max(last, v.open[len(v.open)-1].round)
	}
	u := h.unconfirmedBy(now, n, last)
	// A starting voter grants nothing, but it queues new claims, and its node needs the renewals of
	// short leases to notice when they stop.
	if v.votesAt > now {
		h.wakeAt(v.votesAt)
		newClaim := u.unsent && u.awaited
		if !newClaim && (h.short.shortest == 0 || !h.holdsAny()) {
			return
		}
	}
	if h.deaf && v.id != h.self {
		h.pingInstead(now, v)
		return
	}
	switch {
	case !u.awaited:
		v.freeAt = 0
	case v.freeAt > now:
		h.wakeAt(v.freeAt)
	case v.freeAt != 0: // the promise that was in the way has ended
		v.freeAt, v.lastRequest = 0, 0
	}
	renewEvery := h.renewalInterval(now, v)
	repeatEvery := renewEvery
	if u.awaited {
		repeatEvery = min(repeatEvery, h.Retry())
	}
	repeatEvery *= time.Duration(u.datagrams())
	onlyRenews := len(u.claims)+len(u.freed) == 0 && !h.Idle() && h.seekUntil <= now
	next := func() vrrp.Instant {
		if onlyRenews {
			return h.nextTick(v.lastRequest, renewEvery)
		}
		return min(v.lastRequest.Add(renewEvery), v.lastRepeat.Add(repeatEvery))
	}
	if v.lastRequest == 0 || u.unsent || next() <= now {
		repeatDue := v.lastRequest == 0 || v.lastRepeat.Add(repeatEvery) <= now
		if repeatDue || !u.dropSent(last) {
			v.lastRepeat = now
		}
		h.send(now, n, u.claims, u.freed)
	}
	h.wakeAt(next())
}

// forgetOldRequests keeps the requests to voter n for at least the long duration. A late answer
// renews nothing, but shows that the voter is reachable.
func (h *Holder) forgetOldRequests(now vrrp.Instant, n int) {
	v := h.voters[n]
	v.open = slices.DeleteFunc(v.open, func(b batch) bool {
		isOld := now.Sub(b.at) >= max(b.duration, h.longDuration)
		if isOld {
			h.grants.Forget(n, b.round)
		}
		return isOld
	})
}

// send asks voter n for claims and releases, in as many requests as they need but at least one.
func (h *Holder) send(now vrrp.Instant, n int, claims, freed []*part) {
	v := h.voters[n]
	urgent, rest := h.urgent.duration, h.rest.duration
	switch { // a voter gets a short duration beside the long one only while it replies
	case v.id == h.self:
	case v.votesAt != 0: // it has granted nothing yet, and needs to know when to expect the next request
		rest = urgent
	case h.isAway(now, v) || v.consent == Unsupported:
		urgent = max(urgent, min(rest, h.longDuration))
	}
	v.lastRequest = now
	v.contact.noteRequest(now)
	if v.waitingSince == 0 {
		v.waitingSince = now
	}
	for first := true; first || len(claims)+len(freed) > 0; first = false {
		b := batch{at: now, duration: rest, urgent: urgent}
		b.shorten = first && v.shortenNext
		room := MaxClaims
		if b.shorten {
			room--
		}
		b.claims, claims = cut(claims, room)
		b.freed, freed = cut(freed, room-len(b.claims))
		b.round = h.emitRequest(n, &b)
		v.open = append(v.open, b)
	}
}

// Heartbeat returns a request for a peer that is not a voter. It claims nothing and only announces
// the lease durations.
func (h *Holder) Heartbeat() Request {
	return wireRequest(h.grants, h.grants.NextRound(), &grants.Request{Urgent: h.urgent.duration, Rest: h.rest.duration})
}

func cut(list []*part, n int) (head, tail []*part) {
	n = min(n, len(list))
	return list[:n:n], list[n:]
}

// emitRequest emits Ask for voter n, and returns the round of the request.
func (h *Holder) emitRequest(n int, b *batch) (round uint64) {
	r := grants.Request{Urgent: b.urgent, Rest: b.duration, Shorten: b.shorten}
	for _, p := range b.claims {
		r.Claims = append(r.Claims, p.claim)
	}
	for _, p := range b.freed {
		r.Releases = append(r.Releases, uint64(p.address))
	}
	wire := trackRequest(h.grants, b.at, n, &r)
	for i, p := range b.claims {
		c := &wire.Claims[i]
		c.Epoch, c.Rank = p.group.epoch, p.group.effectiveRank()
		c.Held = p.held
	}
	h.out = append(h.out, &Ask{To: h.voters[n].id, Request: wire})
	return wire.Round
}
