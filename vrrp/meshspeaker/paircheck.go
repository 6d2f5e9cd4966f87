package meshspeaker

import (
	"cmp"
	"slices"
	"time"

	"github.com/keepmesh/keepmesh/reasoncode"
	"github.com/keepmesh/keepmesh/vrrp"
	"github.com/keepmesh/keepmesh/vrrp/lanprobe"
	"github.com/keepmesh/keepmesh/vrrp/timing"
	"github.com/keepmesh/keepmesh/vrrp/veto"
)

// This file decides, once for each port, whether the silent holder of a pair is gone.

// probedByPort returns the instances that may be probed on behalf of each port: one for each LAN and
// family, the most promising first.
func (s *Speaker) probedByPort(w *pairWatch) (ports [][]*instance) {
	for _, in := range w.instances {
		if !s.followsPeer(in) {
			continue
		}
		at := slices.IndexFunc(ports, func(list []*instance) bool { return s.sharePort(list[0], in) })
		sameLAN := func(other *instance) bool {
			return other.family() == in.family() && s.prober.ShareLAN(other.probes, in.probes)
		}
		switch {
		case at >= 0 && (len(ports[at]) == maxPreparedLANs || slices.ContainsFunc(ports[at], sameLAN)):
		case !s.prober.CanProbeHolder(in.probes):
		case at < 0:
			ports = append(ports, []*instance{in})
		default:
			ports[at] = append(ports[at], in)
		}
	}
	for _, list := range ports {
		slices.SortStableFunc(list, func(a, b *instance) int {
			return compareProspects(s.prober.PairBrake(a.probes), s.prober.PairBrake(b.probes))
		})
	}
	return ports
}

// compareProspects orders the results of lanprobe.Machine.PairBrake, the best first.
func compareProspects(a, b timing.Brake) int {
	order := []timing.Brake{"", timing.BrakeNoNeighbour, timing.BrakeNoProbes}
	return slices.Index(order, a) - slices.Index(order, b)
}

func (s *Speaker) sharePort(a, b *instance) bool {
	return a.dev() == b.dev() || s.Port(a.dev()) == s.Port(b.dev())
}

// prepareChecks looks for an address and a neighbour that reply on each port.
func (s *Speaker) prepareChecks(now vrrp.Instant, w *pairWatch) {
	if now.Sub(w.preparedAt) < prepareInterval || w.Brake(now) != "" {
		return
	}
	w.preparedAt = now
	w.probed = s.probedByPort(w)
	for _, list := range w.probed {
		in := list[0]
		if s.prober.PairBrake(in.probes) != "" { // the LANs take turns
			in = list[time.Duration(now)/prepareInterval%time.Duration(len(list))]
		}
		s.prober.PreparePair(now, in.probes)
	}
}

// checkPorts starts or continues the checks, and reports whether all have ended.
func (s *Speaker) checkPorts(now vrrp.Instant, w *pairWatch) (ended bool) {
	if w.checks == nil {
		for _, list := range s.probedByPort(w) {
			if s.prober.PairBrake(list[0].probes) != timing.BrakeNoProbes {
				w.checks = append(w.checks, &portCheck{in: list[0]})
			}
		}
	}
	ended = true
	for _, c := range w.checks {
		s.prober.CheckPair(now, c.in.probes, &c.PairCheck)
		ended = ended && c.Result != lanprobe.Pending
	}
	return ended
}

// replaceHolder takes over each unit whose holder is gone from one of its ports, and alive on none.
func (s *Speaker) replaceHolder(now vrrp.Instant, w *pairWatch) {
	for _, first := range w.instances {
		unit := first.pairing.unit
		found := func(result lanprobe.Liveness) bool {
			return slices.ContainsFunc(w.checks, func(c *portCheck) bool { return c.Result == result && s.usesPortOf(unit, c.in) })
		}
		if first != unit[0] || !found(lanprobe.Gone) || found(lanprobe.Alive) || s.unitBrake(now, unit) != "" {
			continue
		}
		reason := s.peers()[0].Name + " stopped responding, and its address is silent on the LAN"
		for _, in := range unit {
			s.permit(now, in, false, &veto.Takeover{Code: reasoncode.HolderUnreachable, Reason: reason})
		}
		w.taken, w.takenAt = append(w.taken, unit...), now
	}
	w.checks = nil
}

// usesPortOf reports whether the probes for another instance count for a unit.
func (s *Speaker) usesPortOf(unit []*instance, probed *instance) bool {
	return slices.ContainsFunc(unit, func(in *instance) bool { return in.settings.LANProbe != veto.ProbeOff && s.sharePort(in, probed) })
}

// unitBrake returns why a unit has to wait for VRRP's timer whatever the probes find, or "".
func (s *Speaker) unitBrake(now vrrp.Instant, unit []*instance) timing.Brake {
	for _, in := range unit {
		hasForeign := slices.ContainsFunc(in.foreign, func(x foreignRouter) bool { return x.live(now) })
		switch {
		case hasForeign || in.Senders.HasOutsider(now, s.isMemberSource):
			return timing.BrakeKeepalived
		case !s.followsPeer(in):
			return timing.BrakeNoReply
		}
	}
	return ""
}

// PairTimeout returns how soon a backup without a lease would replace a dead holder, or 0 and the
// reason why it would wait for VRRP's timer. Both are zero unless the instance has a timed speed.
func (s *Speaker) PairTimeout(id vrrp.InstanceID) (time.Duration, timing.Brake) {
	now, in := s.loop.Now(), s.lookup(id)
	p := &in.pairing
	if p.watch == nil || in.State != vrrp.Backup {
		return 0, p.brake
	}
	best := timing.BrakeNoProbes
	for _, in := range slices.Concat(p.watch.probed...) {
		if brake := s.prober.PairBrake(in.probes); compareProspects(brake, best) < 0 && s.usesPortOf(p.unit, in) {
			best = brake
		}
	}
	if p.watch.IsLossy() {
		best = timing.BrakeLoss
	}
	if brake := cmp.Or(s.unitBrake(now, p.unit), p.watch.Brake(now), best); brake != "" {
		return 0, brake
	}
	return p.watch.Timeout, ""
}
