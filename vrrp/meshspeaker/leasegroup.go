package meshspeaker

import (
	"slices"
	"time"

	"github.com/keepmesh/keepmesh/vrrp"
	"github.com/keepmesh/keepmesh/vrrp/lease"
	"github.com/keepmesh/keepmesh/vrrp/timing"
	"github.com/keepmesh/keepmesh/vrrp/vacancy"
	"github.com/keepmesh/keepmesh/vrrp/veto"
)

// leaseGroup is the unit that has a lease: one instance under the quorum policy, or a sync group.
type leaseGroup struct {
	id        lease.ID
	instances []*instance // never empty
	addresses []lease.Address

	// until is when the lease expires; 0: the group has none, or one without an end.
	until vrrp.Instant
	// won is set from when a lease is granted until the Router has received the Permit.
	won bool
	// unleased is set if a reload moved an instance under the quorum policy while it held its
	// addresses, until a lease is granted.
	unleased bool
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
	vacancy   vacancy.Lease

	demotes     bool         // it has scripts for BACKUP or FAULT; see demotion.go
	notifiesEnd bool         // it has scripts for STOP or DELETED
	handovers   []*handover  // those that keep the lease of one of its addresses
	yieldsUntil vrrp.Instant // it does not claim before this, so that a successor goes first

	speed    timing.Speed  // the slowest speed that any node has for the group
	slowedBy string        // the name of that node; empty: this one
	short    time.Duration // the short lease duration to ask for; 0: only the long one
	brake    timing.Brake  // why short is 0

	onlyMembers bool // no router outside the mesh has advertised an instance
}

// assignLeases works out which instances of a new configuration need a lease.
func (s *Speaker) assignLeases(now vrrp.Instant) {
	groups := map[vrrp.GroupID]bool{} // a sync group needs a lease if any of its instances does
	for _, in := range s.instances {
		if in == nil {
			continue
		}
		in.leased = len(in.settings.Leased) > 0
		if in.leased {
			v, _ := s.Instance(in.ID)
			groups[v.Group] = v.Group != vrrp.NoGroup
		}
	}
	for _, in := range s.instances {
		if in != nil && !in.leased && len(groups) > 0 {
			v, _ := s.Instance(in.ID)
			in.leased = groups[v.Group]
		}
	}
	if s.leases != nil {
		s.leases.assignGroups(now)
	}
}

// assignGroups rebuilds the lease groups for a new configuration. An address keeps its lease even
// if it moves to another group. A master that now needs a lease, or has more addresses, claims
// them.
func (l *leases) assignGroups(now vrrp.Instant) {
	next := make([]*leaseGroup, len(l.speaker.instances))
	groupOf := map[*instance]*leaseGroup{}
	groups := map[vrrp.GroupID]*leaseGroup{}
	belongs := map[lease.Address]lease.ID{}
	shortest := time.Duration(0)
	for _, in := range l.speaker.instances {
		if in == nil || !in.leased {
			continue
		}
		v, _ := l.speaker.Instance(in.ID)
		g := groups[v.Group]
		if g == nil || v.Group == vrrp.NoGroup {
			g = &leaseGroup{id: lease.ID(in.ID)}
			groups[v.Group], next[in.ID] = g, g
		}
		groupOf[in] = g
		g.instances = append(g.instances, in)
		g.unleased = g.unleased || in.Holds && in.leaseGroup == nil
		if old := in.leaseGroup; old != nil && in.Holds {
			g.until = vrrp.Earliest(g.until, old.until) // a reload must not revive an expired lease
		}
		in.leaseAddresses = nil
		for _, a := range in.settings.Leased {
			number := lease.Number(a, in.Config.Key.VRID, in.mark)
			in.leaseAddresses = append(in.leaseAddresses, number)
			g.addresses = append(g.addresses, number)
			belongs[number] = g.id
		}
		if shortest == 0 || in.Config.AdvertInterval < shortest {
			shortest = in.Config.AdvertInterval
		}
	}
	l.detachHandovers(now, next, belongs)
	l.holder.Regroup(belongs)
	for _, g := range l.groups {
		if g != nil && l.holder.Has(g.id) && (int(g.id) >= len(next) || next[g.id] == nil) {
			l.holder.Release(now, g.id)
		}
	}
	l.groups = next
	l.long = timing.LongDuration(shortest)
	l.durationsStale = true
	l.holder.SetDuration(l.long)
	l.holder.Measure(len(groupOf) > 0)
	l.heirs.waiting = nil
	l.watchVacancies(now)
	for _, p := range l.speaker.peers() {
		p.holder.Suspected = false // a holder may have fallen silent a moment ago
	}
	for _, in := range l.speaker.instances {
		if in == nil {
			continue
		}
		if in.leaseGroup != nil && groupOf[in] == nil && in.Holds {
			l.host.Leased(in.ID, 0, false) // it no longer needs a lease, and holds without limit
			l.speaker.Enqueue(&vrrp.Permit{Instance: in.ID})
		}
		in.leaseGroup = groupOf[in]
	}
	for _, g := range next {
		if g == nil {
			continue
		}
		scripts := g.scripts()
		g.demotes, g.notifiesEnd = scripts.Demote, scripts.End
		l.watchExpiry(g)
		if g.returning() {
			l.holder.Release(now, g.id) // it claims all its addresses again after the handover
		} else if g.holds() || l.holder.Has(g.id) {
			l.holder.Claim(now, g.id, g.addresses, l.epoch(g), g.instances[0].Priority, false)
		}
	}
	l.needsFlush = true
}

// holds reports whether any of the group's addresses are in the kernel.
func (g *leaseGroup) holds() bool {
	return slices.ContainsFunc(g.instances, func(in *instance) bool { return in.Holds })
}

// epoch returns a fencing token above those of all earlier holders of the group's addresses. It is
// at least the Unix time, in case every voter has forgotten them.
func (l *leases) epoch(g *leaseGroup) uint64 {
	epoch := uint64(max(l.loop.Wall().Unix(), 1))
	for _, a := range g.addresses {
		epoch = max(epoch, l.voter.Epoch(a)+1)
	}
	return epoch
}
