package lease

import (
	"slices"
	"time"

	"github.com/keepmesh/keepmesh/internal/fencing/lease/internal/grants"
	"github.com/keepmesh/keepmesh/vrrp"
)

// After a period of long leases, a voter's promise outlasts the short lease that is requested now.
// That tail would delay a failover by seconds, so the holder gives it back:
//
//  1. The voter reports the tail in its answers.
//  2. The holder lowers its leases to the short duration, and with them every outstanding request, so
//     that no late answer can raise them again.
//  3. Only then it sends a request with Shorten, and the voter replaces its promises.
//
// This is a release of the tail, and is safe for the same reason as a release. A voter applies only
// the newest request of a process, so a delayed Shorten cannot cut a later promise.

// Tail says whether a voter's promises outlast those that the answered request asked for.
type Tail uint8

// Values of Tail.
const (
	TailUnknown Tail = iota // no promise has arrived yet
	NoTail
	HasTail
)

// Tails is a reserved Address. On the wire, Request.Shorten is a release of it.
const Tails Address = 0

// inheritedFor is how long a Holder keeps the leases of its predecessor. The control process, which
// demotes the scripts of a stalled holder, starts in that time.
const inheritedFor = time.Second

// shorten replaces the promises of a session with those that r asks for.
func (v *Voter) shorten(now vrrp.Instant, t holderRecord, r *Request) {
	t[recordUntil] = uint64(now.Add(Promise(r.Duration)))
	u := v.urgencies[t.session()]
	if u == nil {
		return
	}
	u.until, u.minUntil = now.Add(Promise(r.Shortest())), 0
	for a, g := range v.urgent {
		if g.urgency == u {
			v.urgent[a] = urgentGrant{urgency: u}
		}
	}
}

// tail compares the promises of a session with those that r asks for. A difference of less than one
// renewal interval is not worth a request.
func (v *Voter) tail(now vrrp.Instant, t holderRecord, r *Request) Tail {
	outlasts := func(end vrrp.Instant, d time.Duration) bool { return end.Sub(now) > Promise(d)+d/Renewals }
	u := v.urgencies[t.session()]
	if outlasts(t.until(), r.Duration) || u != nil && outlasts(max(u.until, u.minUntil), r.Shortest()) {
		return HasTail
	}
	return NoTail
}

// giveBackTails lowers all leases to the current durations if a voter has reported a tail, and marks
// those voters for a request with Shorten. The caller of Flush sees the lowered leases first.
func (h *Holder) giveBackTails(now vrrp.Instant) {
	hasTail := func(v *voter) bool { return v.tail == HasTail }
	if h.urgent.reason != Short || now < h.keepUntil || !slices.ContainsFunc(h.voters, hasTail) {
		return
	}
	limit := grants.ExpiryAfter(now, h.urgent.duration, h.rest.duration)
	if !h.leasesReach(now, limit) {
		return
	}
	for n, v := range h.voters {
		h.grants.Limit(n, limit)
		if hasTail(v) {
			v.tail, v.shortenNext, v.lastRequest = TailUnknown, true, 0
		}
	}
	for _, e := range h.groups {
		if e.held {
			h.report(e, h.currentLease(e))
		}
	}
	h.steady, h.reportedEnd = 0, grants.Expiry{}
}

// leasesReach reports whether the current grants support every lease up to its end or the limit. They
// do not while an address is claimed again, and lowering its lease would then end it early.
func (h *Holder) leasesReach(now vrrp.Instant, limit grants.Expiry) bool {
	return !slices.ContainsFunc(h.groups, func(e *group) bool {
		if !e.held {
			return false
		}
		supported, reported := h.support(e, false), h.reportedUntil(e)
		return supported <= now || supported < min(reported, limit.Of(e.urgent))
	})
}
