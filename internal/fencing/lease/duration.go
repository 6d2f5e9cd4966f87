package lease

import (
	"slices"
	"time"

	"github.com/keepmesh/keepmesh/vrrp"
)

// Consent says whether a voter's node supports short leases.
type Consent uint8

// Values of Consent. Unsupported is the zero value, and stands for a voter whose promise has not
// arrived yet.
const (
	Unsupported Consent = 0
	Agrees      Consent = 2
	// Leaving means that the voter is about to stop and has extended its promises to MaxDuration
	// after the last request.
	Leaving Consent = 3
)

// Reason explains why a group uses the long duration.
type Reason uint8

// Values of Reason.
const (
	Short        Reason = iota // it uses its short duration
	NotRequested               // it has no short duration
	Shared                     // it shares its duration with a group that needs the long one
	OldVoter                   // a voter is Unsupported
	TooFew                     // the other reachable voters are not a majority, so no node could take over early
	TooFar                     // the round trip to a majority is too long
)

// choice is a lease duration and the reason for it.
type choice struct {
	duration time.Duration
	reason   Reason
}

func (h *Holder) choiceFor(urgent bool) choice {
	if urgent {
		return h.urgent
	}
	return h.rest
}

// Duration returns the lease duration of a group in the next requests, and the reason if that is
// not its short one.
func (h *Holder) Duration(id ID) (time.Duration, Reason) {
	w := &h.short
	t := h.choiceFor(w.isUrgent(id))
	switch {
	case w.byGroup[id] == 0 || w.isSlow(w.byGroup[id]):
		return max(h.longDuration, w.byGroup[id], t.duration), NotRequested
	case w.rest == 0 && !w.isUrgent(id):
		return t.duration, Shared
	}
	return t.duration, t.reason
}

// SharesDuration reports whether a group uses the longer short duration of another group.
func (h *Holder) SharesDuration(id ID) bool {
	return !h.short.isUrgent(id) && h.short.rest > h.short.byGroup[id]
}

// Shortest returns the shortest duration in the next requests.
func (h *Holder) Shortest() time.Duration { return h.urgent.duration }

// chooseDurations sets the durations of the next requests. Any sequence of durations is safe,
// because a voter does not shorten a promise by itself and each answer counts only for the duration
// that was requested.
func (h *Holder) chooseDurations(now vrrp.Instant) {
	rest := h.choose(now, h.short.rest)
	urgent := rest
	if h.short.isSlow(h.short.rest) {
		rest.duration = min(h.short.slow, MaxDuration)
	}
	if h.prolongNext {
		rest = choice{MaxDuration, NotRequested}
		urgent = rest
		h.keepUntil = now.Add(Promise(MaxDuration))
	}
	if w := &h.short; w.urgent != 0 && w.urgent != w.rest && !h.prolongUrgent {
		urgent = h.choose(now, w.urgent)
		urgent.duration = min(urgent.duration, rest.duration)
	}
	if h.prolongNext || rest.exceeds(h.rest) || urgent.exceeds(h.urgent) {
		// Ask the reachable voters for the longer duration at once. Small increases, which come
		// from a longer round trip, wait for the next renewal.
		for _, v := range h.voters {
			v.lastRequest = 0
		}
	}
	h.urgent, h.rest = urgent, rest
	h.prolongNext, h.prolongUrgent = false, false
}

func (t choice) exceeds(before choice) bool {
	return t.duration-before.duration >= before.duration/Renewals
}

// Prolong makes the next Flush ask all voters for MaxDuration, once. Call it before an operation
// during which the lease cannot be renewed. No part of that lease is given back. Urgent groups keep
// their short duration.
func (h *Holder) Prolong() { h.prolongNext = true }

// ProlongGroup is like Prolong, but covers the group even if it is urgent.
func (h *Holder) ProlongGroup(id ID) {
	h.Prolong()
	h.prolongUrgent = h.prolongUrgent || h.short.isUrgent(id)
}

// roundTripStep is the granularity with which round trips are added to a short duration. A duration
// that seldom changes lets the wire format abbreviate requests.
const roundTripStep = 10 * time.Millisecond

// choose returns the short duration plus the round trip to a majority, or the long duration if a
// short one would be useless or too tight.
func (h *Holder) choose(now vrrp.Instant, short time.Duration) choice {
	if short <= 0 || short >= h.longDuration {
		return choice{h.longDuration, NotRequested}
	}
	var trips [MaxVoters]time.Duration // of the reachable voters, including this node
	answer, others := 0, 0
	for _, v := range h.voters {
		switch {
		case v.id == h.self:
			answer++ // its round trip is 0
			continue
		case v.lastAnswer == 0 || v.votesAt != 0 || v.consent == Leaving || v.isOverdue(now, short):
			continue
		case v.consent == Unsupported:
			return choice{h.longDuration, OldVoter}
		}
		trips[answer] = v.rtt.median()
		answer++
		others++
	}
	if others < h.majority() {
		return choice{h.longDuration, TooFew}
	}
	slices.Sort(trips[:answer])
	if short += trips[h.majority()-1].Round(roundTripStep); short >= h.longDuration {
		return choice{h.longDuration, TooFar}
	}
	return choice{short, Short}
}

// isOverdue reports whether a voter has not answered for half of a short lease.
func (v *voter) isOverdue(now vrrp.Instant, short time.Duration) bool {
	return v.waitingSince != 0 && now.Sub(v.waitingSince) >= OverdueAfter(short)+v.rtt.median()
}
