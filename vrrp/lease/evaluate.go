package lease

import (
	"math/bits"
	"slices"
	"time"

	"github.com/keepmesh/keepmesh/vrrp"
)

// evaluate emits Won, Lost or Denied for a group as needed. It returns false if the group must be
// released.
func (h *Holder) evaluate(now vrrp.Instant, e *group) bool {
	// The voters that have granted all held parts, and all parts.
	grantedHeld, grantedAll := e.grantedHeld(), ^uint32(0)
	whole := !e.clash
	for _, p := range e.parts {
		grantedAll &= p.granted
		whole = whole && p.held
	}
	// A repeated claim of held addresses cannot fail, but the voters must hear of it first.
	confirmed := !e.reclaimed || h.majorityIs(func(v *voter) bool { return v.round >= e.since })
	claiming := !whole || e.reclaimed
	won := claiming && !e.clash && h.until(grantedAll).of(e) > now && confirmed
	cannotGrow := e.held && !whole && !won && h.cannotWin(e)
	if cannotGrow && !e.denied {
		e.denied = true
		h.deny(now, e)
	}
	if won {
		for _, p := range e.parts {
			p.held = true
		}
		grantedHeld, e.denied = grantedAll, false
	}
	until, stay := h.until(grantedHeld).of(e), h.stay(grantedHeld)
	expired := max(until, e.until, h.reportedEnd.of(e)) <= now
	extended := worthReporting(until, e.until, h.choiceFor(e.urgent).duration) || worthReporting(stay, e.stay, h.longDuration)
	switch {
	case e.held && expired && h.taken(e):
		h.out = append(h.out, &Lost{ID: e.id, Owner: e.owner})
		return false
	case !e.held && !won:
		return !h.failed(now, e)
	case won || until > now && extended:
		h.out = append(h.out, &Won{ID: e.id, Epoch: e.epoch, Until: until, Stay: stay, New: won})
		e.held, e.until, e.stay = true, until, stay
		e.reclaimed = e.reclaimed && !won
	}
	return true
}

// worthReporting reports whether an expiry has advanced by a quarter of a renewal interval since it
// was last reported.
func worthReporting(current, reported vrrp.Instant, duration time.Duration) bool {
	return current.Sub(reported) >= duration/(4*Renewals)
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

// until returns when the voters in mask stop forming a majority of valid grants.
func (h *Holder) until(mask uint32) expiry {
	rest := h.majorityOf(mask, func(v *voter) vrrp.Instant { return v.until.rest })
	if !slices.ContainsFunc(h.voters, func(v *voter) bool { return v.until.urgent != v.until.rest }) {
		return expiry{rest, rest}
	}
	return expiry{h.majorityOf(mask, func(v *voter) vrrp.Instant { return v.until.urgent }), rest}
}

// majorityOf returns the latest instant that a majority of all voters reaches, counting only those
// in mask. It returns 0 if mask is not a majority.
func (h *Holder) majorityOf(mask uint32, of func(*voter) vrrp.Instant) vrrp.Instant {
	var ends [MaxVoters]vrrp.Instant
	count := 0
	for n, v := range h.voters {
		if mask&(1<<n) != 0 {
			ends[count] = of(v)
			count++
		}
	}
	if count < h.majority() {
		return 0
	}
	slices.Sort(ends[:count])
	return ends[count-h.majority()]
}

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
				p.since = h.round + 1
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
		w.Until = max(e.until, h.reportedEnd.of(e))
	}
	missing := slices.ContainsFunc(e.parts, func(p *part) bool { return !p.held })
	return w, e.held && !e.clash && !missing && w.Until > now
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
			ends = append(ends, max(v.reserved.of(e), v.refusedUntil, v.votesAt))
		default:
			ends = append(ends, v.reserved.of(e))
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

// steadyMask returns the voters that have granted every address, if they are a majority, all groups
// are held and no claim or release is pending. Otherwise it returns 0. In the steady state,
// renewals skip the groups.
func (h *Holder) steadyMask() uint32 {
	if len(h.freed) > 0 || len(h.groups) == 0 {
		return 0
	}
	all := uint32(1)<<len(h.voters) - 1
	for _, e := range h.groups {
		if !e.held || e.reclaimed || e.clash {
			return 0
		}
		for _, p := range e.parts {
			if !p.held {
				return 0
			}
			all &= p.granted
		}
	}
	if bits.OnesCount32(all) < h.majority() {
		return 0
	}
	return all
}

// stay returns when a majority will not have answered for the long duration. Until then an expired
// lease may still be renewed.
func (h *Holder) stay(mask uint32) vrrp.Instant {
	return h.majorityOf(mask, func(v *voter) vrrp.Instant { return max(v.until.rest, v.roundAt.Add(h.longDuration)) })
}

// reportRenewal emits Renewed in the steady state if the leases were extended. It returns false if
// the groups must be evaluated instead.
func (h *Holder) reportRenewal() bool {
	if h.steady == 0 {
		return false
	}
	until := h.until(h.steady)
	if h.stay(h.steady).Sub(h.reportedStay) >= h.longDuration/Renewals || until.rest.Sub(h.reportedEnd.rest) >= h.longDuration/Renewals {
		return false // time for another Won for each group
	}
	if worthReporting(until.urgent, h.reportedEnd.urgent, h.urgent.duration) ||
		worthReporting(until.rest, h.reportedEnd.rest, h.rest.duration) {
		h.reportedEnd = until
		h.out = append(h.out, &Renewed{Until: until.rest, Urgent: until.urgent})
	}
	return true
}
