// Package election lets the best backup take over at once when a mesh member resigns.
//
// After a resignation, VRRP backups wait for their Skew_Time so that the best one goes first. That
// takes half a second at an advert interval of one second. Members of the mesh ask each other
// instead:
//
//	holder ── advert of priority 0, Released ──▶ backup ── Query ──▶ the other members
//	                                                    ◀── Answer: state, priority
//
// A backup skips the wait if the holder has both resigned and released its addresses, and every
// other member has replied that it neither holds the addresses nor is a better candidate. A backup
// that cannot be sure waits for its Skew_Time. The winner still needs the veto's permission, and a
// lease under the quorum policy.
//
// If every backup queried every member, the traffic would grow with the square of their number. So a
// backup queries them in batches of doubling size, and most backups give up after the first. In a
// pool the successor is known in advance, and the other backups query nobody.
//
// Under the quorum policy the lease rules out a second holder, so an election skips members that do
// not reply in time. So does the election for addresses that no node holds, which package noholder
// concludes.
//
// The package is pure: it does no I/O and reads no clock.
package election

import (
	"cmp"
	"net/netip"
	"slices"
	"time"

	"github.com/keepmesh/keepmesh/internal/fencing/lease"
	"github.com/keepmesh/keepmesh/internal/fencing/veto"
	"github.com/keepmesh/keepmesh/vrrp"
	"github.com/keepmesh/keepmesh/vrrp/senders"
)

// Member is another node of the mesh.
type Member struct {
	Node veto.NodeID
	// Sources are the addresses from which it sends adverts.
	Sources []netip.Addr
}

// Self is the current state of the instance on this node.
type Self struct {
	State    vrrp.State
	Priority uint8 // effective
	Source   netip.Addr
	Interval time.Duration // between adverts
	Senders  senders.Table
	Chance   Chance
	Leased   bool // the instance needs a lease
	// ID breaks a tie of priorities, as the voters do after a holder's death. If it is zero, Source does.
	ID veto.NodeID
	// LastHolder goes first after FAULT, whatever the priorities are. It is set with nopreempt only.
	LastHolder LastHolder
	// ReplyTimeout is how long to wait for a member that does not reply; 0: the election then fails.
	ReplyTimeout time.Duration
	// Retry is how often such a member is queried; 0: lease.RetryInterval.
	Retry time.Duration
}

// LastHolder is the node that has held the addresses last, and still has the clients' connections. The
// zero value is no node.
type LastHolder struct {
	IsSelf bool
	Member veto.NodeID
}

// Chance is what a backup knows in advance about the result of an election.
type Chance uint8

// The chances.
const (
	// Unknown backups query the members in batches.
	Unknown Chance = iota
	// Favourite backups have had their priority raised to take over, and query all members at once.
	Favourite
	// Underdog backups expect a Favourite, and take part only if one batch covers all members.
	Underdog
)

// firstBatch is the number of members that a backup queries first.
const firstBatch = 4

// RecoveryGrace is how long a node that leaves FAULT waits for a better member that is still in
// FAULT. Nodes often recover together, and their checks notice it one after the other.
const RecoveryGrace = 250 * time.Millisecond

// unleasedReplyTimeout is the ReplyTimeout after FAULT for an instance that has none.
const unleasedReplyTimeout = 2 * lease.RetryInterval

// nonceBit is set in the nonce of every query of an Election, and in none of the veto machine's.
const nonceBit = 1 << 63

// IsReply reports whether an answer belongs to an Election and not to the veto machine.
func IsReply(a *veto.Answer) bool { return a.Nonce&nonceBit != 0 }

// Election finds out whether this node is next in line for one instance. The zero value is idle.
type Election struct {
	// predecessor is the member that last released the addresses, or nil once Start has used it.
	predecessor *Member
	releasedAt  vrrp.Instant

	// nonce identifies the running query; 0: none is running.
	nonce uint64
	// deadline is the last instant at which a reply counts.
	deadline vrrp.Instant
	// pending are the queried members that have not replied yet, and unasked the remaining ones.
	pending, unasked []veto.NodeID
	batch            int         // the size of the next batch
	about            veto.NodeID // the predecessor; zero after FAULT

	// With a ReplyTimeout, the pending members are queried again at retryAt, and skipped at skipAt.
	retryAt, skipAt vrrp.Instant
	// graceEnd is until when a better member in FAULT stays pending; 0 after a resignation.
	graceEnd vrrp.Instant
	// unknown are the members that have not said that they have the instance and do not hold it.
	unknown []veto.NodeID
}

// IsRunning reports whether replies are awaited that could decide the election.
func (e *Election) IsRunning() bool { return e.Deadline() != 0 }

// Skipped returns the members that may hold the addresses although this node has won after FAULT.
func (e *Election) Skipped() []veto.NodeID { return e.unknown }

func (e *Election) replyTimeout(self Self) time.Duration {
	if e.AfterFault() {
		return cmp.Or(self.ReplyTimeout, unleasedReplyTimeout)
	}
	return self.ReplyTimeout
}

// goesFirst reports whether the member that has answered is a better successor than this node.
func (e *Election) goesFirst(self Self, a *veto.Answer) bool {
	switch {
	case e.AfterFault() && self.LastHolder.IsSelf:
		return false
	case e.AfterFault() && self.LastHolder.Member == a.From:
		return true
	case self.ID != veto.NodeID{}:
		return lease.Precedes(a.Priority, a.From, self.Priority, self.ID)
	}
	return veto.Outranks(a.Priority, a.Source, self.Priority, self.Source)
}

// AfterFault reports whether the latest election was started by StartAfterFault.
func (e *Election) AfterFault() bool { return e.graceEnd != 0 }

// Released records that a member has removed the addresses. Its resignation may arrive before or
// after this message.
func (e *Election) Released(now vrrp.Instant, by Member) {
	e.predecessor = &by
	e.releasedAt = now
}

// CanStart reports whether a member has both resigned and released the addresses, and nothing speaks
// against this node as its successor so far.
func (e *Election) CanStart(now vrrp.Instant, self Self, isMember senders.IsMember) bool {
	justReleased := e.predecessor != nil && now.Sub(e.releasedAt) <= self.Interval
	return justReleased && self.State == vrrp.Backup &&
		e.hasResigned(now, self) &&
		!self.Senders.OutsiderOutranks(self.Priority, isMember)
}

// hasResigned reports whether the predecessor has just resigned, and no other holder has been heard
// lately.
func (e *Election) hasResigned(now vrrp.Instant, self Self) (resigned bool) {
	m := e.predecessor
	for n := range self.Senders {
		a := &self.Senders[n]
		recent := now.Sub(a.At) < 2*self.Interval
		if !recent || a.Foreign {
			continue
		}
		fromMember := a.Node == m.Node || a.Wire == vrrp.LAN && slices.Contains(m.Sources, a.Source)
		switch {
		case a.Priority == 0 && !fromMember && a.At > e.releasedAt:
			return false // a later holder resigns, and the predecessor is one of its backups
		case a.Priority == 0:
			resigned = resigned || fromMember
		case fromMember && a.Wire == vrrp.LAN:
			// The resignation on the peer link has overtaken the copy on the LAN.
		case fromMember && a.At < e.releasedAt:
			// The resignation on the peer link is lost, or has been overtaken and dropped.
		case self.Leased && a.At < e.releasedAt:
			// An earlier holder. If it still holds, it replies so, or the voters refuse.
		default:
			return false
		}
	}
	return resigned
}

// Start begins the election after CanStart has allowed it, and returns the query to send. serial
// must differ for each call. If there is no other member to ask, this node has won. A query without
// recipients must not be sent.
func (e *Election) Start(now vrrp.Instant, self Self, members []veto.NodeID, serial uint64) (query veto.Ask, won bool) {
	*e = Election{about: e.predecessor.Node}
	return e.start(now, self, members, serial)
}

// IsVacant reports whether the adverts show no current holder, and no router outside the mesh.
func IsVacant(now vrrp.Instant, self Self, isMember senders.IsMember) bool {
	last, heard := self.Senders.Latest()
	held := heard && last.Priority > 0 && now.Sub(last.At) < 2*self.Interval
	return !held && !self.Senders.HasOutsider(now, isMember)
}

// StartAfterFault is Start for addresses that seem to be free, as when this node has left FAULT.
func (e *Election) StartAfterFault(now vrrp.Instant, self Self, members []veto.NodeID, serial uint64) (query veto.Ask, won bool) {
	*e = Election{graceEnd: now.Add(RecoveryGrace), unknown: slices.Clone(members)}
	self.Chance = Unknown // no successor is known in advance
	return e.start(now, self, members, serial)
}

func (e *Election) start(now vrrp.Instant, self Self, members []veto.NodeID, serial uint64) (query veto.Ask, won bool) {
	for _, id := range members {
		if id != e.about {
			e.unasked = append(e.unasked, id)
		}
	}
	if len(e.unasked) == 0 {
		return veto.Ask{}, true
	}
	if self.Chance == Underdog && len(e.unasked) > firstBatch {
		return veto.Ask{}, false
	}
	e.nonce, e.batch = nonceBit|serial, firstBatch
	if self.Chance == Favourite {
		e.batch = len(e.unasked)
	}
	e.deadline = max(now, e.graceEnd).Add(self.Interval + e.replyTimeout(self))
	return e.Next(now, self), false
}

// Next returns the query for the next batch of members. It has no recipients unless all members
// that were queried so far have replied, and none was better.
func (e *Election) Next(now vrrp.Instant, self Self) veto.Ask {
	if e.nonce == 0 || len(e.pending) > 0 {
		return veto.Ask{}
	}
	size := min(e.batch, len(e.unasked))
	to := e.unasked[:size]
	e.pending, e.unasked, e.batch = slices.Clone(to), e.unasked[size:], 2*e.batch
	if timeout := e.replyTimeout(self); timeout > 0 {
		e.retryAt, e.skipAt = now.Add(cmp.Or(self.Retry, lease.RetryInterval)), now.Add(timeout)
	}
	return veto.Ask{To: to, Nonce: e.nonce, About: e.about}
}

// Deadline returns when Due must be called, or 0.
func (e *Election) Deadline() vrrp.Instant {
	if e.nonce == 0 {
		return 0
	}
	return min(e.retryAt, e.skipAt)
}

// Due queries the members again that have not replied, or skips them once their time is up. Its
// results are those of Start.
func (e *Election) Due(now vrrp.Instant, self Self) (query veto.Ask, won bool) {
	switch at := e.Deadline(); {
	case at == 0 || now < at:
		return veto.Ask{}, false
	case now > e.deadline || self.State != vrrp.Backup:
		e.nonce = 0
		return veto.Ask{}, false
	case now < e.skipAt:
		e.retryAt = now.Add(cmp.Or(self.Retry, lease.RetryInterval))
		return veto.Ask{To: e.pending, Nonce: e.nonce, About: e.about}, false
	case len(e.unasked) > 0:
		e.pending = nil
		return e.Next(now, self), false
	}
	e.nonce = 0
	return veto.Ask{}, true
}

// Reply takes an answer for which IsReply is true. It returns true once per election at most, when
// the last member has replied and none was better. Otherwise Next may have another query.
func (e *Election) Reply(now vrrp.Instant, self Self, a *veto.Answer) (won bool) {
	if a.Nonce != e.nonce || now > e.deadline || self.State != vrrp.Backup {
		return false
	}
	if a.Kind != veto.UnknownKind {
		e.unknown = slices.DeleteFunc(e.unknown, func(id veto.NodeID) bool { return id == a.From })
	}
	goesFirst := e.goesFirst(self, a)
	betterCandidate := a.Kind == veto.NotHolding && a.Candidate && goesFirst
	// Without a lease nothing but this election takes a free address, so it outlasts an idle candidate.
	outlasts := e.AfterFault() && !self.Leased
	if a.Kind == veto.Holding || betterCandidate && !outlasts {
		e.nonce = 0
		return false
	}
	mayRecover := a.Kind == veto.UnfitKind && goesFirst
	if (mayRecover || betterCandidate) && now < e.graceEnd {
		e.skipAt = max(e.skipAt, e.graceEnd)
		return false
	}
	e.pending = slices.DeleteFunc(e.pending, func(id veto.NodeID) bool { return id == a.From })
	if len(e.pending)+len(e.unasked) > 0 {
		return false
	}
	e.nonce = 0
	return true
}

// Resignation is the latest advert of priority 0 of an instance.
type Resignation struct {
	Source netip.Addr
	At     vrrp.Instant
}

// reorderTime is how much later than its resignation a member's last advert may arrive on a LAN that
// reorders packets. If the member really is master again by then, the peer link says so.
const reorderTime = 5 * time.Millisecond

// Overtook reports whether an advert that has just arrived on the LAN was sent before this
// resignation of a member. Obeying it would leave the addresses without a holder for three intervals.
//
// leased says that this node holds with a valid lease. A member advertises only while it has the
// lease, so even a much later advert cannot be current then.
func (r Resignation) Overtook(now vrrp.Instant, self Self, leased bool, source netip.Addr, isMember senders.IsMember) bool {
	limit := reorderTime
	if leased {
		limit = 3 * self.Interval
	}
	return source == r.Source && now.Sub(r.At) < limit && !self.Senders.IsOutsider(source, isMember)
}
