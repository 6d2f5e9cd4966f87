package lease

import (
	"time"

	"github.com/keepmesh/keepmesh/vrrp"
)

// A node that holds nothing pings the voters, so that it can tell whether it would get a lease. A
// ping is a request for the set of voters with version 0. Voters of every release decline it
// without a promise, and their answer says whether they vote.

const (
	// An unanswered ping is repeated after pingTimeout, and then every pingRetry. All maxPings fit into
	// unreachableAfter, and are enough to tell a lossy link from a dead one.
	pingTimeout = 100 * time.Millisecond
	pingRetry   = 20 * time.Millisecond
	maxPings    = 20
	// A voter is unreachable after this many unanswered requests over at least this time.
	unreachableRequests = 5
	unreachableAfter    = 500 * time.Millisecond
	// restartTime is how long a voter that has stopped in good order is expected back.
	restartTime = 3 * time.Second
	// refusingAfter is how long two nodes may need to agree on the set of voters.
	refusingAfter = 10 * time.Second
)

// VoterState says whether a voter would grant this node a lease.
type VoterState string

// The states of a voter.
const (
	Voting      VoterState = "voting"
	Starting    VoterState = "starting"    // it answers, and votes after a wait
	Restarting  VoterState = "restarting"  // it stopped a moment ago and may be back soon
	Unreachable VoterState = "unreachable" // it does not answer
	Unconfirmed VoterState = "unconfirmed" // it has not answered yet, and its answer is not overdue
	Refusing    VoterState = "refusing"    // it answers, but has long had no set of voters or a newer one
)

// Contact is what a Holder knows about one voter.
type Contact struct {
	Voter NodeID
	State VoterState
	Wait  time.Duration // until a starting voter votes; 0 if it does not know
	Trip  time.Duration // the round-trip time; 0: unknown
	Lossy bool          // many of the renewals that it is sent get no answer
	// NeedsSet is set for a starting voter that does not agree on the set of voters yet. It does not vote
	// before it does, even after Wait.
	NeedsSet bool
}

// contact tracks the requests to a voter and its answers, pings included.
type contact struct {
	sent         vrrp.Instant // the latest request
	pending      vrrp.Instant // the oldest unanswered request
	unanswered   int
	answered     bool
	votesAt      vrrp.Instant
	agrees       bool         // it knows the set of voters that this node uses, or an older one
	differsSince vrrp.Instant // the first of its answers without agrees; 0 if it agrees
	stopped      vrrp.Instant // when it announced that it stops; 0 once it has answered again
}

func (c *contact) noteRequest(now vrrp.Instant) {
	if c.unanswered == 0 {
		c.pending = now
	}
	c.sent = now
	c.unanswered++
}

func (c *contact) noteAnswer(now vrrp.Instant, a *Answer, set uint64) {
	if a.Consent == Leaving {
		c.stopped = now
		return
	}
	since := c.differsSince
	mayHaveStarted := a.Wait > 0 || c.stopped != 0 || c.isSilentFor(now, unreachableAfter)
	if since == 0 || mayHaveStarted {
		since = now
	}
	*c = contact{sent: c.sent, answered: true, votesAt: now.Add(a.Wait), agrees: a.Session != 0 || a.Set != 0 && a.Set <= set}
	if !c.agrees {
		c.differsSince = since
	}
}

// isSilentFor reports whether several requests over at least d have got no answer.
func (c *contact) isSilentFor(now vrrp.Instant, d time.Duration) bool {
	return c.unanswered >= unreachableRequests && now.Sub(c.pending) >= d
}

// retryAt returns when to repeat an unanswered ping.
func (c *contact) retryAt() vrrp.Instant {
	return max(c.pending.Add(pingTimeout), c.sent.Add(pingRetry))
}

func (v *voter) contactAt(now vrrp.Instant) Contact {
	c := &v.contact
	out := Contact{Voter: v.id, State: Voting}
	overdue := c.isSilentFor(now, max(unreachableAfter, 2*v.rtt.median()))
	switch {
	case c.stopped != 0 && now.Sub(c.stopped) < restartTime:
		out.State = Restarting
	case c.stopped != 0 || overdue:
		out.State = Unreachable
	case !c.answered:
		out.State = Unconfirmed
	case !c.agrees && now.Sub(c.differsSince) >= refusingAfter:
		out.State = Refusing
	case c.votesAt > now || !c.agrees:
		out.State, out.Wait = Starting, max(c.votesAt.Sub(now), 0)
		out.NeedsSet = !c.agrees
	}
	return out
}

// Contacts returns the state of every voter, this node's own included.
func (h *Holder) Contacts(now vrrp.Instant) []Contact {
	out := make([]Contact, len(h.voters))
	for n, v := range h.voters {
		out[n] = v.contactAt(now)
		out[n].Trip = v.rtt.median()
		out[n].Lossy = v.loss.IsHigh() && out[n].State == Voting && h.holdsAny()
	}
	return out
}

// Ping makes the next Flush ping every voter, unless renewals or claims keep the contacts current.
func (h *Holder) Ping() { h.pingRequested = true }

// IsPing reports whether r only asks if the voter votes.
func (r *Request) IsPing() bool { return r.Set == 0 && len(r.Claims)+len(r.Releases) == 0 }

// ping sends the pings that were requested, and repeats those that are unanswered a few times.
func (h *Holder) ping(now vrrp.Instant, requested bool) {
	for _, v := range h.voters {
		c := &v.contact
		retrying := func() bool { return c.unanswered > 0 && c.unanswered < maxPings }
		if requested && c.sent != now || retrying() && now >= c.retryAt() {
			h.sendPing(now, v, h.longDuration)
		}
		if retrying() {
			h.wakeAt(c.retryAt())
		}
	}
}

// sendPing pings a voter.
func (h *Holder) sendPing(now vrrp.Instant, v *voter, duration time.Duration) {
	v.contact.noteRequest(now)
	h.out = append(h.out, &Ask{To: v.id, Request: Request{Boot: h.Boot(), Round: h.grants.NextRound(), Duration: duration}})
}

// AwaitsVoters reports whether the other voters have no majority now but will have one once those
// that are starting or restarting vote. If node self stopped now, no node could hold until then.
func (h *Holder) AwaitsVoters(now vrrp.Instant, self NodeID) bool {
	voting, expected := 0, 0
	for _, c := range h.Contacts(now) {
		switch {
		case c.Voter == self:
		case c.State == Voting:
			voting++
		case c.State == Starting || c.State == Restarting:
			expected++
		}
	}
	return voting < h.majority() && voting+expected >= h.majority()
}

// Farewell returns the answer by which a voter that stops tells a process so without promising it
// anything. No request has its round.
func Farewell(boot uint64) Answer { return Answer{Boot: boot, Session: 1, Consent: Leaving} }

// InUse reports whether any process has a promise of this voter that has not expired.
func (v *Voter) InUse(now vrrp.Instant) bool {
	for _, t := range v.records {
		if t.until() > now {
			return true
		}
	}
	return false
}
