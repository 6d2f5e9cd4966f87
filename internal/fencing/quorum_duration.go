package fencing

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/keepmesh/keepmesh/internal/fencing/lease"
	"github.com/keepmesh/keepmesh/internal/fencing/timing"
	"github.com/keepmesh/keepmesh/vrrp"
)

// reviewDurations makes the next flush choose the short lease durations again.
func (q *Quorum) reviewDurations() {
	q.durationsStale = true
	q.needsFlush = true
}

// noteSender is called when another router begins to advertise an instance. One outside the mesh rules
// out short leases.
func (q *Quorum) noteSender(in *instance) {
	q.durationsStale = q.durationsStale || in.leaseGroup != nil
}

func (q *Quorum) speed(in *instance) (own timing.Speed, slowedBy string) {
	if g := in.leaseGroup; g != nil {
		return g.ownSpeed(), g.slowedBy
	}
	return "", ""
}

func (q *Quorum) isTimed(in *instance) bool {
	return in.leaseGroup != nil && in.leaseGroup.speed.IsTimed()
}

// ownSpeed is the speed that this node needs, and gossips to the others.
func (g *leaseGroup) ownSpeed() timing.Speed { return configuredSpeed(g.instances).With(g.scripts()) }

// chooseDurations decides which lease duration each group asks for.
func (q *Quorum) chooseDurations(now vrrp.Instant) {
	node := timing.Node{Ability: q.ability, Long: q.long, Auto: q.autoDuration, HoldOnMeshLoss: q.holdOnMeshLoss}
	hasOutsider := func(in *instance) bool { return in.Senders.HasOutsider(now, q.link.IsMemberSource) }
	durations := make(map[lease.ID]time.Duration, len(q.groups))
	for _, g := range q.groups {
		if g == nil {
			continue
		}
		g.speed, g.slowedBy = g.ownSpeed(), ""
		other := q.slowestPeer(g.instances)
		if other.Speed != "" && other.Speed.Slower(g.speed) {
			g.speed, g.slowedBy = other.Speed, other.Node
		}
		g.onlyMembers = q.link.IsOpen() && !slices.ContainsFunc(g.instances, hasOutsider)
		g.short, g.brake = timing.ShortDuration(node, timing.Group{
			Speed:           g.speed,
			SlowedByScripts: g.ownSpeed() != configuredSpeed(g.instances),
			HasOutsider:     q.link.IsOpen() && !g.onlyMembers,
			Longest:         max(g.ownSpeed().Lease(), other.Speed.Lease()),
		})
		durations[g.id] = cmp.Or(g.short, g.long)
	}
	for _, h := range q.handovers.pending {
		if h.isDetached() {
			durations[h.id] = h.short
		}
	}
	q.holder.SetGroupDurations(q.self, durations)
}

// HasOnlyMembers reports whether the instance needs a lease, and no router is known that would take
// over without one.
func (q *Quorum) HasOnlyMembers(id vrrp.InstanceID) bool {
	in := q.instances.lookup(id)
	return in != nil && in.leaseGroup != nil && in.leaseGroup.onlyMembers
}

// expiresFirst reports whether a group has the shortest of the lease durations of its holder, which
// is this node if holder is nil.
func (q *Quorum) expiresFirst(g *leaseGroup, holder *peer) bool {
	if holder == nil {
		duration, _ := q.holder.Duration(g.id)
		return duration <= q.holder.Shortest()
	}
	return !holder.State.holder.TwoDurations || (len(g.addresses) > 0 && q.voter.Urgent(g.addresses[0]))
}

// LeaseDuration returns how long an instance may hold its addresses without hearing from the
// voters, or 0 if it needs no lease. brake is the reason why that is not the shortest possible
// time.
func (q *Quorum) LeaseDuration(id vrrp.InstanceID) (duration time.Duration, brake timing.Brake) {
	in := q.instances.lookup(id)
	if !q.isEnabled() || in == nil || in.leaseGroup == nil {
		return 0, ""
	}
	g := in.leaseGroup
	duration, reason := q.holder.Duration(g.id)
	switch {
	case reason == lease.NotRequested:
		return duration, g.brake
	case reason == lease.Short && !g.speed.IsTimed() && g.short > timing.QuickDuration:
		return duration, timing.BrakeRecord
	case reason == lease.Short && duration > g.short && g.speed.IsTimed() && q.holder.SharesDuration(g.id):
		return duration, timing.BrakeShared
	case reason == lease.Short && duration >= g.short+min(farVoter, g.short/4):
		return duration, timing.BrakeFar
	case reason == lease.Short && q.link.IsBlockedOnLAN(q.loop.Now()):
		return duration, timing.Brake(fmt.Sprintf("A dead switch port is noticed only after three adverts, because UDP %d is blocked on its LAN", q.link.Binds[0].Port()))
	}
	return duration, [...]timing.Brake{
		lease.Shared:   timing.BrakeShared,
		lease.OldVoter: timing.BrakeEarlier,
		lease.TooFew:   timing.BrakeVoters,
		lease.TooFar:   timing.BrakeFar,
	}[reason]
}

// WaitsForVRRPTimer reports whether the leases of an instance last so long that its heirs may not
// claim it before their VRRP timers expire.
func (q *Quorum) WaitsForVRRPTimer(id vrrp.InstanceID) bool {
	duration, _ := q.LeaseDuration(id)
	return duration > 0 && lease.Promise(duration)+lease.RetryInterval >= q.long
}
