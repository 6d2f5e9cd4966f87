package grants

import (
	"maps"
	"slices"
	"time"

	"github.com/keepmesh/keepmesh/vrrp"
)

// This file has the data of a Tracker, and the methods that only read or copy it.

// Voter is what a Tracker knows about one voter.
type Voter struct {
	ID      [16]byte
	Session uint64 // from its latest reply; grants from other sessions are void
	// Until is how long its grants may be relied on. It is measured from when the requests were
	// sent, so it is never later than the expiry of the voter's promise.
	Until     Expiry
	Round     uint64       // the latest request that it has replied to
	SentAt    vrrp.Instant // when that request was sent
	LimitedAt uint64       // promises from before this round may have been shortened
	Pending   []Pending    // the requests whose replies may still count
}

func (v *Voter) pending(round uint64) (Pending, bool) {
	if at := slices.IndexFunc(v.Pending, func(p Pending) bool { return p.Round == round }); at >= 0 {
		return v.Pending[at], true
	}
	return Pending{}, false
}

// Pending is a request without a reply.
type Pending struct {
	Round  uint64
	SentAt vrrp.Instant
	Until  Expiry   // how long the reply may be relied on
	Claims []uint64 // the claimed addresses; never changed after Send
}

// ClaimState is what a Tracker knows about one claimed address.
type ClaimState struct {
	Address uint64
	Urgent  bool   // the shorter of the two durations applies
	Since   uint64 // replies to earlier rounds do not grant it
	Granted uint32 // the voters that have granted it in their current session
	// Kept is the lease from grants that no longer count. Kept.Rest is the part that no voter can
	// have promised as urgent.
	Kept Expiry
}

// Request is the part of a request that can change a promise.
type Request struct {
	Urgent, Rest time.Duration // the lease durations of urgent addresses and of the others
	Claims       []*Claim
	Releases     []uint64
	Shorten      bool // the voter may cut its earlier promises to these durations
}

// Reply is the part of a voter's answer that can change a lease.
type Reply struct {
	Boot, Round uint64   // copied from the request
	Session     uint64   // 0 if the voter promises nothing
	Refused     []uint64 // the claimed addresses that were not granted
}

// Outcome is the effect of a Reply.
type Outcome uint8

// Values of Outcome.
const (
	Ignored    Outcome = iota // it matches no pending request, or a later session has replaced its own
	Declined                  // the voter promises nothing
	Renewed                   // the voter's earlier grants continue
	NewSession                // the voter's earlier grants are void
)

// Expiry is when grants or leases expire, for urgent addresses and for the rest.
type Expiry struct{ Urgent, Rest vrrp.Instant }

// ExpiryAfter returns the Expiry of two durations that begin at the same instant.
func ExpiryAfter(at vrrp.Instant, urgent, rest time.Duration) Expiry {
	return Expiry{Urgent: at.Add(urgent), Rest: at.Add(rest)}
}

// Of returns the instant that applies to an address.
func (x Expiry) Of(urgent bool) vrrp.Instant {
	if urgent {
		return x.Urgent
	}
	return x.Rest
}

// Raise sets both instants to at least those of to.
func (x *Expiry) Raise(to Expiry) { *x = Expiry{max(x.Urgent, to.Urgent), max(x.Rest, to.Rest)} }

// Lower sets both instants to at most those of to.
func (x *Expiry) Lower(to Expiry) { *x = Expiry{min(x.Urgent, to.Urgent), min(x.Rest, to.Rest)} }

// Permute moves the bits of a mask to the new indexes of their voters.
func Permute(mask uint32, moved map[int]int) (out uint32) {
	for from, to := range moved {
		if mask&(1<<from) != 0 {
			out |= 1 << to
		}
	}
	return out
}

// Address returns the claimed address.
func (c *Claim) Address() uint64 { return c.state.Address }

// Urgent reports whether the shorter duration applies.
func (c *Claim) Urgent() bool { return c.state.Urgent }

// Since returns the first round whose replies can grant the claim.
func (c *Claim) Since() uint64 { return c.state.Since }

// Granted returns the mask of the voters whose grants count.
func (c *Claim) Granted() uint32 { return c.state.Granted }

// LimitedTo returns the earliest instant to which Limit may cut the lease.
func (c *Claim) LimitedTo(limit Expiry) vrrp.Instant {
	return limit.Of(c.state.Urgent || c.state.Kept.Urgent > limit.Urgent)
}

// Boot returns the process identifier for requests.
func (t *Tracker) Boot() uint64 { return t.boot }

// Set returns the version of the voter set for requests.
func (t *Tracker) Set() uint64 { return t.set }

// Round returns the round of the last request.
func (t *Tracker) Round() uint64 { return t.round }

// Until returns how long the grants of voter n may be relied on.
func (t *Tracker) Until(n int) Expiry { return t.voters[n].Until }

// State is a copy of all that a Tracker knows.
type State struct {
	Boot, Round, Set uint64
	Voters           []Voter
	Claims           []ClaimState // sorted by address
}

// Save returns a copy of the state.
func (t *Tracker) Save() State {
	s := State{Boot: t.boot, Round: t.round, Set: t.set}
	s.Voters = cloneVoters(t.voters)
	for _, address := range slices.Sorted(maps.Keys(t.claims)) {
		s.Claims = append(s.Claims, t.claims[address].state)
	}
	return s
}

// Restore returns a Tracker that continues a saved one, which must not be used again. The state may
// leave out claims, pending requests and each voter's rounds, but must add nothing.
func Restore(s State) *Tracker {
	t := New(s.Boot)
	t.round, t.set = s.Round, s.Set
	t.voters = cloneVoters(s.Voters[:min(len(s.Voters), MaxVoters)])
	for _, c := range s.Claims {
		t.claims[c.Address] = &Claim{c}
	}
	return t
}

func cloneVoters(voters []Voter) []Voter {
	voters = slices.Clone(voters)
	for n := range voters {
		voters[n].Pending = slices.Clone(voters[n].Pending)
	}
	return voters
}
