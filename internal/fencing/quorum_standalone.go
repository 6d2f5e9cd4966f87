package fencing

import (
	"time"

	"github.com/keepmesh/keepmesh/internal/fencing/lease"
	"github.com/keepmesh/keepmesh/vrrp"
)

// A node in standalone mode holds its addresses without leases, so those look free to a node that returns.
// Until the mode ends, the holder greets such a node with adverts, and votes as if it had the leases.

// standaloneRetry is how long a refused node is told to wait.
const standaloneRetry = time.Second

// vote passes a peer's request to the voter. In standalone mode, it refuses the claims for the addresses
// that this node holds.
func (q *Quorum) vote(now vrrp.Instant, from lease.NodeID, r *lease.Request) (lease.Answer, bool) {
	if !q.standalone || len(r.Claims) == 0 {
		return q.voter.Answer(now, from, r)
	}
	held := q.heldAddresses()
	rest := *r
	rest.Claims = nil
	var refused []lease.Refusal
	for _, c := range r.Claims {
		if held[c.Address] {
			refused = append(refused, lease.Refusal{Address: c.Address, Epoch: q.voter.Epoch(c.Address), Owner: q.self, Left: standaloneRetry})
		} else {
			rest.Claims = append(rest.Claims, c)
		}
	}
	answer, ok := q.voter.Answer(now, from, &rest)
	answer.Refused = append(answer.Refused, refused...)
	return answer, ok
}

// longToRequest returns the long lease duration for this node's requests. In standalone mode, requests
// only release earlier leases. A shorter duration than the other nodes use would make them expect renewals,
// and then replace this node as a silent holder.
func (q *Quorum) longToRequest() time.Duration {
	if q.standalone && !q.hasGroups() {
		return lease.MaxDuration
	}
	return q.long
}

// heldAddresses returns the addresses that this node has in the kernel, with or without a lease.
func (q *Quorum) heldAddresses() map[lease.Address]bool {
	held := map[lease.Address]bool{}
	for _, in := range q.instances.all {
		if in == nil || !in.Holds {
			continue
		}
		for _, a := range in.settings.VIPs {
			held[lease.Number(a, in.Config.Key.VRID, in.mark)] = true
		}
	}
	return held
}

// greetStandalone sends an extra advert for each instance that this node holds.
func (q *Quorum) greetStandalone() {
	for _, in := range q.instances.all {
		if in != nil && in.Holds {
			q.router.Enqueue(&vrrp.ExtraAdvert{Instance: in.ID})
		}
	}
}
