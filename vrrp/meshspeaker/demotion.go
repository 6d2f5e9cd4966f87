package meshspeaker

import (
	"github.com/keepmesh/keepmesh/reasoncode"
	"github.com/keepmesh/keepmesh/vrrp"
	"github.com/keepmesh/keepmesh/vrrp/timing"
)

// Notify scripts promote and demote databases, so the lease has to cover them too: the old
// holder's scripts must be started with BACKUP or FAULT before another node can get the lease.
//
//	lease expires ──▶ demote at once; the voters' promises last a fifth longer
//	resignation   ──▶ release the addresses ──▶ scripts start ──▶ return the lease
//
// This file has the first case, and handover.go the second.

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
func (l *leases) watchExpiry(g *leaseGroup) {
	if g.demotes {
		l.demoteAt = vrrp.Earliest(l.demoteAt, g.until)
	}
}

// expire demotes the groups whose leases have ended. Groups without such scripts stay MASTER, and
// silent, in case the lease is renewed.
func (l *leases) expire(now vrrp.Instant) {
	if at := l.demoteAt; at == 0 || at > now {
		return
	}
	l.demoteAt = 0
	for _, g := range l.groups {
		switch {
		case g == nil || !g.demotes || g.until == 0:
		case g.until > now:
			l.watchExpiry(g)
		case g.holds():
			l.demote(g)
		}
	}
}

func (l *leases) demote(g *leaseGroup) {
	g.lapsed = true
	l.speaker.Enqueue(&vrrp.Revoke{Instance: g.instances[0].ID, Code: reasoncode.LeaseExpired, Reason: "its lease has expired, and its scripts must run before another node takes over"})
}
