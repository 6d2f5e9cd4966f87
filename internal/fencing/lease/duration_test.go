package lease

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/internal/fencing/lease/internal/grants"
	"github.com/keepmesh/keepmesh/vrrp"
)

// quietly runs a holder whose voters all agree to short leases. After a warm-up, it counts the
// requests to each voter per lease duration, and how often the reason for that duration changes.
func quietly(voters int, trip func(to NodeID) time.Duration) (perTerm, changes int, why Reason) {
	const known, lasts = 5 * time.Second, 15 * time.Second
	h, asked := NewHolder(1), 0
	h.SetDuration(term)
	ids := make([]NodeID, voters)
	for n := range ids {
		ids[n] = NodeID{byte(n + 1)}
	}
	h.SetVoters(1, ids)
	h.SetGroupDurations(one, map[ID]time.Duration{1: 300 * time.Millisecond})
	h.Claim(begin, 1, []Address{5}, 9, 0, false)
	type answer struct {
		at   vrrp.Instant
		from NodeID
		Answer
	}
	var way []answer
	for now := begin; now < begin.Add(lasts); now = now.Add(50 * time.Microsecond) {
		arrived := false
		for n := 0; n < len(way); {
			if way[n].at > now {
				n++
				continue
			}
			h.Answered(now, way[n].from, &way[n].Answer)
			way, arrived = slices.Delete(way, n, n+1), true
		}
		if !arrived && h.Deadline() > now {
			continue
		}
		for _, a := range h.Flush(now) {
			if ask, ok := a.(*Ask); ok {
				asked++
				way = append(way, answer{now.Add(trip(ask.To)), ask.To, Answer{Boot: 1, Round: ask.Request.Round, Session: 1, Set: 1, Consent: Agrees}})
			}
		}
		_, cause := h.Duration(1)
		if now < begin.Add(known) {
			asked = 0
		} else if cause != why {
			changes++
		}
		why = cause
	}
	return asked * 300 / int((lasts-known)/time.Millisecond) / voters, changes, why
}

// Reply times vary on every network. That must not cause extra requests.
func TestJitterCausesNoExtraRequests(t *testing.T) {
	rnd := rand.New(rand.NewPCG(1, 1))
	perTerm, changes, why := quietly(5, func(to NodeID) time.Duration {
		if to == one {
			return 0
		}
		return time.Duration(200+rnd.IntN(2000)) * time.Microsecond
	})
	if perTerm > Renewals+1 || changes > 0 || why != Short {
		t.Errorf("%d requests to each voter in a term, %d changes, reason %d", perTerm, changes, why)
	}
}

// A voter whose round trip exceeds the short lease duration still counts as replying.
func TestVoterBeyondTheShortDurationIsHeard(t *testing.T) {
	for _, far := range []time.Duration{250 * time.Millisecond, 320 * time.Millisecond, 600 * time.Millisecond} {
		_, changes, why := quietly(3, func(to NodeID) time.Duration {
			if to == three {
				return far
			}
			return 0
		})
		if changes > 0 || why != Short {
			t.Errorf("%v away: the duration has changed %d times, reason %d", far, changes, why)
		}
	}
}

// All replies of a stalled voter are late. They say nothing about the round-trip time to it.
func TestStalledVoterIsNotConsideredFarAway(t *testing.T) {
	h := NewHolder(1)
	h.SetVoters(1, []NodeID{one, two, three})
	h.Measure(true)
	thaws := begin.Add(3 * time.Second)
	h.Seek(begin.Add(200 * time.Millisecond))
	for now, end := begin, thaws.Add(3*remeasureInterval); now < end; now = now.Add(10 * time.Millisecond) {
		for _, a := range h.Flush(now) {
			if ask, ok := a.(*Ask); ok {
				h.Answered(max(now, thaws), ask.To, &Answer{Boot: 1, Round: ask.Request.Round, Session: 1, Set: 1})
			}
		}
	}
	if way := h.RoundTrip(two); way > time.Millisecond {
		t.Errorf("it seems to be %v away", way)
	}
}

// While the holder's machine was suspended, a voter announced that it stops for a while. That
// extension was for the earlier lease, and runs on a clock that was not suspended.
func TestVoterThatLeftDuringASuspendPromisesNothing(t *testing.T) {
	voters := map[NodeID]*Voter{one: voting(), two: voting(), three: voting()}
	j := newJury(one, voters)
	j.hold(begin)
	a, ok := voters[two].Leave(begin.Add(time.Second), one, j.Boot())
	if !ok {
		t.Fatal("nothing was promised")
	}
	j.Invalidate()
	if j.Answered(begin, two, &a); j.grants.Until(1) != (grants.Expiry{}) {
		t.Errorf("the voter's extension counts for %v", j.grants.Until(1).Rest.Sub(begin))
	}
}
