package lease

import (
	"time"

	"github.com/keepmesh/keepmesh/vrrp"
)

// When a holder dies, the timers of several backups can expire before the voters' promises do.
// Whichever backup happened to claim first afterwards would win. So a voter can remember the best
// claim that it has refused since the holder's last renewal, and let that node go first.
//
// This only adds refusals, so it is not stored in a voter's Memory.

// headStart is how long after an expired promise an address is kept for the best waiting node. A
// failover takes that much longer if the waiting node has failed too.
const headStart = 100 * time.Millisecond

// waiter is the node with the best refused claim of an address.
type waiter struct {
	node       NodeID
	rank       uint8
	promiseEnd vrrp.Instant // of the promise that it waits for; a renewal makes the waiter void
}

// Queue records a claim that Answer has refused because the address is promised to another node. If
// that promise expires without a renewal, the highest rank in the queue gets a head start.
func (v *Voter) Queue(now vrrp.Instant, from NodeID, c *Claim) {
	owner, promiseEnd, taken := v.Owner(now, c.Address)
	if !taken || owner == from {
		return
	}
	if w := v.waiters[c.Address]; w.promiseEnd != promiseEnd || w.node == from || w.rank < c.Rank {
		v.waiters[c.Address] = waiter{node: from, rank: c.Rank, promiseEnd: promiseEnd}
	}
}

// goesFirst returns the node that precedes a claim of a free address, and until when. No node does if
// the last holder has released the address, because that holder may have chosen its successor.
func (v *Voter) goesFirst(now vrrp.Instant, from NodeID, c *Claim) (NodeID, vrrp.Instant, bool) {
	w, last := v.waiters[c.Address], v.last(c.Address)
	until := w.promiseEnd.Add(headStart)
	waiting := last != nil && v.end(c.Address, last) == w.promiseEnd && now < until
	return w.node, until, waiting && w.node != from && w.rank > c.Rank && !c.Held
}
