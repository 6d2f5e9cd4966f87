package fencing

import (
	"net/netip"
	"slices"

	"github.com/keepmesh/keepmesh/internal/fencing/lanprobe"
	"github.com/keepmesh/keepmesh/vrrp"
)

// A takeover waits for a check for duplicate IPs while foreign routers use the instance's VRID
// (guard_foreign.go), or this node may be outdated (guard_outdated.go). This file starts the checks and acts on
// their results.

func (gd *Guard) checkDuplicates(now vrrp.Instant, in *instance) {
	gd.lan.prober.CheckDuplicates(now, in.probes)
	gd.lan.runProber(now)
}

// applyDupCheck acts on a finished check. Foreign routers are obeyed while one of them has an
// address of the instance. It reports whether the waiting takeovers continue.
func (gd *Guard) applyDupCheck(now vrrp.Instant, in *instance, result *lanprobe.DupChecked) (isFree bool) {
	if result.Outdated {
		gd.yieldAsOutdated(in, result.Waiters)
		return false
	}
	var first *foreignRouter
	for n := range in.foreign {
		x := &in.foreign[n]
		switch {
		case !result.Taken && x.Obey == DuplicateIP:
			x.Obey = Ignored
		case result.Taken && x.Obey == Ignored && x.live(now):
			x.Obey = DuplicateIP
			if first == nil || x.Priority > first.Priority {
				first = x
			}
		}
	}
	if first != nil { // its last advert counts from now on
		gd.redeliver(now, in, first)
	}
	return !result.Taken // otherwise an instance that still wants to hold will ask again
}

// waitsForDupCheck starts the checks that must precede a takeover, for the instance and the rest of
// its sync group, and reports whether there are any. The takeover resumes after applyDupCheck.
func (gd *Guard) waitsForDupCheck(now vrrp.Instant, waiter *instance) (waits bool) {
	for _, in := range waiter.unit {
		if len(in.foreign) == 0 && !gd.node.Suspect() {
			continue
		}
		if !gd.mayBeHeldElsewhere(now, in) || in.probes.AllowsTakeover(now) {
			continue
		}
		waits = true
		in.probes.AddWaiter(waiter.probes)
		gd.checkDuplicates(now, in)
	}
	return waits
}

// mayBeHeldElsewhere reports whether a host whose adverts this node does not obey may have the
// instance's addresses.
func (gd *Guard) mayBeHeldElsewhere(now vrrp.Instant, in *instance) bool {
	if gd.lan.prober.GuardsAgainstRivals(in.probes) && in.outdated.Yields(&gd.node) {
		return true
	}
	return slices.ContainsFunc(in.foreign, func(x foreignRouter) bool { return x.isIgnoredMaster(now) && in.wouldWaitFor(x.Priority) })
}

// HandleConflict is called when another host announces an address that the instance holds. It starts
// a check if that host's adverts may be missed or ignored.
func (gd *Guard) HandleConflict(id vrrp.InstanceID, address netip.Addr) {
	now, in := gd.loop.Now(), gd.instances.lookup(id)
	if in == nil {
		return
	}
	ignoresMaster := slices.ContainsFunc(in.foreign, func(x foreignRouter) bool { return x.isIgnoredMaster(now) })
	if !ignoresMaster && !gd.lan.prober.GuardsAgainstRivals(in.probes) {
		return
	}
	in.probes.Focus(address)
	gd.checkDuplicates(now, in)
}

// PollClaimant reports whether a host that has announced an address of the instance may still have it.
func (gd *Guard) PollClaimant(id vrrp.InstanceID, c *lanprobe.Claimant) bool {
	in := gd.instances.lookup(id)
	return in != nil && gd.lan.prober.PollClaimant(gd.loop.Now(), in.probes, c)
}
