package fencing

import (
	"slices"
	"time"

	"github.com/keepmesh/keepmesh/internal/fencing/lease"
	"github.com/keepmesh/keepmesh/vrrp"
)

const (
	// pingInterval is the least time between two rounds of pings. It is below a second, so that a
	// caller with a ticker of one second gets a round each time.
	pingInterval = 900 * time.Millisecond
	// pingIntervalPerPeer limits each voter to five pings a second in a large cluster.
	pingIntervalPerPeer = 200 * time.Millisecond
)

// isInUse reports whether this node may claim a lease, or votes on those of others.
func (q *Quorum) isInUse(now vrrp.Instant) bool {
	return q.isEnabled() && (q.standalone || q.hasGroups() || q.voter.InUse(now))
}

// hasGroups reports whether any instance of this node needs a lease.
func (q *Quorum) hasGroups() bool {
	return slices.ContainsFunc(q.groups, func(g *leaseGroup) bool { return g != nil })
}

// PingVoters refreshes what VoterStates returns, at most about once a second.
func (q *Quorum) PingVoters() {
	now := q.loop.Now()
	interval := max(pingInterval, time.Duration(len(q.link.Routers()))*pingIntervalPerPeer)
	if q.isInUse(now) && now.Sub(q.lastPing) >= interval {
		q.ping(now)
	}
}

// rehearsalTime is how long Rehearsed has the result of Rehearse.
const rehearsalTime = 3 * time.Second

// Rehearse pings the voters, even if no lease is in use. From then on the peer link also listens on the LANs.
func (q *Quorum) Rehearse() {
	if now := q.loop.Now(); q.isEnabled() {
		q.lansStale = q.lansStale || q.rehearsalEnd == 0
		q.rehearsalEnd = now.Add(rehearsalTime)
		q.ping(now)
	}
}

// Rehearsed returns every voter shortly after Rehearse, and otherwise nothing.
func (q *Quorum) Rehearsed() []lease.Contact {
	if now := q.loop.Now(); q.isEnabled() && now < q.rehearsalEnd {
		return q.holder.Contacts(now)
	}
	return nil
}

func (q *Quorum) ping(now vrrp.Instant) {
	q.lastPing, q.needsFlush = now, true
	q.holder.Ping()
	q.router.Settle(now)
}

// VoterStates returns every voter, or nothing if no lease is in use.
func (q *Quorum) VoterStates() []lease.Contact {
	now := q.loop.Now()
	if !q.isInUse(now) {
		return nil
	}
	return q.holder.Contacts(now)
}

// AwaitsVoters reports whether stopping now would leave the cluster without a majority until other
// voters have finished starting. If so it pings them, so that a later call sees their progress.
func (q *Quorum) AwaitsVoters() bool {
	now := q.loop.Now()
	if !q.isInUse(now) || !q.holder.AwaitsVoters(now, q.self) {
		return false
	}
	q.ping(now)
	return true
}

// FarVoter is a voter whose round trip is so long that claims have to wait for it.
type FarVoter struct {
	Name string
	Trip time.Duration // round-trip time
}

// farVoter is the round-trip time from which a voter is reported as far.
const farVoter = 80 * time.Millisecond

// FarVoters returns the voters with a long round trip. Instances of this node may depend on them.
func (q *Quorum) FarVoters() (out []FarVoter) {
	if !q.isEnabled() || !q.link.IsOpen() {
		return nil
	}
	for _, p := range q.link.All() {
		if d := q.holder.RoundTrip(p.Node); d >= farVoter {
			out = append(out, FarVoter{Name: p.Name, Trip: d})
		}
	}
	return out
}
