// Package grants tracks which grants of the voters a lease holder may rely on, and until when. It is
// the holder's half of the specification in docs/internals/adr/0011-leases-from-a-majority.md, and
// lease.Voter is the other half. TestModel in package lease checks the two exhaustively.
//
// Package lease decides what to request and when. It can read a Tracker, but can change one only
// through these methods. Every sequence of calls keeps the invariant, given true times and replies,
// and the conditions that Tracker, Restore and ForgetSet state.
package grants

import (
	"slices"
	"time"

	"github.com/keepmesh/keepmesh/vrrp"
)

const (
	// MaxVoters is the maximum size of a voter set. A voter's index is its bit in a mask.
	MaxVoters = 32
	// MaxDuration is the longest lease.
	MaxDuration = 5 * time.Second

	allVoters = ^uint32(0)
)

// Tracker owns the leases of one process.
//
// Invariant: until Lease(c), a majority of one voter set grants the address of c to no other process.
//
// Only Release, Limit, Invalidate and Send lower a Lease. The caller must apply the lower value, by
// silencing the address or moving its deadline, before it transmits another request.
type Tracker struct {
	boot   uint64 // identifies the process to the voters
	round  uint64 // of the last request, to any voter
	set    uint64 // the version of voters
	voters []Voter
	claims map[uint64]*Claim // by address

	common uint32 // caches the voters that have granted every claim; 0: not computed
}

// Claim is the handle of a claimed address. It is valid until the address is released.
type Claim struct{ state ClaimState }

// New returns a Tracker without voters or claims. No other process of this node may have used boot.
func New(boot uint64) *Tracker { return &Tracker{boot: boot, claims: map[uint64]*Claim{}} }

// Majority returns the number of grants that a lease needs.
func (t *Tracker) Majority() int { return len(t.voters)/2 + 1 }

// Lease returns until when the node may use a claimed address.
func (t *Tracker) Lease(c *Claim) vrrp.Instant {
	s := &c.state
	return max(s.Kept.Urgent, s.Kept.Rest, t.supportOf(s.Granted, s.Urgent))
}

// Support returns until when one majority currently grants all the claims, which is within the Lease
// of each. The shorter duration applies if urgent is set or any claim is urgent.
func (t *Tracker) Support(claims []*Claim, urgent bool) vrrp.Instant {
	granted := allVoters
	for _, c := range claims {
		granted &= c.state.Granted
		urgent = urgent || c.state.Urgent
	}
	return t.supportOf(granted, urgent)
}

// CommonSupport returns until when one majority currently grants all urgent claims, and all others.
// Its cost does not depend on the number of claims while there are only renewals.
func (t *Tracker) CommonSupport() Expiry {
	if t.common == 0 {
		t.common = allVoters
		for _, c := range t.claims {
			t.common &= c.state.Granted
		}
	}
	return Expiry{Urgent: t.supportOf(t.common, true), Rest: t.supportOf(t.common, false)}
}

// supportOf returns when the voters in a mask stop forming a majority of valid grants.
func (t *Tracker) supportOf(mask uint32, urgent bool) vrrp.Instant {
	return t.MajorityOf(mask, func(n int) vrrp.Instant { return t.voters[n].Until.Of(urgent) })
}

// MajorityOf returns the latest instant that a majority of all voters reaches, counting only those
// in mask. It returns 0 if mask is not a majority.
func (t *Tracker) MajorityOf(mask uint32, instantOf func(voter int) vrrp.Instant) vrrp.Instant {
	var buffer [MaxVoters]vrrp.Instant
	ends := buffer[:0]
	for n := range t.voters {
		if mask&(1<<n) != 0 {
			ends = append(ends, instantOf(n))
		}
	}
	if len(ends) < t.Majority() {
		return 0
	}
	slices.Sort(ends)
	return ends[len(ends)-t.Majority()]
}

// Claim returns the claim of an address, and starts one if there is none.
func (t *Tracker) Claim(address uint64) *Claim {
	if t.claims[address] == nil {
		t.claims[address] = &Claim{ClaimState{Address: address, Since: t.round + 1}}
		t.common = 0
	}
	return t.claims[address]
}

// Release ends the claim of an address, and its lease.
func (t *Tracker) Release(address uint64) {
	if c := t.claims[address]; c != nil {
		c.state = ClaimState{Address: address}
		delete(t.claims, address)
		t.common = 0
	}
}

// Retry stops counting the replies to earlier requests as grants of a claim.
func (t *Tracker) Retry(c *Claim) { c.state.Since = t.round + 1 }

// Reset makes a claim need new grants from all voters.
func (t *Tracker) Reset(c *Claim) {
	t.dropGrants(c, allVoters)
	t.Retry(c)
}

// SetUrgent sets which of the two durations applies to a claim. Grants for the other one do not count.
func (t *Tracker) SetUrgent(c *Claim, urgent bool) {
	if s := &c.state; s.Urgent != urgent {
		t.Reset(c)
		s.Kept = Expiry{Urgent: t.Lease(c)} // a voter may have either urgency until it gets the new claim
		s.Urgent = urgent
	}
}

// dropGrants stops counting the grants of some voters. The lease that they have supported stays valid.
func (t *Tracker) dropGrants(c *Claim, mask uint32) {
	s := &c.state
	if support := t.supportOf(s.Granted, s.Urgent); s.Urgent {
		s.Kept.Urgent = max(s.Kept.Urgent, support)
	} else {
		s.Kept.Rest = max(s.Kept.Rest, support)
	}
	s.Granted &^= mask
	t.common = 0
}

// Send records a request before it is transmitted to voter n, and returns its round. It first gives up
// everything that the request allows the voter to free.
func (t *Tracker) Send(now vrrp.Instant, n int, r *Request) (round uint64) {
	until := ExpiryAfter(now, min(r.Urgent, r.Rest), r.Rest)
	for _, address := range r.Releases {
		t.Release(address)
	}
	if r.Shorten {
		t.Limit(n, until)
	}
	p := Pending{Round: t.NextRound(), SentAt: now, Until: until}
	for _, c := range r.Claims {
		p.Claims = append(p.Claims, c.state.Address)
	}
	t.voters[n].Pending = append(t.voters[n].Pending, p)
	return p.Round
}

// NextRound returns the round for a request that changes no promise and whose reply grants nothing.
func (t *Tracker) NextRound() uint64 {
	t.round++
	return t.round
}

// Forget stops waiting for the reply to a request.
func (t *Tracker) Forget(n int, round uint64) {
	v := &t.voters[n]
	v.Pending = slices.DeleteFunc(v.Pending, func(p Pending) bool { return p.Round == round })
}

// Receive applies the reply of voter n to a pending request.
func (t *Tracker) Receive(n int, r *Reply) Outcome {
	v := &t.voters[n]
	request, isPending := v.pending(r.Round)
	isOldSession := r.Round < v.Round && r.Session != v.Session
	if r.Boot != t.boot || !isPending || isOldSession {
		return Ignored
	}
	t.Forget(n, r.Round)
	if r.Round > v.Round {
		v.Round, v.SentAt = r.Round, request.SentAt
	}
	if r.Session == 0 {
		return Declined
	}
	outcome := Renewed
	if r.Session != v.Session {
		for _, c := range t.claims {
			t.dropGrants(c, 1<<n)
		}
		v.Session, v.Until = r.Session, Expiry{}
		outcome = NewSession
	}
	v.Until.Raise(request.Until)
	for _, address := range request.Claims {
		c := t.claims[address]
		if c == nil || r.Round < c.state.Since {
			continue
		}
		if slices.Contains(r.Refused, address) {
			t.dropGrants(c, 1<<n)
		} else {
			c.state.Granted |= 1 << n
			t.common = 0
		}
	}
	return outcome
}

// ReceiveLeaving applies the notice of voter n that it has extended its promises to MaxDuration before
// stopping. The notice repeats the round of the voter's last reply, which may have been lost. The
// result is when that round was sent, and whether the notice counts.
func (t *Tracker) ReceiveLeaving(n int, r *Reply) (sentAt vrrp.Instant, counts bool) {
	v := &t.voters[n]
	sentAt = v.SentAt
	if r.Round != v.Round {
		request, isPending := v.pending(r.Round)
		if !isPending || len(request.Claims) > 0 || r.Round < v.Round {
			return 0, false
		}
		sentAt = request.SentAt
	}
	isCurrentSession := r.Session != 0 && r.Session == v.Session
	if r.Boot != t.boot || !isCurrentSession || r.Round < v.LimitedAt {
		return 0, false
	}
	v.Until.Raise(ExpiryAfter(sentAt, MaxDuration, MaxDuration))
	return sentAt, true
}

// Limit stops relying on voter n beyond limit, for past replies and for those still in flight.
func (t *Tracker) Limit(n int, limit Expiry) {
	v := &t.voters[n]
	v.Until.Lower(limit)
	for i := range v.Pending {
		v.Pending[i].Until.Lower(limit)
	}
	v.LimitedAt = t.round + 1
	for _, c := range t.claims {
		c.state.Kept.Lower(limit)
	}
}

// Invalidate ends all leases, because the clock has stopped for an unknown time.
func (t *Tracker) Invalidate() {
	for n := range t.voters {
		v := &t.voters[n]
		v.Until = Expiry{}
		v.Pending = nil
		v.Session = 0 // without a session, ReceiveLeaving extends nothing
	}
	for _, c := range t.claims {
		c.state.Kept = Expiry{}
	}
}

// SetVoters changes the voter set. The grants of the voters that stay remain valid. It returns false
// and does nothing if the set is older than the current one or too large.
func (t *Tracker) SetVoters(set uint64, ids [][16]byte) bool {
	if set < t.set || len(ids) > MaxVoters {
		return false
	}
	next, moved := make([]Voter, len(ids)), map[int]int{}
	for to, id := range ids {
		next[to].ID = id
		if from := slices.IndexFunc(t.voters, func(v Voter) bool { return v.ID == id }); from >= 0 {
			next[to], moved[from] = t.voters[from], to
		}
	}
	for _, c := range t.claims {
		granted := c.state.Granted
		t.dropGrants(c, allVoters)
		c.state.Granted = Permute(granted, moved)
	}
	t.set, t.voters = set, next
	return true
}

// ForgetSet makes SetVoters accept any version, because the node has joined another cluster. The
// invariant holds only among the nodes of one cluster.
func (t *Tracker) ForgetSet() { t.set = 0 }
