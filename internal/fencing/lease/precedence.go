package lease

import (
	"bytes"
	"cmp"
	"slices"
	"time"

	"github.com/keepmesh/keepmesh/vrrp"
)

// Timers on different nodes cannot order the backups of a dead holder, because each voter's promise
// ends at another moment. The voters order them instead. A backup claims before the promises end.
// Each voter remembers the best claim that it has refused since the holder's last renewal, and lets
// that node go first. A voter that has just started does the same until it begins to vote.
//
// This only adds refusals, so it is not stored in a voter's Memory.

// headStart is how long after an expired promise an address is kept for the best waiting node. A
// failover takes that much longer if the waiting node has failed too.
const headStart = 100 * time.Millisecond

// contender is a node that claims an address.
type contender struct {
	node NodeID
	rank uint8
}

// precedes reports whether c gets an address before other. It is the only order among claims.
func (c contender) precedes(other contender) bool {
	return cmp.Or(cmp.Compare(c.rank, other.rank), bytes.Compare(c.node[:], other.node[:])) > 0
}

// Precedes reports whether the voters let a node with this rank go before another.
func Precedes(rank uint8, node NodeID, otherRank uint8, other NodeID) bool {
	return contender{node, rank}.precedes(contender{other, otherRank})
}

// effectiveRank is 0 for a claim that cannot succeed, so that it makes no other node yield.
func (e *group) effectiveRank() uint8 {
	if e.hopeless {
		return 0
	}
	return e.rank
}

func (h *Holder) reachesMajority(now vrrp.Instant) bool {
	return h.majorityIs(func(v *voter) bool { return v.contactAt(now).State != Unreachable })
}

// restoreRank repeats a claim that seemed hopeless once a majority answers, so that the voters queue
// it by its real rank.
func (h *Holder) restoreRank(now vrrp.Instant, e *group) {
	if e.hopeless && h.reachesMajority(now) {
		e.hopeless = false
		h.RetryNow(e.id)
	}
}

// waiter is the node with the best refused claim of an address.
type waiter struct {
	contender
	promiseEnd vrrp.Instant // of the promise that it waits for; a renewal makes the waiter void
}

// queue records a claim that was refused because of a promise, or possibly forgotten ones, that end at
// promiseEnd. A node that has got its majority elsewhere leaves the queue: it needs no head start, and
// would delay its own heirs.
func (v *Voter) queue(from NodeID, claim *Claim, promiseEnd vrrp.Instant) {
	c := contender{from, claim.Rank}
	w, known := v.waiters[claim.Address]
	switch {
	case claim.Held:
		if w.node == from {
			delete(v.waiters, claim.Address)
		}
	case !known && len(v.waiters) >= maxGrants:
	case w.promiseEnd != promiseEnd || w.node == from || c.precedes(w.contender):
		v.waiters[claim.Address] = waiter{c, promiseEnd}
	}
}

// goesFirst returns the node that precedes a claim of a free address, and until when. No node does if
// the last holder has released the address, because that holder may have chosen its successor.
func (v *Voter) goesFirst(now vrrp.Instant, a Address, c contender) (NodeID, vrrp.Instant, bool) {
	w, last := v.waiters[a], v.last(a)
	until := w.promiseEnd.Add(headStart)
	current := last != nil && v.end(a, last) == w.promiseEnd || w.promiseEnd == v.SilentUntil()
	waiting := current && now < until
	return w.node, until, waiting && w.node != c.node && w.precedes(c)
}

// Yield abandons the claims that compete with another node's, if that node already holds the
// address or precedes this one. Otherwise the two would split the votes and both fail. Call it before
// this node's voter answers the other node. Held groups never yield.
func (h *Holder) Yield(now vrrp.Instant, self, from NodeID, claims []Claim) (yielded []*Denied) {
	for n := range claims {
		c := &claims[n]
		p := h.parts[c.Address]
		if p == nil || p.group == nil || p.group.held {
			continue
		}
		if e := p.group; c.Held || (contender{from, c.Rank}).precedes(contender{self, e.effectiveRank()}) {
			yielded = append(yielded, &Denied{ID: e.id, Owner: from, Voters: len(h.voters), Retry: headStart})
			h.Release(now, e.id)
		}
	}
	return yielded
}

// YieldToVoter is Yield for a node without a vote, which is not sent the claims of others. It learns of
// a rival from a refusal. The rival precedes this node if it is that voter, which has not yielded, or
// if it has overtaken this node in that voter's queue.
func (h *Holder) YieldToVoter(now vrrp.Instant, self, from NodeID, refused []Refusal) []*Denied {
	var rivals []Claim
	for _, r := range refused {
		p := h.parts[r.Address]
		if p == nil || p.group == nil || p.group.preempt || r.Owner == (NodeID{}) || h.IsVoter(self) {
			continue
		}
		isNewClaim := r.Epoch >= p.group.epoch
		wasQueued := slices.Contains(p.group.queuedAt, from)
		switch {
		case isNewClaim && (r.Owner == from || wasQueued):
			rivals = append(rivals, Claim{Address: r.Address, Held: true})
		case !isNewClaim && !wasQueued:
			p.group.queuedAt = append(p.group.queuedAt, from)
		}
	}
	return h.Yield(now, self, from, rivals)
}

// Withdraw abandons the queued claims of the groups that owner holds. Call it when that node has sent
// a request, and so is alive. If it resigns next, the backups elect its successor, and an open claim
// would bypass that election.
func (h *Holder) Withdraw(now vrrp.Instant, owner NodeID, holds func(ID) bool) (withdrawn []*Denied) {
	if h.steady != 0 {
		return nil
	}
	for _, e := range h.groups {
		if !e.held && e.queued > 0 && holds(e.id) {
			withdrawn = append(withdrawn, &Denied{ID: e.id, Owner: owner, Voters: len(h.voters), Retry: max(e.freeAt.Sub(now), headStart)})
		}
	}
	for _, d := range withdrawn {
		h.Release(now, d.ID)
	}
	return withdrawn
}
