package lease

import (
	"github.com/keepmesh/keepmesh/internal/fencing/lease/internal/grants"
	"github.com/keepmesh/keepmesh/vrrp"
)

// This file connects a Holder to its grants.Tracker, which alone decides how long a lease lasts.

// trackRequest records a request to voter n and returns its wire form. The caller adds the epochs
// and ranks of the claims, on which safety does not depend.
func trackRequest(t *grants.Tracker, now vrrp.Instant, n int, r *grants.Request) Request {
	return wireRequest(t, t.Send(now, n, r), r)
}

func wireRequest(t *grants.Tracker, round uint64, r *grants.Request) Request {
	wire := Request{Boot: t.Boot(), Round: round, Duration: r.Rest, Set: t.Set(), Shorten: r.Shorten}
	if r.Urgent < r.Rest {
		wire.UrgentDuration = r.Urgent
	}
	for _, c := range r.Claims {
		wire.Claims = append(wire.Claims, Claim{Address: Address(c.Address()), Urgent: c.Urgent()})
	}
	for _, address := range r.Releases {
		wire.Releases = append(wire.Releases, Address(address))
	}
	return wire
}

// reply returns the part of an answer that the Tracker needs.
func (a *Answer) reply() *grants.Reply {
	r := &grants.Reply{Boot: a.Boot, Round: a.Round, Session: a.Session}
	for n := range a.Refused {
		r.Refused = append(r.Refused, uint64(a.Refused[n].Address))
	}
	return r
}

// nextRound returns the round that the next request will have.
func (h *Holder) nextRound() uint64 { return h.grants.Round() + 1 }

// support returns until when a majority currently grants the held addresses of a group, or with
// all set, every address of it.
func (h *Holder) support(e *group, all bool) vrrp.Instant {
	h.scratch = h.scratch[:0]
	for _, p := range e.parts {
		if all || p.held {
			h.scratch = append(h.scratch, p.claim)
		}
	}
	return h.grants.Support(h.scratch, e.urgent)
}

// capLease lowers a cached lease of a group to what the Tracker allows for its held addresses.
func (h *Holder) capLease(e *group, until vrrp.Instant) vrrp.Instant {
	for _, p := range e.parts {
		if p.held {
			until = min(until, h.grants.Lease(p.claim))
		}
	}
	return until
}
