package meshspeaker

import (
	"cmp"
	"slices"
	"time"

	"github.com/keepmesh/keepmesh/reasoncode"
	"github.com/keepmesh/keepmesh/vrrp"
	"github.com/keepmesh/keepmesh/vrrp/pair"
	"github.com/keepmesh/keepmesh/vrrp/timing"
	"github.com/keepmesh/keepmesh/vrrp/veto"
)

// This file surveys the ports for the silent holder of a pair, and carries out the decision of package pair.

// keep returns the instances for which match is true.
func keep(list []*instance, match func(*instance) bool) []*instance {
	return slices.DeleteFunc(slices.Clone(list), func(in *instance) bool { return !match(in) })
}

// prepareChecks looks for an address and a third host that reply on each port.
func (s *Speaker) prepareChecks(now vrrp.Instant, w *pairWatch) {
	if now.Sub(w.preparedAt) < prepareInterval || w.Brake(now) != "" {
		return
	}
	w.preparedAt = now
	w.probed = s.probedByPort(now, keep(w.instances, s.watchesPeer))
	for _, list := range w.probed {
		in := list[0]
		if s.prober.PairProspect(now, in.probes).Brake != "" { // the LANs take turns
			in = list[time.Duration(now)/prepareInterval%time.Duration(len(list))]
		}
		s.prober.PreparePair(now, in.probes)
	}
}

// firstUsable returns the first of a port's instances whose address is known to reply, or nil.
func (s *Speaker) firstUsable(now vrrp.Instant, port []*instance) *instance {
	for _, in := range port {
		if s.prober.PairProspect(now, in.probes).IsUsable() {
			return in
		}
	}
	return nil
}

// checkPorts starts or continues the checks, and reports whether all have ended.
func (s *Speaker) checkPorts(now vrrp.Instant, w *pairWatch) (ended bool) {
	if w.checks == nil {
		for _, list := range s.probedByPort(now, keep(w.instances, s.followsPeer)) {
			if in := s.firstUsable(now, list); in != nil {
				w.checks = append(w.checks, s.newPortCheck(now, in))
			}
		}
	}
	return s.continueChecks(now, w.checks)
}

// replaceHolder takes over each unit whose holder is gone.
func (s *Speaker) replaceHolder(now vrrp.Instant, w *pairWatch) {
	for _, first := range w.instances {
		if first != first.unit[0] {
			continue
		}
		ports := s.findings(w.checks, first.unit)
		if !pair.TakesOver(s.backups(now, first.unit), ports) {
			continue
		}
		holder := s.peers()[0]
		for _, in := range first.unit {
			in.successor.HeardUntil(holder.Node, holder.lastSent)
		}
		reason := holder.Name + " stopped responding, and its address is silent on the LAN"
		s.takeOverUnit(now, first.unit, pair.Combine(ports), &veto.Takeover{Code: reasoncode.HolderUnreachable, Reason: reason})
		w.takenAt = now
	}
	w.checks = nil
}

// takeOverUnit takes over a unit without a lease. found is the result of the survey that has allowed it,
// or pair.Pending if there was none.
func (s *Speaker) takeOverUnit(now vrrp.Instant, unit []*instance, found pair.Finding, takeover *veto.Takeover) {
	for _, in := range unit {
		in.found, in.foundAt = found, now
		s.permit(now, in, false, takeover)
	}
}

// backups describes a unit to package pair.
func (s *Speaker) backups(now vrrp.Instant, unit []*instance) []pair.Backup {
	out := make([]pair.Backup, len(unit))
	for n, in := range unit {
		out[n] = pair.Backup{FollowsPeer: s.followsPeer(in), HasOutsider: s.hasOutsider(now, in)}
	}
	return out
}

// hasOutsider reports whether a router outside the cluster uses the instance's VRID.
func (s *Speaker) hasOutsider(now vrrp.Instant, in *instance) bool {
	hasForeign := slices.ContainsFunc(in.foreign, func(x foreignRouter) bool { return x.live(now) })
	return hasForeign || in.Senders.HasOutsider(now, s.isMemberSource)
}

// PairTimeout returns how soon a backup without a lease would replace a dead holder, or 0 and the
// reason why it would wait for VRRP's timer. Both are zero unless the instance has a timed speed.
func (s *Speaker) PairTimeout(id vrrp.InstanceID) (time.Duration, timing.Brake) {
	now, in := s.loop.Now(), s.lookup(id)
	w := in.pairing.watch
	if w == nil || in.State != vrrp.Backup {
		return 0, in.pairing.brake
	}
	var ports []pair.Prospect
	for _, list := range w.probed {
		if probed := s.firstUsable(now, list); probed != nil && s.usesPortOf(in.unit, probed) {
			ports = append(ports, s.prober.PairProspect(now, probed.probes))
		}
	}
	return pair.Forecast(&w.Watch, cmp.Or(pair.UnitBrake(s.backups(now, in.unit)), w.Brake(now)), ports)
}
