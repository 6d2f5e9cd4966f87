package fencing

import (
	"github.com/keepmesh/keepmesh/internal/fencing/timing"
	"github.com/keepmesh/keepmesh/vrrp"
)

// SetPeerSpeeds sets the speeds that Speed returns on the other nodes. Where nodes differ, the slowest
// one wins.
func (s *Speaker) SetPeerSpeeds(list []timing.PeerSpeed) {
	s.peerSpeeds = timing.Slowest(list)
	s.Availability.configure(s.loop.Now())
	if s.Quorum.isEnabled() {
		s.Quorum.reviewDurations()
		s.Settle(s.loop.Now())
	}
}

// Speed returns the speed that this node's configuration gives an instance and its sync group, or ""
// if it has neither a lease nor a timed speed. slowedBy names a node that has a slower one, if any.
func (s *Speaker) Speed(id vrrp.InstanceID) (own timing.Speed, slowedBy string) {
	in := s.instances.lookup(id)
	return in.policy.speed(in)
}

// configuredSpeed combines the failover_speed of all instances.
func configuredSpeed(unit []*instance) timing.Speed {
	speed := timing.SpeedAuto
	for _, in := range unit {
		speed = speed.Combine(in.settings.Speed)
	}
	return speed
}

// slowestPeer returns the slowest speed that another node has for any of the instances. It is zero
// if none is known.
func (sh *shared) slowestPeer(unit []*instance) (slowest timing.PeerSpeed) {
	for _, in := range unit {
		for _, a := range in.settings.VIPs {
			other, ok := sh.peerSpeeds[timing.Router{VRID: in.Config.Key.VRID, Address: a}]
			if ok && (slowest.Speed == "" || other.Speed.Slower(slowest.Speed)) {
				slowest = other
			}
		}
	}
	return slowest
}
