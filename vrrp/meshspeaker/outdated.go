package meshspeaker

import (
	"github.com/keepmesh/keepmesh/reasoncode"
	"github.com/keepmesh/keepmesh/vrrp"
	"github.com/keepmesh/keepmesh/vrrp/lanprobe"
	"github.com/keepmesh/keepmesh/vrrp/outdated"
)

// This file keeps the state of package outdated current, and carries out its decision to yield.

const (
	verdictOutdated = "outdated"
	outdatedText    = "outdated: this node may run an old configuration, and another host answers for its addresses"
)

// SetStanding records how this node relates to the configuration that the cluster has agreed on.
func (s *Speaker) SetStanding(standing outdated.Standing) {
	if !s.node.SetStanding(standing) {
		return
	}
	for _, in := range s.instances {
		if in != nil {
			in.outdated.NodeChanged(&s.node)
			s.schedule(in)
		}
	}
	s.Settle(s.loop.Now())
}

// trackOutages passes the state of its link to each instance.
func (s *Speaker) trackOutages() {
	now := s.loop.Now()
	for _, in := range s.instances {
		if in != nil {
			in.outdated.SetLink(now, &s.node, s.links[in.dev()].Up)
		}
	}
}

// yieldAsOutdated releases the addresses of an instance that must leave them to another host, and
// refuses the takeovers that have waited for the check.
func (s *Speaker) yieldAsOutdated(in *instance, waiters []*lanprobe.Instance) {
	for _, waiter := range waiters {
		s.Enqueue(&vrrp.Refuse{Instance: waiter.ID, Verdict: verdictOutdated})
	}
	if in.State == vrrp.Active {
		s.Enqueue(&vrrp.Revoke{Instance: in.ID, Code: reasoncode.ConfigOutdated, Reason: outdatedText})
	}
}
