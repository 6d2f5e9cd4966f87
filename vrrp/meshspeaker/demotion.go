package meshspeaker

import (
	"slices"
	"time"

	"github.com/keepmesh/keepmesh/reasoncode"
	"github.com/keepmesh/keepmesh/vrrp"
	"github.com/keepmesh/keepmesh/vrrp/timing"
)

// Notify scripts promote and demote databases, so the lease has to cover them too: the old
// holder's scripts must be started with BACKUP or FAULT before another node can get the lease.
//
//	lease expires ──▶ demote at once; the voters' promises last a fifth longer
//	resignation   ──▶ release the addresses ──▶ scripts start ──▶ return the lease

const (
	// demotionTimeout is how long a lease is kept for scripts that have not started. They start one
	// after another and without real-time priority, so on a busy host those of a few instances need
	// tens of milliseconds.
	demotionTimeout = 100 * time.Millisecond
	// demotionPoll is how often the host is asked whether they have.
	demotionPoll = 200 * time.Microsecond
)

// demotions tracks the lease groups that have scripts for BACKUP or FAULT.
type demotions struct {
	expiry    vrrp.Instant  // no held lease ends earlier; 0 if none is held
	returning []*leaseGroup // released, and waiting for their scripts to start
	pollAt    vrrp.Instant  // when returning is checked next; 0 if it is empty
}

func (d *demotions) deadline() vrrp.Instant { return vrrp.Earliest(d.expiry, d.pollAt) }

// scripts combines those of all instances.
func (g *leaseGroup) scripts() (all timing.Scripts) {
	for _, in := range g.instances {
		all.Promote = all.Promote || in.settings.Scripts.Promote
		all.Demote = all.Demote || in.settings.Scripts.Demote
	}
	return all
}

// returning reports whether the group has released its addresses but still has its lease.
func (g *leaseGroup) returning() bool { return g != nil && g.returnBy != 0 }

// watchExpiry makes sure that expire runs when the group's lease ends.
func (l *leases) watchExpiry(g *leaseGroup) {
	if g.demotes {
		l.demotions.expiry = vrrp.Earliest(l.demotions.expiry, g.until)
	}
}

// expire demotes the groups whose leases have ended. Groups without such scripts stay MASTER, and
// silent, in case the lease is renewed.
func (l *leases) expire(now vrrp.Instant) {
	if at := l.demotions.expiry; at == 0 || at > now {
		return
	}
	l.demotions.expiry = 0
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

// deferReturn keeps the lease of a released group until its scripts have started.
func (l *leases) deferReturn(now vrrp.Instant, g *leaseGroup) {
	if g.returning() {
		return
	}
	d := &l.demotions
	g.returnBy = now.Add(demotionTimeout)
	d.returning = append(d.returning, g)
	d.pollAt = vrrp.Earliest(d.pollAt, now.Add(demotionPoll))
}

// returnLeases returns the leases of groups whose scripts have started or are overdue.
func (l *leases) returnLeases(now vrrp.Instant) {
	d := &l.demotions
	if d.pollAt == 0 || d.pollAt > now {
		return
	}
	var ready []*leaseGroup
	d.returning = slices.DeleteFunc(d.returning, func(g *leaseGroup) bool {
		// An instance is Active until the host has been told of its transition.
		pending := slices.ContainsFunc(g.instances, func(in *instance) bool { return in.State == vrrp.Active || !l.host.ScriptsStarted(in.ID) })
		if pending && now < g.returnBy {
			return false
		}
		ready = append(ready, g)
		return true
	})
	d.pollAt = 0
	if len(d.returning) > 0 {
		d.pollAt = now.Add(demotionPoll)
	}
	for _, g := range ready {
		g.returnBy = 0
		l.holder.Release(now, g.id)
		l.needsFlush = true
	}
	l.flush(now) // the voters have to know before a successor asks them
	for _, g := range ready {
		for _, in := range g.released {
			l.speaker.sendReleased(in)
		}
		g.released = nil
	}
}

// awaitReturns blocks until all leases have been returned, for demotionTimeout at most. It is for
// a reload and the stop, after which the groups no longer exist.
func (l *leases) awaitReturns() {
	for l != nil && l.demotions.pollAt != 0 {
		l.loop.Rest(l.loop.Now(), l.demotions.pollAt)
		l.returnLeases(l.loop.Now())
	}
}

// awaitRemovedScripts blocks until the scripts of the masters that the running reload has removed
// have started, for demotionTimeout at most. No lease is returned meanwhile.
func (s *Speaker) awaitRemovedScripts() {
	end := s.loop.Now().Add(demotionTimeout)
	for _, id := range s.plan.Removed {
		g := s.lookup(id).leaseGroup
		if g == nil || !g.demotes || g.passedOn || !g.returning() && !g.holds() {
			continue
		}
		for now := s.loop.Now(); now < end && !s.host.ScriptsStarted(id); now = s.loop.Now() {
			s.loop.Rest(now, now.Add(demotionPoll))
		}
	}
}

// announceRelease tells the members that an instance has released its addresses, as soon as its
// lease has been returned.
func (s *Speaker) announceRelease(in *instance) {
	if g := in.leaseGroup; g.returning() {
		g.released = append(g.released, in)
		return
	}
	s.sendReleased(in)
}
