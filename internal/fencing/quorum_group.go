package fencing

import (
	"cmp"
	"slices"
	"time"

	"github.com/keepmesh/keepmesh/internal/fencing/lease"
	"github.com/keepmesh/keepmesh/internal/fencing/noholder"
	"github.com/keepmesh/keepmesh/internal/fencing/timing"
	"github.com/keepmesh/keepmesh/internal/fencing/veto"
	"github.com/keepmesh/keepmesh/vrrp"
)

// leaseGroup is the unit that has a lease: one instance under the quorum policy, or a sync group.
type leaseGroup struct {
	id        lease.ID
	instances []*instance // never empty
	addresses []lease.Address

	// until is when the lease expires; 0: the group has none, or one without an end.
	until vrrp.Instant
	// stay is when the Router steps down without another Permit; 0: unknown or never. A renewal can move
	// until a little beyond it.
	stay vrrp.Instant
	// won is set from when a lease is granted until the Router has received the Permit.
	won bool
	// unleased is set if a reload moved an instance under the quorum policy while it held its
	// addresses, until a lease is granted.
	unleased bool
	// graceEnd is until when such a group waits for voters that do not reply; 0: it does not.
	graceEnd vrrp.Instant
	// passedOn is set while a reload gives addresses of the group to another one, with their lease.
	passedOn bool
	// takeover is set while the open claim is the veto's or an heir's initiative, not the Router's.
	takeover *veto.Takeover
	// verdict and text say why the last claim was denied, for status. They are empty otherwise.
	verdict, text string

	// predecessor is the last silent holder of which the group was an heir. claimAt is the heir's next
	// attempt, and matters only while the group is in heirs.waiting.
	predecessor *peer
	claimAt     vrrp.Instant

	// heldUntil is when this node last stopped holding. resigned is set if its lease was still valid then.
	heldUntil vrrp.Instant
	resigned  bool
	lapsed    bool // it is being demoted because its lease had expired
	vacancy   noholder.Lease

	demotes     bool         // it has scripts for BACKUP or FAULT; see quorum_demotion.go
	notifiesEnd bool         // it has scripts for STOP or DELETED
	handovers   []*handover  // those that keep the lease of one of its addresses
	yieldsUntil vrrp.Instant // it does not claim before this, so that a successor goes first

	speed    timing.Speed  // the slowest speed that any node has for the group
	slowedBy string        // the name of that node; empty: this one
	short    time.Duration // the short lease duration to ask for; 0: only the long one
	brake    timing.Brake  // why short is 0
	long     time.Duration // the duration that matches the VRRP timers of its fastest instance

	onlyMembers bool // no router outside the mesh has advertised an instance
}

// assignGroups rebuilds the lease groups for a new configuration. An address keeps its lease even
// if it moves to another group. A master that now needs a lease, or has more addresses, claims
// them.
func (q *Quorum) assignGroups(now vrrp.Instant) {
	if !q.isEnabled() {
		return
	}
	next := make([]*leaseGroup, len(q.instances.all))
	groupOf := map[*instance]*leaseGroup{}
	belongs := map[lease.Address]lease.ID{}
	shortest := time.Duration(0)
	for _, in := range q.instances.all {
		if in == nil || !q.governs(in) {
			continue
		}
		first := in.unit[0]
		if in == first {
			next[in.ID] = &leaseGroup{id: lease.ID(in.ID), instances: in.unit}
		}
		g := next[first.ID]
		groupOf[in] = g
		if in.Holds {
			q.continueHolding(now, g, in.leaseGroup)
		}
		in.leaseAddresses = nil
		for _, a := range in.settings.Leased {
			number := lease.Number(a, in.Config.Key.VRID, in.mark)
			in.leaseAddresses = append(in.leaseAddresses, number)
			g.addresses = append(g.addresses, number)
			belongs[number] = g.id
		}
		long := timing.LongDuration(in.Config.AdvertInterval)
		g.long = min(cmp.Or(g.long, long), long)
		shortest = min(cmp.Or(shortest, long), long)
	}
	q.detachHandovers(now, next, belongs)
	q.holder.Regroup(belongs)
	q.dropLeases(now, next)
	q.groups = next
	q.lansStale = true
	q.long = cmp.Or(shortest, timing.MinLongDuration)
	q.durationsStale = true
	q.holder.SetDuration(q.longToRequest())
	q.holder.Measure(len(groupOf) > 0)
	q.heirs.waiting = nil
	q.watchVacancies(now)
	for _, p := range q.link.Routers() {
		p.State.holder.Suspected = false // a holder may have fallen silent a moment ago
	}
	for _, in := range q.instances.all {
		if in == nil {
			continue
		}
		if in.leaseGroup != nil && groupOf[in] == nil && in.Holds {
			q.host.Leased(in.ID, 0, false) // it no longer needs a lease, and holds without limit
			q.router.Enqueue(&vrrp.Permit{Instance: in.ID})
		}
		in.leaseGroup = groupOf[in]
	}
	for _, g := range next {
		if g == nil {
			continue
		}
		scripts := g.scripts()
		g.demotes, g.notifiesEnd = scripts.Demote, scripts.End
		q.watchExpiry(g)
		if g.returning() {
			q.holder.Release(now, g.id) // it claims all its addresses again after the handover
		} else if g.holds() || q.holder.Has(g.id) {
			q.holder.Claim(now, g.id, g.addresses, q.epoch(g), g.instances[0].Priority, false)
			q.holder.KeepOpen(g.id, g.graceEnd)
		}
	}
	q.needsFlush = true
}

// dropLeases gives up the leases of the groups that a new configuration does not have. If their addresses stay
// here, backups that are still under the quorum policy must not see a release or a silent holder.
func (q *Quorum) dropLeases(now vrrp.Instant, next []*leaseGroup) {
	holdsOn := func(in *instance) bool { return in.Holds && q.instances.lookup(in.ID) == in && !q.governs(in) }
	hasAbandoned := false
	for _, g := range q.groups {
		switch {
		case g == nil || !q.holder.Has(g.id) || (int(g.id) < len(next) && next[g.id] != nil):
		case !q.standalone && slices.ContainsFunc(g.instances, holdsOn):
			q.holder.Abandon(now, g.id)
			hasAbandoned = true
		default:
			q.holder.Release(now, g.id)
		}
	}
	if hasAbandoned && q.holder.Idle() {
		q.announceEndOfRenewals()
	}
}

// firstClaimGrace is how long a holder that comes under the quorum policy waits for its first lease. Its
// voters run the same reload, and do not reply meanwhile.
const firstClaimGrace = lease.MaxDuration

// continueHolding passes the state of a holding instance's previous group to g. previous is nil if the
// instance needed no lease.
func (q *Quorum) continueHolding(now vrrp.Instant, g, previous *leaseGroup) {
	if previous != nil {
		g.until = vrrp.Earliest(g.until, previous.until) // a reload must not revive an expired lease
		g.unleased = g.unleased || previous.unleased
		g.graceEnd = vrrp.Earliest(g.graceEnd, previous.graceEnd)
		return
	}
	g.unleased = true
	if !q.standalone { // that mode may be ending because another node holds
		g.graceEnd = vrrp.Earliest(g.graceEnd, now.Add(firstClaimGrace))
	}
}

// leavesByChoice reports whether a group that releases its addresses now could have kept them.
func (g *leaseGroup) leavesByChoice(now vrrp.Instant) bool {
	return g.until != 0 && vrrp.Earliest(g.until, g.stay) > now && !g.lapsed
}

// holds reports whether any of the group's addresses are in the kernel.
func (g *leaseGroup) holds() bool {
	return slices.ContainsFunc(g.instances, func(in *instance) bool { return in.Holds })
}

// epoch returns a fencing token above those of all earlier holders of the group's addresses. It is
// at least the Unix time, in case every voter has forgotten them.
func (q *Quorum) epoch(g *leaseGroup) uint64 {
	epoch := uint64(max(q.loop.Wall().Unix(), 1))
	for _, a := range g.addresses {
		epoch = max(epoch, q.voter.Epoch(a)+1)
	}
	return epoch
}

// passLease lets an instance continue under the lease of another, until assignGroups regroups the
// addresses.
func (q *Quorum) passLease(from, to *instance) {
	g := from.leaseGroup
	if g == nil {
		return
	}
	g.passedOn = true
	if to.leaseGroup != nil {
		to.leaseGroup.until = vrrp.Earliest(to.leaseGroup.until, g.until)
	} else if !to.Holds {
		to.leaseGroup, to.policy = g, from.policy
	}
}
