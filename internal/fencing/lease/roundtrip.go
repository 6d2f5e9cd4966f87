package lease

import (
	"slices"
	"time"

	"github.com/keepmesh/keepmesh/vrrp"
)

// Seek makes the Holder ask all voters frequently until the given time, so that a node that is
// about to claim learns whether it can reach them.
func (h *Holder) Seek(until vrrp.Instant) { h.seekUntil = max(h.seekUntil, until) }

// Hears reports whether a majority of the voters has been answering continuously for at least d.
func (h *Holder) Hears(now vrrp.Instant, d time.Duration) bool {
	return h.majorityIs(func(v *voter) bool {
		return v.lastAnswer != 0 && now.Sub(v.lastAnswer) <= MaxAnswerGap(h.Retry()) && now.Sub(v.answeringSince) >= d
	})
}

// roundTrips holds a voter's latest round-trip times, the newest last. The median is used, so that
// a stall on either side does not distort the estimate.
type roundTrips [3]time.Duration

func (t *roundTrips) add(d time.Duration) {
	if *t == (roundTrips{}) {
		*t = roundTrips{d, d, d}
		return
	}
	*t = roundTrips{t[1], t[2], d}
}

func (t roundTrips) median() time.Duration {
	return max(min(t[0], t[1]), min(max(t[0], t[1]), t[2]))
}

// An idle Holder still asks each voter at these intervals, because the timeout of a claim depends
// on the round trip. The shorter interval applies while the round trip is unknown or long.
const (
	measureInterval   = time.Minute
	remeasureInterval = 5 * time.Second
)

// Measure sets whether the Holder measures round trips while idle. Enable it on nodes that may
// claim.
func (h *Holder) Measure(on bool) { h.measuring = on }

func (h *Holder) measure(now vrrp.Instant) {
	for n, v := range h.voters {
		every := measureInterval
		if v.rtt == (roundTrips{}) || v.rtt.median() > ClaimTimeout { // a long one may be due to a stall
			every = remeasureInterval
		}
		if at := v.lastRequest.Add(every); v.lastRequest != 0 && at > now {
			h.wakeAt(at)
			continue
		}
		h.ask(now, n)
		h.wakeAt(now.Add(every))
	}
}

// RoundTrip returns the round-trip time to a voter, or 0 if it has not answered yet.
func (h *Holder) RoundTrip(id NodeID) time.Duration {
	if n := h.index(id); n >= 0 {
		return h.voters[n].rtt.median()
	}
	return 0
}

// Distance returns the shortest round trip to a voter so far, or 0. Unlike RoundTrip it is not raised
// by a stall that has delayed several answers, which an idle Holder would remember for seconds.
func (h *Holder) Distance(id NodeID) time.Duration {
	if n := h.index(id); n >= 0 {
		return h.voters[n].minRTT
	}
	return 0
}

// claimTimeout returns how long a claim waits, which is at least twice the round trip to the
// slowest voter that it may need. A short wait in the voters' queue does not count.
func (h *Holder) claimTimeout(e *group) time.Duration {
	granted := ^uint32(0)
	for _, p := range e.parts {
		granted &= p.claim.Granted()
	}
	var trips [MaxVoters]time.Duration
	asked, missing := 0, h.majority()
	for n, v := range h.voters {
		if granted&(1<<n) != 0 {
			missing--
			continue
		}
		trips[asked] = v.rtt.median()
		asked++
	}
	timeout := h.baseTimeout()
	if missing > 0 && missing <= asked {
		slices.Sort(trips[:asked])
		// After this time too few voters are left that could still answer.
		timeout = max(timeout, min(2*trips[asked-missing], h.longDuration))
	}
	if e.handoverAsked != 0 { // the owner has to release the address first
		timeout *= handoverFactor
	}
	if e.refused == 0 {
		timeout = max(timeout, e.openUntil.Sub(e.begun))
	}
	return e.queued + timeout
}
