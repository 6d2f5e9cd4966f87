package noholder

import (
	"cmp"
	"time"

	"github.com/keepmesh/keepmesh/internal/fencing/election"
	"github.com/keepmesh/keepmesh/internal/fencing/silentholder"
	"github.com/keepmesh/keepmesh/vrrp"
)

// Lease is what a backup knows about a lease that may be free. The zero value knows nothing.
type Lease struct {
	since       vrrp.Instant // since when it is free and a majority is heard; 0: it is not
	recoveredAt vrrp.Instant // when this node last left FAULT
}

// LacksHolder reports whether a lease has had a holder, and the adverts show none now. resigned says that
// this node gave up a valid lease when it last held, and so wants another node to take over.
func (h *History) LacksHolder(now vrrp.Instant, resigned bool) bool {
	if h.HeldLast() {
		return !resigned
	}
	return !h.isEmpty() && !h.showsHolder(now)
}

// Recovered records that this node has left FAULT.
func (l *Lease) Recovered(now vrrp.Instant) { l.recoveredAt = now }

// Reset records that the lease is not free, or that this node cannot tell.
func (l *Lease) Reset() { l.since = 0 }

// Since returns since when the lease has been free, or 0.
func (l *Lease) Since() vrrp.Instant { return l.since }

// Free records that the lease is free while a majority is heard. It returns when this node's turn to
// claim it comes, and whether it is time to probe the LAN for that. retry is the lease.Retry.
func (l *Lease) Free(now, lastAdvert vrrp.Instant, retry time.Duration, priority uint8) (turn vrrp.Instant, probes bool) {
	l.since = cmp.Or(l.since, now)
	begin := l.since
	// If the lease was free already when this node left FAULT, a better member may be about to recover too.
	if lastAdvert <= l.recoveredAt {
		begin = max(begin, l.recoveredAt.Add(election.RecoveryGrace))
	}
	turn = begin.Add(silentholder.VacancyDelay(retry, priority))
	return turn, turn.Sub(now) < silentholder.MajorityHeardFor(retry)/2 // an election would have ended by then
}

// LAN is what a backup knows about its LAN before it claims a free lease.
type LAN struct {
	// HasVoters is set if the voters are reached over this LAN alone.
	HasVoters bool
	// Replied is set if a neighbour has replied since the lease became free.
	Replied bool
	// OutOfProbes is set if unanswered probes have used up the budget.
	OutOfProbes bool
	// CarriesLeases is set if lease messages have arrived on it since the lease became free.
	CarriesLeases bool
}

// Works reports whether clients can be expected to reach this node.
func (l LAN) Works() bool {
	outageExplainsMisses := l.OutOfProbes && l.CarriesLeases
	return l.HasVoters || l.Replied || outageExplainsMisses
}
