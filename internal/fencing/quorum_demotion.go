package fencing

import (
	"github.com/keepmesh/keepmesh/internal/fencing/timing"
	"github.com/keepmesh/keepmesh/reasoncode"
	"github.com/keepmesh/keepmesh/vrrp"
)

// Notify scripts promote and demote databases, so the lease has to cover them too: the old
// holder's scripts must be started with BACKUP or FAULT before another node can get the lease.
//
//	lease expires ──▶ demote at once; the voters' promises last a fifth longer
//	resignation   ──▶ release the addresses ──▶ scripts start ──▶ return the lease
//
// This file has the first case, and quorum_handover.go the second.

// scripts combines those of all instances.
func (g *leaseGroup) scripts() (all timing.Scripts) {
	for _, in := range g.instances {
		all.Promote = all.Promote || in.settings.Scripts.Promote
		all.Demote = all.Demote || in.settings.Scripts.Demote
		all.End = all.End || in.settings.Scripts.End
	}
	return all
}

// watchExpiry makes sure that expire runs when the group's lease ends.
func (q *Quorum) watchExpiry(g *leaseGroup) {
	if g.demotes {
		q.demoteAt = vrrp.Earliest(q.demoteAt, g.until)
	}
}

// expire demotes the groups whose leases have ended. Groups without such scripts stay MASTER, and
// silent, in case the lease is renewed.
func (q *Quorum) expire(now vrrp.Instant) {
	if at := q.demoteAt; at == 0 || at > now {
		return
	}
	q.demoteAt = 0
	for _, g := range q.groups {
		switch {
		case g == nil || !g.demotes || g.until == 0:
		case g.until > now:
			q.watchExpiry(g)
		case g.holds():
			q.demote(g)
		}
	}
}

func (q *Quorum) demote(g *leaseGroup) {
	g.lapsed = true
	q.router.Enqueue(&vrrp.Revoke{Instance: g.instances[0].ID, Code: reasoncode.LeaseExpired, Reason: "its lease has expired, and its scripts must run before another node takes over"})
}
