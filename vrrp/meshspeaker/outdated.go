package meshspeaker

import (
	"net/netip"
	"slices"
	"time"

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
	s.updateSlowPreempt()
	s.Enqueue(&vrrp.PreemptionBarred{On: !s.node.MayPreempt()})
	s.Settle(s.loop.Now())
}

// SetUnconfirmed records whether this node lacks a quorum that confirms its pushed version.
func (s *Speaker) SetUnconfirmed(on bool) { s.node.SetUnconfirmed(on) }

// SetFailingHolders names the instances whose holder has a failing check. They preempt it even if this
// node is outdated.
func (s *Speaker) SetFailingHolders(names []string) {
	for _, in := range s.instances {
		if in == nil {
			continue
		}
		if fails := slices.Contains(names, in.Config.Name); in.outdated.SetHolderFails(fails) {
			s.Enqueue(&vrrp.PreemptionExempt{Instance: in.ID, On: fails})
		}
	}
	s.Settle(s.loop.Now())
}

// holdsBackPreemption reports whether a backup would preempt if this node were known to be current.
func (s *Speaker) holdsBackPreemption(now vrrp.Instant, in *instance) bool {
	if in.outdated.PreemptsFreely(&s.node) || in.State != vrrp.Backup || in.Config.NoPreempt || len(in.lowerMasters(now)) == 0 {
		return false
	}
	if !s.node.MayPreempt() || s.mayHaveMissedChange(now, in) {
		return true
	}
	own, _ := s.Instance(in.ID)
	return own.Group != vrrp.NoGroup && slices.ContainsFunc(s.instances, func(other *instance) bool {
		if other == nil {
			return false
		}
		v, _ := s.Instance(other.ID)
		return v.Group == own.Group && s.mayHaveMissedChange(now, other)
	})
}

// mayHaveMissedChange reports whether an unconfirmed node has a reason to doubt an instance's
// configuration: its link has just returned, or the master advertises an address that it lacks.
func (s *Speaker) mayHaveMissedChange(now vrrp.Instant, in *instance) bool {
	isUnknown := func(a netip.Addr) bool { return !slices.Contains(in.settings.VIPs, a) }
	return in.outdated.IsRejoining(now, &s.node) || slices.ContainsFunc(in.lowerMasters(now), func(advert senders.Advert) bool {
		return slices.ContainsFunc(advert.Addresses, isUnknown)
	})
}

// refusesAsOutdated refuses a preemption that has to be held back. The Router asks again soon, so that
// it still replaces a master that dies.
func (s *Speaker) refusesAsOutdated(now vrrp.Instant, in *instance) bool {
	if !s.holdsBackPreemption(now, in) {
		return false
	}
	s.Enqueue(&vrrp.Refuse{Instance: in.ID, Verdict: verdictOutdated, Retry: in.Config.AdvertInterval / 4})
	return true
}

// lowerMasters returns the current adverts of routers that the instance outranks.
func (in *instance) lowerMasters(now vrrp.Instant) (out []senders.Advert) {
	maxAge := time.Duration(in.Config.DownTimerAdverts) * in.Config.AdvertInterval
	for _, advert := range in.Senders {
		if advert.Priority > 0 && advert.Priority < in.Priority && now.Sub(advert.At) < maxAge {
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
