// Package reassign decides when to query a cloud provider about an address, and where to move it. One
// Machine serves one VRRP instance on one node.
//
//	Hold, Members, Order ──▶ Machine ──▶ Move, Read    for the provider
//	Moved, Found         ──▶         ──▶ Yield, Kept   of a planned move
//
// VRRP elects the holder, and the holder's Machine makes the provider follow:
//
//   - A new holder moves the address at once, without a query.
//   - An address is only moved again if it is known to be elsewhere. An error, or a read soon
//     after a move, is no evidence.
//   - An address is taken back at once from a member that does not hold it. It stays with a
//     member that holds, and with an unreachable one unless there is evidence that this node serves
//     the clients better. A foreign machine loses it three times in ten minutes, and then keeps it.
//   - In a handover the holder first moves the address to its successor. It keeps replying until
//     the provider has switched, and keeps the address if that fails.
//   - A holder whose moves fail yields to the healthy member at which the address was last confirmed.
//     If the addresses were here when it took over, it first waits for its moves with an unknown result.
//
// The Machine does no I/O, starts no goroutine, takes no lock and reads no clock. Instants are
// monotonic durations since any origin.
package reassign

import (
	"net/netip"
	"time"

	"github.com/keepmesh/keepmesh/internal/cloud/provider"
)

// Action is a pointer to one of the types below.
type Action any

// Move asks the provider to assign addresses to a target. Call Moved once with the result. Only one
// Move runs at a time.
type Move struct {
	ID        int
	Addresses []netip.Addr
	To        provider.Target
	Member    string // the target's node; empty for this one
	Why       string // for logs and events
	// Sure means that this node has only just become the holder. Otherwise it may have stalled, and
	// the caller confirms that it still holds.
	Sure bool
}

// Stop cancels the running Move, because this node no longer holds. Moved must still be called.
type Stop struct{ ID int }

// Read asks the provider where all addresses are. Call Found once with the result. Only the latest
// Read counts.
type Read struct{ ID int }

// Yield makes this node resign in favour of a member. The provider has the addresses there, or only
// that member can have them moved, or an operator has forced it.
type Yield struct {
	To, Why string
	Planned bool // the provider has switched; otherwise the caller may reply with Declined
}

// Kept reports that a planned move has failed, and this node stays the holder.
type Kept struct {
	To  string
	Err error
}

// Member is what this node knows about another node of the instance.
type Member struct {
	Name   string
	Target provider.Target // empty if unknown
	Heard  bool            // alive according to gossip
	Holds  bool            // by its own report
	Rank   int             // its effective priority
	Ready  bool            // it has reached the provider recently
	Able   bool            // it is Ready and could take the instance now
	Better bool            // it would preempt this node under VRRP
	// Healthy means that it could take the instance now, even if it does not reach the provider.
	Healthy bool
	// SilentSince is when it last replied, if it is unreachable and Holds may be outdated; otherwise 0.
	SilentSince time.Duration
}

// View is a snapshot of the machine, for status.
type View struct {
	Places    []provider.Place // from the last read; unknown at first
	Read      time.Duration    // time of the last read; 0 if none
	Moving    provider.Target  // target of the running Move, or empty
	Successor string           // the member to which a planned move is under way, or empty
	// Err is the provider's current error, and Since when it began.
	Err   error
	Since time.Duration
	Left  bool          // the addresses are left with a foreign machine
	Held  time.Duration // when the Machine learnt that this node holds
	Seen  bool          // a read has shown an address here since then
	// Unconfirmed means that this node holds, but has neither moved the addresses here nor seen them here.
	Unconfirmed bool
	// Kept is why the addresses could not move to Better, the member that should have them.
	Kept   error
	Better string
	Away   time.Duration // since when an address of this holder is elsewhere; 0 if none is
}
