package lease

import (
	"math/bits"
	"slices"
	"time"

	"github.com/keepmesh/keepmesh/vrrp"
)

// evaluate decides whether a group is won, lost or denied. It returns false if the group must be
// released.
func (h *Holder) evaluate(now vrrp.Instant, e *group) bool {
	if h.hasWon(now, e) {
		h.win(e)
		return true
	}
	if !e.held {
		return !h.failed(now, e)
	}
	if cannotGrow := !e.isWhole() && h.cannotWin(e); cannotGrow && !e.denied {
		e.denied = true
		h.deny(now, e)
	}
	if h.taken(e) && max(h.support(e, false), h.reportedUntil(e)) <= now {
		h.out = append(h.out, &Lost{ID: e.id, Owner: e.owner})
		return false
	}
	h.reportExtension(now, e)
	return true
}

// hasWon reports whether a group has an open claim, and a majority grants all its addresses.
func (h *Holder) hasWon(now vrrp.Instant, e *group) bool {
	claiming := !e.isWhole() || e.reclaimed
	// A repeated claim of held addresses cannot fail, but the voters must hear of it first.
	confirmed := !e.reclaimed || h.majorityIs(func(v *voter) bool { return v.round >= e.since })
	return claiming && confirmed && !e.clash && h.support(e, true) > now
}

// win ends the claim of a group and emits Won with New.
func (h *Holder) win(e *group) {
	for _, p := range e.parts {
		p.held = true
	}
	e.held = true
	e.denied, e.reclaimed = false, false
	w := h.currentLease(e)
	w.New = true
	h.report(e, w)
}

// failed emits Denied and returns true if a claim has timed out or can no longer succeed.
func (h *Holder) failed(now vrrp.Instant, e *group) bool {
	cannotWin := h.cannotWin(e)
	if cannotWin && e.preempt && e.owner != (NodeID{}) {
		h.requestHandover(now, e)
	}
	awaitsOwner := e.handoverAsked != 0 || e.queued > 0
	// An owner without a majority may be a worse claim, which yields as soon as it sees this one.
	ownerMayYield := !e.clash && (e.contested || bits.OnesCount32(e.refused) < h.majority())
	if yieldsBy := e.begun.Add(h.Retry()); cannotWin && ownerMayYield && now < yieldsBy {
		awaitsOwner = true
		h.wakeAt(yieldsBy)
	}
	if now.Sub(e.begun) < h.claimTimeout(e) && (!cannotWin || awaitsOwner) {
		return false
	}
	h.deny(now, e)
	return true
}

// requestHandover emits RequestHandover, and repeats it while the same owner is in the way, because
// the datagram may be lost.
func (h *Holder) requestHandover(now vrrp.Instant, e *group) {
	if e.handoverAsked == 0 || !e.contested && now.Sub(e.handoverAsked) >= ClaimTimeout {
		e.handoverAsked = now
		h.out = append(h.out, &RequestHandover{ID: e.id, Owner: e.owner})
	}
}

// cannotWin reports whether the group clashes with another or too many voters have refused it.
func (h *Holder) cannotWin(e *group) bool {
	return e.clash || len(h.voters)-bits.OnesCount32(e.refused) < h.majority()
}

// taken reports whether a held address of the group is now promised to another node. Addresses that
// were added later and never held do not count.
func (h *Holder) taken(e *group) bool {
	return slices.ContainsFunc(e.parts, func(p *part) bool {
		return p.held && len(h.voters)-bits.OnesCount32(p.refused) < h.majority()
	})
}

// deny emits Denied for a group.
func (h *Holder) deny(now vrrp.Instant, e *group) {
	d := &Denied{ID: e.id, Kept: e.held, Voters: len(h.voters), Retry: h.baseTimeout()}
	var ready [MaxVoters]time.Duration // the time until each reachable voter votes
	reached := 0
	for _, v := range h.voters {
		if v.lastAnswer >= e.begun {
			d.Answered++
			if v.votesAt <= v.lastAnswer {
				d.Voting++
			}
		}
		if v.votesAt > now || v.lastAnswer >= e.begun {
			ready[reached] = max(v.contact.votesAt.Sub(now), 0)
			reached++
		}
	}
	if m := h.majority(); reached >= m {
		slices.Sort(ready[:reached])
		wait := ready[m-1]
		d.Ready = wait
		if reached < len(h.voters) {
			wait = min(wait, handoverFactor*h.baseTimeout()) // an unreachable voter may be back sooner
		}
		d.Retry = max(d.Retry, wait)
	}
	switch promiseLeft := max(e.freeAt.Sub(now), 0); {
	case e.clash:
		d.Clash, d.Retry = true, handoverFactor*h.baseTimeout()
	case h.cannotWin(e):
		d.Owner, d.Retry = e.owner, min(promiseLeft, handoverFactor*h.baseTimeout())
	case e.refused != 0 && d.Answered >= h.majority():
		// The remaining voters would be a majority if they were reachable, so the owner is the
		// obstacle.
		d.Owner, d.Retry = e.owner, min(d.Retry, promiseLeft)
	}
	h.out = append(h.out, d)
}

// baseTimeout returns how long a claim waits for nearby voters.
func (h *Holder) baseTimeout() time.Duration { return min(h.longDuration/4, ClaimTimeout) }

// Regroup moves addresses to other groups. Held addresses stay held, because the voters have
// promised them to the process and know nothing of groups. Addresses that are not in the map stay
// in their group until it is claimed again or released.
func (h *Holder) Regroup(of map[Address]ID) {
	h.steady, h.short.classified = 0, false
	for _, from := range slices.Clone(h.groups) {
		for _, p := range slices.Clone(from.parts) {
			id, ok := of[p.address]
			if !ok || id == from.id {
				continue
			}
			at, ok := h.find(id)
			if !ok {
				h.groups = slices.Insert(h.groups, at, &group{
					id: id, begun: from.begun, epoch: from.epoch, rank: from.rank, hopeless: from.hopeless, preempt: from.preempt,
				})
			}
			to := h.groups[at]
			from.parts = slices.DeleteFunc(from.parts, func(x *part) bool { return x == p })
			to.parts = append(to.parts, p)
			to.epoch, to.held = max(to.epoch, from.epoch), to.held || p.held
			p.group, to.until = to, 0 // forces another Won, for the group's new members
		}
	}
	h.groups = slices.DeleteFunc(h.groups, func(e *group) bool {
		e.held = slices.ContainsFunc(e.parts, func(p *part) bool { return p.held })
		return len(e.parts) == 0
	})
}

// Freed tells the Holder that another node has released addresses. Refused claims for them are
// repeated at once. It reports whether any claim for them is pending.
func (h *Holder) Freed(now vrrp.Instant, addresses []Address) (wanted bool) {
	soon := ClaimTimeout
	for _, v := range h.voters {
		soon = max(soon, v.rtt.median())
	}
	for _, a := range addresses {
		if p := h.parts[a]; p != nil && p.group != nil && !p.held {
			if p.refused != 0 { // otherwise a new round would only discard the grants that are on their way
				h.grants.Retry(p.claim)
			}
			p.retryUntil = now.Add(soon)
			wanted = true
		}
	}
	return wanted
}

// FullyHeld returns the current lease of a group and reports whether it is valid for all its
// addresses.
func (h *Holder) FullyHeld(now vrrp.Instant, id ID) (w Won, whole bool) {
	at, ok := h.find(id)
	if !ok {
		return w, false
	}
	e := h.groups[at]
	w = Won{ID: id, Epoch: e.epoch, Until: e.until, Stay: e.stay}
	if h.steady != 0 {
		w.Until = h.reportedUntil(e)
	}
	w.Until = h.capLease(e, w.Until)
	return w, e.held && e.isWhole() && w.Until > now
}

// ReservedUntil returns when a majority of the voters would grant a held group to another node if
// this one died now. Earlier, longer promises count until they have been given back. This node's own
// voter and silent ones grant nothing. If the others are no majority, it is their last promise.
func (h *Holder) ReservedUntil(now vrrp.Instant, id ID) vrrp.Instant {
	at, ok := h.find(id)
	if !ok {
		return 0
	}
	var ends []vrrp.Instant
	e := h.groups[at]
	granted := e.grantedHeld()
	for n, v := range h.voters {
		switch {
		case v.id == h.self || v.contactAt(now).State == Unreachable:
		case h.urgent.reason == Short && v.isOverdue(now, h.urgent.duration):
		case granted&(1<<n) == 0 || v.votesAt > now:
			ends = append(ends, max(v.reserved.Of(e.urgent), v.refusedUntil, v.votesAt))
		default:
			ends = append(ends, v.reserved.Of(e.urgent))
		}
	}
	if len(ends) == 0 {
		return 0
	}
	slices.Sort(ends)
	return ends[min(h.majority(), len(ends))-1]
}

// Owner returns the node named by the latest refusal of the group, or zero if there was none.
func (h *Holder) Owner(id ID) NodeID {
	at, ok := h.find(id)
	if !ok {
		return NodeID{}
	}
	return h.groups[at].owner
}

// Blocker returns the node for which several voters have refused a claim, or zero if they name
// different nodes.
func (h *Holder) Blocker(id ID) NodeID {
	at, ok := h.find(id)
	if !ok || h.groups[at].contested || bits.OnesCount32(h.groups[at].refused) < 2 {
		return NodeID{}
	}
	return h.groups[at].owner
}
