package fencing

import (
	"net/netip"
	"slices"
	"time"

	"github.com/keepmesh/keepmesh/internal/fencing/lanprobe"
	"github.com/keepmesh/keepmesh/reasoncode"
	"github.com/keepmesh/keepmesh/vrrp"
	"github.com/keepmesh/keepmesh/vrrp/senders"
)

// This file keeps the state of package outdated current, and carries out its decision to yield.

const (
	verdictOutdated = "outdated"
	noPreemptText   = "outdated: this node does not preempt until it is a member and has the latest changes of the cluster"
	outdatedText    = "outdated: this node may run an old configuration, and another host answers for its addresses"
)

// SetUnconfirmed records whether this node lacks a quorum that confirms its pushed version.
func (gd *Guard) SetUnconfirmed(on bool) { gd.node.SetUnconfirmed(on) }

// SetFailingHolders names the instances whose holder has a failing check. They preempt it even if this
// node is outdated.
func (gd *Guard) SetFailingHolders(names []string) {
	for _, in := range gd.instances.all {
		if in != nil {
			in.outdated.SetHolderFails(slices.Contains(names, in.Config.Name))
		}
	}
	gd.updateExemptions()
	gd.router.Settle(gd.loop.Now())
}

// updateExemptions tells the Router which instances preempt even while the node is barred from that.
func (gd *Guard) updateExemptions() {
	for _, in := range gd.instances.all {
		if in == nil {
			continue
		}
		in.outdated.Leased = in.policy.usesLeases()
		in.outdated.Unprobed = !gd.lan.prober.CanCheckDuplicates(in.probes)
		if isExempt := in.outdated.IsExempt(&gd.node); isExempt != in.isExempt {
			in.isExempt = isExempt
			gd.router.Enqueue(&vrrp.PreemptionExempt{Instance: in.ID, On: isExempt})
		}
	}
}

// holdsBackPreemption reports whether a backup would preempt if this node were known to be current.
func (gd *Guard) holdsBackPreemption(now vrrp.Instant, in *instance) bool {
	if in.outdated.PreemptsFreely(&gd.node) || in.State != vrrp.Backup || in.Config.NoPreempt || len(in.lowerMasters(now)) == 0 {
		return false
	}
	mayBeBehind := func(member *instance) bool { return gd.mayHaveMissedChange(now, member) }
	return !in.outdated.MayPreempt(&gd.node) || slices.ContainsFunc(in.unit, mayBeBehind)
}

// mayHaveMissedChange reports whether an unconfirmed node has a reason to doubt an instance's
// configuration: its link has just returned, or the master advertises an address that it lacks.
func (gd *Guard) mayHaveMissedChange(now vrrp.Instant, in *instance) bool {
	isUnknown := func(a netip.Addr) bool { return !slices.Contains(in.settings.VIPs, a) }
	return in.outdated.IsRejoining(now, &gd.node) || slices.ContainsFunc(in.lowerMasters(now), func(advert senders.Advert) bool {
		return slices.ContainsFunc(advert.Addresses, isUnknown)
	})
}

// refusesAsOutdated refuses a preemption that has to be held back. The Router asks again soon, so that
// it still replaces a master that dies.
func (gd *Guard) refusesAsOutdated(now vrrp.Instant, in *instance) bool {
	if !gd.holdsBackPreemption(now, in) {
		return false
	}
	gd.router.Enqueue(&vrrp.Refuse{Instance: in.ID, Verdict: verdictOutdated, Retry: in.Config.AdvertInterval / 4})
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
func (gd *Guard) trackOutages() {
	now := gd.loop.Now()
	for _, in := range gd.instances.all {
		if in != nil {
			in.outdated.SetLink(now, &gd.node, gd.links[in.dev()].Up)
		}
	}
}

// yieldAsOutdated releases the addresses of an instance that must leave them to another host, and
// refuses the takeovers that have waited for the check.
func (gd *Guard) yieldAsOutdated(in *instance, waiters []*lanprobe.Instance) {
	retry := in.outdated.UntilTurn(gd.loop.Now())
	for _, waiter := range waiters {
		gd.router.Enqueue(&vrrp.Refuse{Instance: waiter.ID, Verdict: verdictOutdated, Retry: retry})
	}
	if in.State == vrrp.Active {
		gd.router.Enqueue(&vrrp.Revoke{Instance: in.ID, Code: reasoncode.ConfigOutdated, Reason: outdatedText})
	}
}
