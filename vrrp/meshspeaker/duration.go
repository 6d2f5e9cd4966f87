package meshspeaker

import (
	"fmt"
	"slices"
	"time"

	"github.com/keepmesh/keepmesh/vrrp"
	"github.com/keepmesh/keepmesh/vrrp/lease"
	"github.com/keepmesh/keepmesh/vrrp/timing"
)

// SetAbility records what the process can currently guarantee. It is cheap if nothing has changed.
func (s *Speaker) SetAbility(a timing.Ability) {
	l := s.leases
	if l == nil || l.ability == a {
		return
	}
	lostGate := l.ability.Gated && !a.Gated
	l.ability = a
	l.durationsStale = true
	l.needsFlush = true
	if lostGate {
		now := s.loop.Now()
		l.endWithLeases(now)
		s.Settle(now)
	}
}

// SetPeerSpeeds sets the speeds that Speed returns on the other nodes. Where nodes differ, the slowest
// one wins.
func (s *Speaker) SetPeerSpeeds(list []timing.PeerSpeed) {
	s.peerSpeeds = timing.Slowest(list)
	s.configurePairs(s.loop.Now())
	if l := s.leases; l != nil {
		l.durationsStale = true
		l.needsFlush = true
		s.Settle(s.loop.Now())
	}
}

// Speed returns the speed that this node's configuration gives an instance and its sync group, or ""
// if it has neither a lease nor a timed speed. slowedBy names a node that has a slower one, if any.
func (s *Speaker) Speed(id vrrp.InstanceID) (own timing.Speed, slowedBy string) {
	if g := s.lookup(id).leaseGroup; g != nil {
		return g.ownSpeed(), g.slowedBy
	}
	p := &s.lookup(id).pairing
	return p.speed, p.slowedBy
}

// configuredSpeed combines the failover_speed of all instances.
func configuredSpeed(unit []*instance) timing.Speed {
	speed := timing.SpeedAuto
	for _, in := range unit {
		speed = speed.Combine(in.settings.Speed)
	}
	return speed
}

// ownSpeed is the speed that this node needs, and gossips to the others.
func (g *leaseGroup) ownSpeed() timing.Speed { return configuredSpeed(g.instances).With(g.scripts()) }

// slowestPeer returns the slowest speed that another node has for any of the instances. It is zero
// if none is known.
func (s *Speaker) slowestPeer(unit []*instance) (slowest timing.PeerSpeed) {
	for _, in := range unit {
		for _, a := range in.settings.VIPs {
			other, ok := s.peerSpeeds[timing.Router{VRID: in.Config.Key.VRID, Address: a}]
			if ok && (slowest.Speed == "" || other.Speed.Slower(slowest.Speed)) {
				slowest = other
			}
		}
	}
	return slowest
}

// chooseDurations decides which short lease duration each group asks for, if any.
func (l *leases) chooseDurations(now vrrp.Instant) {
	s := l.speaker
	node := timing.Node{Ability: l.ability, Long: l.long, Auto: l.autoDuration, HoldOnMeshLoss: l.holdOnMeshLoss}
	hasOutsider := func(in *instance) bool { return in.Senders.HasOutsider(now, s.isMemberSource) }
	durations := make(map[lease.ID]time.Duration, len(l.groups))
	for _, g := range l.groups {
		if g == nil {
			continue
		}
		g.speed, g.slowedBy = g.ownSpeed(), ""
		other := s.slowestPeer(g.instances)
		if other.Speed != "" && other.Speed.Slower(g.speed) {
			g.speed, g.slowedBy = other.Speed, other.Node
		}
		g.onlyMembers = s.peerLink != nil && !slices.ContainsFunc(g.instances, hasOutsider)
		g.short, g.brake = timing.ShortDuration(node, timing.Group{
			Speed:           g.speed,
			SlowedByScripts: g.ownSpeed() != configuredSpeed(g.instances),
			HasOutsider:     s.peerLink != nil && !g.onlyMembers,
			Longest:         max(g.ownSpeed().Lease(), other.Speed.Lease()),
		})
		durations[g.id] = g.short
	}
	for _, h := range l.handovers.pending {
		if h.isDetached() {
			durations[h.id] = h.short
		}
	}
	l.holder.SetShortDurations(l.self, durations)
}

// HasOnlyMembers reports whether the instance needs a lease, and no router is known that would take
// over without one.
func (s *Speaker) HasOnlyMembers(id vrrp.InstanceID) bool {
	in := s.lookup(id)
	return in != nil && in.leaseGroup != nil && in.leaseGroup.onlyMembers
}

// expiresFirst reports whether a group has the shortest of the lease durations of its holder, which
// is this node if holder is nil.
func (l *leases) expiresFirst(g *leaseGroup, holder *peer) bool {
	if holder == nil {
		duration, _ := l.holder.Duration(g.id)
		return duration <= l.holder.Shortest()
	}
	return !holder.holder.TwoDurations || len(g.addresses) > 0 && l.voter.Urgent(g.addresses[0])
}

// LeaseDuration returns how long an instance may hold its addresses without hearing from the
// voters, or 0 if it needs no lease. brake is the reason why that is not the shortest possible
// time.
func (s *Speaker) LeaseDuration(id vrrp.InstanceID) (duration time.Duration, brake timing.Brake) {
	in, l := s.lookup(id), s.leases
	if l == nil || in == nil || in.leaseGroup == nil {
		return 0, ""
	}
	g := in.leaseGroup
	duration, reason := l.holder.Duration(g.id)
	switch {
	case reason == lease.NotRequested:
		return duration, g.brake
	case reason == lease.Short && !g.speed.IsTimed() && g.short > timing.QuickDuration:
		return duration, timing.BrakeRecord
	case reason == lease.Short && duration > g.short && g.speed.IsTimed() && l.holder.SharesDuration(g.id):
		return duration, timing.BrakeShared
	case reason == lease.Short && duration >= g.short+min(farVoter, g.short/4):
		return duration, timing.BrakeFar
	case reason == lease.Short && s.peerLink != nil && s.peerLink.lanSilence.blocked(s.loop.Now()):
		return duration, timing.Brake(fmt.Sprintf("A dead switch port is noticed only after three adverts, because UDP %d is blocked on its LAN", s.peerLink.Binds[0].Port()))
	}
	return duration, [...]timing.Brake{
		lease.Shared:   timing.BrakeShared,
		lease.OldVoter: timing.BrakeEarlier,
		lease.TooFew:   timing.BrakeVoters,
		lease.TooFar:   timing.BrakeFar,
	}[reason]
}

// WaitsForVRRPTimer reports whether the leases of an instance last so long that its heirs may not
// claim it before their VRRP timers expire. Those of releases before capability 6 give up after the
// long duration.
func (s *Speaker) WaitsForVRRPTimer(id vrrp.InstanceID) bool {
	duration, _ := s.LeaseDuration(id)
	return duration > 0 && lease.Promise(duration)+lease.RetryInterval >= s.leases.long
}
