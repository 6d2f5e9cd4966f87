package lease

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"hash/fnv"
	"net/netip"
	"slices"
	"time"

	"github.com/keepmesh/keepmesh/internal/fencing/lease/internal/grants"
	"github.com/keepmesh/keepmesh/vrrp"
)

// NodeID is a node's UUID.
type NodeID = [16]byte

// Address identifies an address that only one node may hold. See [Number].
type Address uint64

// Number hashes an IP address into an Address. A link-local address may exist on several links, so
// the hash also covers its VRID and a mark that distinguishes routers with the same VRID.
func Number(a netip.Addr, vrid uint8, mark string) Address {
	a = a.Unmap().WithZone("")
	h := fnv.New64a()
	b := a.As16()
	h.Write(b[:])
	if a.IsLinkLocalUnicast() {
		h.Write(append([]byte{vrid}, mark...))
	}
	return max(Address(binary.BigEndian.Uint64(h.Sum(nil))), Tails+1)
}

// MaxDuration is the longest lease that may be requested.
const MaxDuration = grants.MaxDuration

// Promise returns how long a voter reserves an address for a lease of duration d. The margin allows
// for clocks that run at different rates.
//
// Invariant: it is longer than the lease, and shorter than the failover time that the lease serves.
func Promise(d time.Duration) time.Duration { return d + d/5 }

// MaxClaims is the maximum number of claims and releases in one request. It ensures that an answer
// that refuses them all fits into a datagram.
const MaxClaims = 24

// Request asks a voter to renew the sender's grants, and claims or releases addresses.
type Request struct {
	Boot     uint64        // identifies the sending process
	Round    uint64        // increases with each request of that process
	Duration time.Duration // how long after sending the holder relies on the answer
	Set      uint64        // the version of the sender's voter set

	Claims   []Claim
	Releases []Address

	// UrgentDuration replaces Duration for the addresses that were claimed as urgent. It is less than
	// Duration, or 0 if Duration applies to them too.
	UrgentDuration time.Duration

	// Shorten says that the holder relies on no earlier promise beyond these durations, so the voter
	// may shorten its promises. It counts as one of the MaxClaims.
	Shorten bool
}

// Shortest returns the duration that applies to urgent addresses.
func (r *Request) Shortest() time.Duration { return cmp.Or(r.UrgentDuration, r.Duration) }

// Claim asks for an address.
type Claim struct {
	Address Address
	Epoch   uint64 // must exceed the epoch of every earlier holder, unless Held is set
	Held    bool   // a majority, without this voter, has already granted the address in this epoch
	Urgent  bool   // the request's UrgentDuration applies
	Rank    uint8  // the VRRP priority; the higher of two competing claims goes first
}

// Answer is a voter's reply to one request.
type Answer struct {
	Boot, Round uint64 // copied from the request
	// Session stays the same as long as the holder renews in time. A new session means that earlier
	// grants are void. It is 0 if the voter promises nothing.
	Session uint64
	Set     uint64 // the newest version of the voter set that the voter has heard of
	// Wait is the time until the voter votes, if Session is 0. It is 0 if the voter waits for a
	// voter set or the holder's set is outdated.
	Wait    time.Duration
	Consent Consent
	Tail    Tail
	Refused []Refusal
	// HearsMajority says that the voter's node hears a majority of the voters at its bind address. Only a
	// promise carries it, and this package ignores it.
	HearsMajority bool
}

// Refusal is a claim that was not granted.
type Refusal struct {
	Address Address
	Epoch   uint64        // the highest epoch granted so far
	Owner   NodeID        // the node that has the address or goes first, if any
	Left    time.Duration // until the promise to Owner expires; 0 if only the epoch was too low
}

// Set is one version of a cluster's voters. The zero Set has none.
type Set struct {
	Version uint64
	Voters  []NodeID
}

// Next returns the next set on the way to the wanted voters, or false if there is nothing to
// change. It differs from s by one voter, so that majorities of both sets overlap.
//
// The next set may take effect Promise(MaxDuration) after a majority of the voters of s has heard
// of s. Until then a node may still hold a lease from the set before s, if there was one.
func (s Set) Next(wanted []NodeID) (Set, bool) {
	n := Set{Version: s.Version + 1, Voters: slices.Clone(s.Voters)}
	for _, id := range wanted {
		if !slices.Contains(s.Voters, id) && len(n.Voters) < MaxVoters {
			n.Voters = append(n.Voters, id)
			slices.SortFunc(n.Voters, func(a, b NodeID) int { return bytes.Compare(a[:], b[:]) })
			return n, true
		}
	}
	for at, id := range s.Voters {
		if !slices.Contains(wanted, id) && len(s.Voters) > 1 {
			n.Voters = slices.Delete(n.Voters, at, at+1)
			return n, true
		}
	}
	return s, false
}

// Action is something that the caller of [Holder.Flush] must do. All implementations are in this
// package.
type Action interface{ action() }

// Ask sends a request to a voter, which may be this node's own.
type Ask struct {
	To      NodeID
	Request Request
}

// Won reports that a group may be held. It is emitted when a claim succeeds and after renewals.
type Won struct {
	ID    ID
	Epoch uint64
	Until vrrp.Instant // when the lease expires
	// Stay is how long an expired lease may still be renewed, with the addresses silent, before it
	// counts as lost.
	Stay vrrp.Instant
	New  bool // a claim has succeeded, including one that adds addresses to a held group
}

// KeptUntil returns how long the lease is valid and will not be given up. Renewed can move Until a
// little beyond the Stay of the last Won, at which the holder steps down and releases the addresses.
func (w *Won) KeptUntil() vrrp.Instant { return min(w.Until, w.Stay) }

// Renewed reports the new expiry of all held groups at once, and is emitted more often than Won.
// Urgent applies to the groups for which [Holder.Urgent] is true, and Until to the others.
type Renewed struct{ Until, Urgent vrrp.Instant }

// Lost reports that a lease has expired and that Owner now has some of its addresses.
type Lost struct {
	ID    ID
	Owner NodeID
}

// Denied reports that a claim has failed. If Owner is zero and Clash is false, too few voters have
// answered or are voting yet.
type Denied struct {
	ID ID
	// Kept is set if the claim only added addresses to a held group. The group stays held, and the
	// Holder keeps claiming the new addresses.
	Kept  bool
	Owner NodeID // the node that has the addresses
	Clash bool   // another group of this node has one of the addresses
	// Of all Voters, Answered have answered since the claim began, and Voting of those vote.
	Answered, Voting, Voters int
	Retry                    time.Duration // until another claim may succeed
	Ready                    time.Duration // until enough starting voters vote; 0 if unknown
}

// RequestHandover reports that a preempting claim is waiting for Owner to release the addresses.
type RequestHandover struct {
	ID    ID
	Owner NodeID
}

func (*Ask) action()             {}
func (*Won) action()             {}
func (*Renewed) action()         {}
func (*Lost) action()            {}
func (*Denied) action()          {}
func (*RequestHandover) action() {}
