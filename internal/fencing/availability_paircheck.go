package fencing

import (
	"cmp"
	"slices"
	"time"

	"github.com/keepmesh/keepmesh/internal/fencing/pair"
	"github.com/keepmesh/keepmesh/internal/fencing/timing"
	"github.com/keepmesh/keepmesh/internal/fencing/veto"
	"github.com/keepmesh/keepmesh/reasoncode"
	"github.com/keepmesh/keepmesh/vrrp"
)

// This file surveys the ports for the silent holder of a pair, and carries out the decision of package pair.

// keep returns the instances for which match is true.
func keep(list []*instance, match func(*instance) bool) []*instance {
	return slices.DeleteFunc(slices.Clone(list), func(in *instance) bool { return !match(in) })
}

// prepareChecks looks for an address and a third host that reply on each port.
func (av *Availability) prepareChecks(now vrrp.Instant, w *pairWatch) {
	if now.Sub(w.preparedAt) < prepareInterval || w.Brake(now) != "" {
		return
	}
	w.preparedAt = now
	w.probed = av.lan.probedByPort(now, keep(w.instances, av.watchesPeer))
	for _, list := range w.probed {
		in := list[0]
		if av.lan.prober.PairProspect(now, in.probes).Brake != "" { // the LANs take turns
			in = list[time.Duration(now)/prepareInterval%time.Duration(len(list))]
		}
		av.lan.prober.PreparePair(now, in.probes)
	}
}

// firstUsable returns the first of a port's instances whose address is known to reply, or nil.
func (av *Availability) firstUsable(now vrrp.Instant, port []*instance) *instance {
	for _, in := range port {
		if av.lan.prober.PairProspect(now, in.probes).IsUsable() {
			return in
		}
	}
	return nil
}

// checkPorts starts or continues the checks, and reports whether all have ended.
func (av *Availability) checkPorts(now vrrp.Instant, w *pairWatch) (ended bool) {
	if w.checks == nil {
		for _, list := range av.lan.probedByPort(now, keep(w.instances, av.followsPeer)) {
			if in := av.firstUsable(now, list); in != nil {
				w.checks = append(w.checks, av.lan.newPortCheck(now, in))
			}
		}
	}
	return av.lan.continueChecks(now, w.checks)
}

// replaceHolder takes over each unit whose holder is gone.
func (av *Availability) replaceHolder(now vrrp.Instant, w *pairWatch) {
	for _, first := range w.instances {
		if first != first.unit[0] {
			continue
		}
		ports := av.lan.findings(w.checks, first.unit)
		if !pair.TakesOver(av.backups(now, first.unit), ports) {
			continue
		}
		holder := av.link.Routers()[0]
		for _, in := range first.unit {
			in.successor.HeardUntil(holder.Node, holder.LastSent)
		}
		reason := holder.Name + " stopped responding, and its address is silent on the LAN"
		av.takeOverUnit(now, first.unit, pair.Combine(ports), &veto.Takeover{Code: reasoncode.HolderUnreachable, Reason: reason})
		w.takenAt = now
	}
	w.checks = nil
}

// takeOverUnit takes over a unit without a lease. found is the result of the survey that has allowed it,
// or pair.Pending if there was none.
func (av *Availability) takeOverUnit(now vrrp.Instant, unit []*instance, found pair.Finding, takeover *veto.Takeover) {
	for _, in := range unit {
		in.found, in.foundAt = found, now
		av.permit(now, in, false, takeover)
	}
}

// backups describes a unit to package pair.
func (av *Availability) backups(now vrrp.Instant, unit []*instance) []pair.Backup {
	out := make([]pair.Backup, len(unit))
	for n, in := range unit {
		out[n] = pair.Backup{FollowsPeer: av.followsPeer(in), HasOutsider: av.guard.hasOutsider(now, in)}
	}
	return out
}

// PairTimeout returns how soon a backup without a lease would replace a dead holder, or 0 and the
// reason why it would wait for VRRP's timer. Both are zero unless the instance has a timed speed.
func (av *Availability) PairTimeout(id vrrp.InstanceID) (time.Duration, timing.Brake) {
	now, in := av.loop.Now(), av.instances.lookup(id)
	w := in.pairing.watch
	if w == nil || in.State != vrrp.Backup {
		return 0, in.pairing.brake
	}
	var ports []pair.Prospect
	for _, list := range w.probed {
		if probed := av.firstUsable(now, list); probed != nil && av.lan.usesPortOf(in.unit, probed) {
			ports = append(ports, av.lan.prober.PairProspect(now, probed.probes))
		}
	}
	return pair.Forecast(&w.Watch, cmp.Or(pair.UnitBrake(av.backups(now, in.unit)), w.Brake(now)), ports)
}
