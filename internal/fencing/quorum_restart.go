package fencing

import (
	"slices"

	"github.com/keepmesh/keepmesh/internal/fencing/lease"
	"github.com/keepmesh/keepmesh/vrrp"
)

// ProlongAll is Prolong for all instances.
func (q *Quorum) ProlongAll() {
	if q.isEnabled() && !q.holder.Idle() {
		q.holder.Prolong()
		q.needsFlush = true
		q.router.Settle(q.loop.Now())
	}
}

// HasLongLeases reports whether every lease that is held lasts for more than half of the longest
// possible duration.
func (q *Quorum) HasLongLeases() bool {
	enough := q.loop.Now().Add(lease.MaxDuration / 2)
	if !q.isEnabled() {
		return true
	}
	holdsShort := func(g *leaseGroup) bool { return g != nil && g.holds() && g.until != 0 && g.until < enough }
	keepsShort := func(h *handover) bool {
		w, whole := q.holder.FullyHeld(q.loop.Now(), h.id)
		return whole && w.Until < enough
	}
	return !slices.ContainsFunc(q.groups, holdsShort) && !slices.ContainsFunc(q.handovers.pending, keepsShort)
}

// save adds the leases and handovers to the state for a successor.
func (q *Quorum) save(saved *Saved) {
	if !q.isEnabled() {
		return
	}
	saved.Leases, saved.LeaseEnds = new(q.holder.Save()), map[string]vrrp.Instant{}
	saved.Handovers = q.handovers.save()
	if q.voter.Set() == 0 {
		saved.Leases.Set = 0 // the set may be old, and the successor would start to vote with it
	}
	for _, in := range q.instances.all {
		if in != nil && in.Holds && in.leaseGroup != nil {
			saved.LeaseEnds[in.Config.Name] = in.leaseGroup.until
		}
	}
}

// inherit continues the leases of the groups that hold their addresses, and those of handovers.
func (q *Quorum) inherit(now vrrp.Instant, saved *Saved) {
	if !q.isEnabled() || saved.Leases == nil {
		return
	}
	held := slices.DeleteFunc(slices.Clone(q.groups), func(g *leaseGroup) bool { return g == nil || !g.holds() })
	groupOf := map[lease.Address]lease.ID{}
	for _, g := range held {
		for _, a := range g.addresses {
			groupOf[a] = g.id
		}
	}
	q.inheritHandovers(now, saved.Handovers, groupOf)
	q.holder.Inherit(now, saved.Leases, groupOf)
	for _, g := range held {
		for _, in := range g.instances {
			g.until = vrrp.Earliest(g.until, saved.LeaseEnds[in.Config.Name])
		}
		for _, in := range g.instances {
			q.host.Leased(in.ID, g.until, false)
		}
		q.watchExpiry(g)
		g.unleased = !q.holder.Has(g.id)
		q.holder.Claim(now, g.id, g.addresses, q.epoch(g), g.instances[0].Priority, false)
	}
	q.needsFlush = true
}

// ReleaseForCrashed returns the leases of a dead predecessor to this node's own voter, which was not
// running when CrashResignations went to the others. Its addresses must have been removed. boot is
// that of its LeaseHolder.
func (q *Quorum) ReleaseForCrashed(boot uint64) {
	if q.isEnabled() && boot != q.holder.Boot() {
		q.crashedBoot = boot
		q.releaseForCrashed()
	}
}

// releaseForCrashed does that as soon as this node's ID is known.
func (q *Quorum) releaseForCrashed() {
	if q.crashedBoot != 0 && q.self != (lease.NodeID{}) {
		q.voter.ReleaseAll(q.self, q.crashedBoot)
		q.crashedBoot = 0
	}
}

// LeaseHolder returns this process's identity, which CrashResignations needs if it dies.
func (q *Quorum) LeaseHolder() LeaseHolder {
	if !q.isEnabled() {
		return LeaseHolder{}
	}
	return LeaseHolder{Boot: q.holder.Boot(), Set: q.holder.Set()}
}
