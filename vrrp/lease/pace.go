package lease

import (
	"math/bits"
	"slices"
	"time"

	"github.com/keepmesh/keepmesh/vrrp"
)

// Consent is what a voter's node says to short terms.
type Consent uint8

// The answers. A voter of an earlier release says nothing, and its node follows nobody early.
const (
	Silent Consent = 0
	Agrees Consent = 2
	// Leaving: it is about to stop, and its promises stand for MaxTerm from when it was asked last.
	Leaving Consent = 3
)

// Reason is why a Holder goes by the long term.
type Reason uint8

const (
	Short    Reason = iota // it does not
	Unwanted               // Quick has given it none
	Shared                 // another group goes by the same term, and needs the long one
	Former                 // a voter has an earlier release
	TooFew                 // the others that answer are no majority: nobody could take over early
	Far                    // an answer that is needed takes too long
)

// choice is the term of the next requests, and why it is not the short one.
type choice struct {
	length time.Duration
	why    Reason
}

func (h *Holder) termOf(urgent bool) choice {
	if urgent {
		return h.urgent
	}
	return h.rest
}

// InForce is the term that a group goes by from the next requests on, and why it is not its short
// one.
func (h *Holder) InForce(id ID) (time.Duration, Reason) {
	w := &h.wishes
	t := h.termOf(w.isUrgent(id))
	switch {
	case w.of[id] == 0:
		return max(h.long, h.rest.length), Unwanted
	case w.rest == 0 && !w.isUrgent(id):
		return t.length, Shared
	}
	return t.length, t.why
}

// Shortest is the term of what is replaced first.
func (h *Holder) Shortest() time.Duration { return h.urgent.length }

// choose finds the terms for the next requests. Any order of terms is safe: a promise is never
// shortened, and each answer counts for as long as was asked for.
func (h *Holder) choose(now vrrp.Instant) {
	if !h.wishes.sorted {
		h.sortGroups()
	}
	rest := h.hasten(now, h.wishes.rest)
	if h.prolongs {
		rest = choice{MaxTerm, Unwanted}
	}
	urgent := rest
	if w := &h.wishes; w.urgent != 0 && w.urgent != w.rest {
		urgent = h.hasten(now, w.urgent)
		urgent.length = min(urgent.length, rest.length)
	}
	if h.prolongs || rest.exceeds(h.rest) || urgent.exceeds(h.urgent) {
		// Whoever answers yet has to promise more at once, unless answers only take a little
		// longer.
		for _, v := range h.voters {
			v.asked = 0
		}
	}
	h.urgent, h.rest, h.prolongs = urgent, rest, false
}

func (t choice) exceeds(before choice) bool { return t.length-before.length >= before.length/renewals }

// Prolong asks all voters once for MaxTerm: what must not outlast a lease is about to begin.
func (h *Holder) Prolong() { h.prolongs = true }

const wayStep = 10 * time.Millisecond

// hasten is the term for what is to go by a short one.
func (h *Holder) hasten(now vrrp.Instant, short time.Duration) choice {
	if short <= 0 || short >= h.long {
		return choice{h.long, Unwanted}
	}
	var ways [MaxVoters]time.Duration // to those that answer, this node among them
	answer, others := 0, 0
	for _, v := range h.voters {
		switch {
		case v.id == h.self:
			answer++ // it is no way at all
			continue
		case v.heard == 0 || v.silent > now || v.consent == Leaving || v.waits != 0 && now.Sub(v.waits) >= short/2+v.trip.middle():
			continue
		case v.consent == Silent:
			return choice{h.long, Former}
		}
		ways[answer] = v.trip.middle()
		answer++
		others++
	}
	if others < h.majority() {
		return choice{h.long, TooFew}
	}
	slices.Sort(ways[:answer])
	// In steps: a request that is like the last one is brief on the wire.
	if short += ways[h.majority()-1].Round(wayStep); short >= h.long {
		return choice{h.long, Far}
	}
	return choice{short, Short}
}

// steadyMask gives the voters that have granted everything, where all groups are held, and nothing
// is asked for or given back; else 0. Renewals need not look at the groups then.
func (h *Holder) steadyMask() uint32 {
	if len(h.freed) > 0 || len(h.groups) == 0 {
		return 0
	}
	all := uint32(1)<<len(h.voters) - 1
	for _, e := range h.groups {
		if !e.held || e.claimed || e.clash {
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

// stay is when a majority has not answered for the long term: until then a node that may not answer
// for an address any more can still hope to renew it.
func (h *Holder) stay(mask uint32) vrrp.Instant {
	return h.majorityOf(mask, func(v *voter) vrrp.Instant { return max(v.until.rest, v.roundAt.Add(h.long)) })
}

// renewed tells of the end of all leases at once. False: the groups are to be looked at.
func (h *Holder) renewed() bool {
	if h.steady == 0 {
		return false
	}
	until := h.until(h.steady)
	if h.stay(h.steady).Sub(h.told) >= h.long/renewals || until.rest.Sub(h.end.rest) >= h.long/renewals {
		return false // who holds a group hears of it too
	}
	if until.urgent.Sub(h.end.urgent) >= h.urgent.length/(2*renewals) || until.rest.Sub(h.end.rest) >= h.rest.length/(2*renewals) {
		h.end = until
		h.out = append(h.out, &Renewed{Until: until.rest, Urgent: until.urgent})
	}
	return true
}

// longestGap is the time between two answers of a voter that is heard without a gap.
const longestGap = 3 * retryAfter

// Seek asks all voters often until an instant: who is about to claim has to know whether they hear
// it.
func (h *Holder) Seek(until vrrp.Instant) { h.seeks = max(h.seeks, until) }

// Hears says that a majority of the voters has answered without a gap for so long.
func (h *Holder) Hears(now vrrp.Instant, long time.Duration) bool {
	return h.most(func(v *voter) bool { return v.heard != 0 && now.Sub(v.heard) <= longestGap && now.Sub(v.since) >= long })
}

// trip is how long the latest answers of a voter took, the newest last. What counts is the one
// in the middle: a single answer that was late, here or there, says nothing of the way.
type trip [3]time.Duration

func (t *trip) took(d time.Duration) {
	if *t == (trip{}) {
		*t = trip{d, d, d}
		return
	}
	*t = trip{t[1], t[2], d}
}

func (t trip) middle() time.Duration {
	return max(min(t[0], t[1]), min(max(t[0], t[1]), t[2]))
}

// Who claims nothing asks a voter now and then all the same: a claim has to know how far away it
// is.
const (
	measuredEvery = time.Minute
	soughtEvery   = 5 * time.Second
)

// Measure says whether this node may ever claim anything, and has to know the way to the voters.
func (h *Holder) Measure(on bool) { h.measures = on }

func (h *Holder) measure(now vrrp.Instant) {
	for n, v := range h.voters {
		every := measuredEvery
		if v.trip == (trip{}) || v.trip.middle() > longestClaim { // it may only have stood still
			every = soughtEvery
		}
		if at := v.asked.Add(every); v.asked != 0 && at > now {
			h.sooner(at)
			continue
		}
		h.ask(now, n)
		h.sooner(now.Add(every))
	}
}

// Trip is how long a voter takes to answer; 0: it has not answered yet.
func (h *Holder) Trip(id NodeID) time.Duration {
	if n := h.index(id); n >= 0 {
		return h.voters[n].trip.middle()
	}
	return 0
}

// patienceWith is how long a claim waits: for twice the round trip of the slowest voter that it
// needs.
func (h *Holder) patienceWith(e *group) time.Duration {
	granted := ^uint32(0)
	for _, p := range e.parts {
		granted &= p.granted
	}
	var ways [MaxVoters]time.Duration
	asked, missing := 0, h.majority()
	for n, v := range h.voters {
		if granted&(1<<n) != 0 {
			missing--
			continue
		}
		ways[asked] = v.trip.middle()
		asked++
	}
	patience := h.patience()
	if missing > 0 && missing <= asked {
		slices.Sort(ways[:asked])
		// Later fewer than that many can still answer.
		patience = max(patience, min(2*ways[asked-missing], h.long))
	}
	if e.handoverAsked { // the owner has to release the address first
		patience *= ownersTime
	}
	return patience
}
