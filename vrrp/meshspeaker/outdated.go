package meshspeaker

import (
	"net/netip"
	"slices"

	"github.com/keepmesh/keepmesh/reasoncode"
	"github.com/keepmesh/keepmesh/vrrp"
	"github.com/keepmesh/keepmesh/vrrp/lanprobe"
	"github.com/keepmesh/keepmesh/vrrp/outdated"
	"github.com/keepmesh/keepmesh/vrrp/senders"
)

// This file keeps the state of package outdated current, and carries out its decision to yield.

const (
	verdictOutdated = "outdated"
	noPreemptText   = "outdated: this node does not preempt until it is a member and has the latest changes of the cluster"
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
	s.updatePreemption()
	s.Settle(s.loop.Now())
}

// SetUnconfirmed records whether this node lacks a quorum that confirms its pushed version.
func (s *Speaker) SetUnconfirmed(on bool) {
	s.node.SetUnconfirmed(on)
	s.updatePreemption()
	s.Settle(s.loop.Now())
}

func (s *Speaker) mayPreempt(now vrrp.Instant, in *instance) bool {
	return s.node.MayPreempt() && !in.outdated.IsRejoining(now, &s.node)
}

// holdsBackPreemption reports whether a backup would preempt if this node were current.
func (s *Speaker) holdsBackPreemption(now vrrp.Instant, in *instance) bool {
	return in.State == vrrp.Backup && !s.mayPreempt(now, in) && !in.Config.NoPreempt && len(in.lowerMasters(now)) > 0
}

// updatePreemption tells the Router and the vetoes whether this node may preempt.
func (s *Speaker) updatePreemption() {
	s.updateSlowPreempt()
	s.Enqueue(&vrrp.PreemptionBarred{On: !s.node.MayPreempt()})
}

// refusesAsOutdated refuses a preemption while this node rejoins, or one that the Router had begun
// before this node turned out to be outdated.
func (s *Speaker) refusesAsOutdated(now vrrp.Instant, in *instance) bool {
	masters := in.lowerMasters(now)
	isUnknown := func(a netip.Addr) bool { return !slices.Contains(in.settings.VIPs, a) }
	for _, advert := range masters {
		if s.node.Unconfirmed() && slices.ContainsFunc(advert.Addresses, isUnknown) {
			s.node.HeardOtherAddresses()
			s.updatePreemption()
		}
	}
	if s.mayPreempt(now, in) || len(masters) == 0 {
		return false
	}
	s.Enqueue(&vrrp.Refuse{Instance: in.ID, Verdict: verdictOutdated})
	return true
}

// lowerMasters returns the current adverts of routers that the instance outranks.
func (in *instance) lowerMasters(now vrrp.Instant) (out []senders.Advert) {
	for _, advert := range in.Senders {
		if advert.Priority > 0 && advert.Priority < in.Priority && now.Sub(advert.At) < 2*in.Config.AdvertInterval {
			out = append(out, advert)
		}
	}
	return out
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
