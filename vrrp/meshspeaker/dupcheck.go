package meshspeaker

import (
	"net/netip"
	"slices"

	"github.com/keepmesh/keepmesh/vrrp"
	"github.com/keepmesh/keepmesh/vrrp/lanprobe"
)

// A takeover waits for a check for duplicate IPs while foreign routers use the instance's VRID
// (foreign.go), or this node may be outdated (outdated.go). This file starts the checks and acts on
// their results.

func (s *Speaker) checkDuplicates(now vrrp.Instant, in *instance) {
	s.prober.CheckDuplicates(now, in.probes)
	s.runProber(now)
}

// applyDupCheck acts on a finished check. Foreign routers are obeyed while one of them has an
// address of the instance. Otherwise the waiting takeovers continue.
func (s *Speaker) applyDupCheck(now vrrp.Instant, in *instance, result *lanprobe.DupChecked) {
	for _, probes := range result.Waiters {
		if waiter := s.probed(probes); waiter != nil && result.Taken {
			waiter.wonVacancy = false
		}
	}
	if result.Outdated {
		s.yieldAsOutdated(in, result.Waiters)
		return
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
	if result.Taken {
		if first != nil { // its last advert counts from now on
			s.redeliver(now, in, first)
		}
		return // an instance that still wants to hold will ask again
	}
	for _, probes := range result.Waiters {
		switch waiter := s.probed(probes); {
		case waiter == nil:
		case waiter.wonVacancy:
			s.fillVacancy(now, waiter, waiter.found)
		default:
			s.wantHold(now, waiter, waiter.preempt)
		}
	}
}

// waitsForDupCheck starts the checks that must precede a takeover, for the instance and the rest of
// its sync group, and reports whether there are any. applyDupCheck then resumes the takeover.
func (s *Speaker) waitsForDupCheck(now vrrp.Instant, waiter *instance) (waits bool) {
	own, _ := s.Instance(waiter.ID)
	for _, in := range s.instances {
		if in == nil || len(in.foreign) == 0 && !s.node.Suspect() {
			continue
		}
		v, _ := s.Instance(in.ID)
		movesWithWaiter := in == waiter || v.Group != vrrp.NoGroup && v.Group == own.Group
		if !movesWithWaiter || !s.mayBeHeldElsewhere(now, in) || in.probes.AllowsTakeover(now) {
			continue
		}
		waits = true
		in.probes.AddWaiter(waiter.probes)
		s.checkDuplicates(now, in)
	}
	return waits
}

// mayBeHeldElsewhere reports whether a host whose adverts this node does not obey may have the
// instance's addresses.
func (s *Speaker) mayBeHeldElsewhere(now vrrp.Instant, in *instance) bool {
	if s.prober.GuardsAgainstRivals(in.probes) && in.outdated.Yields(&s.node) {
		return true
	}
	return slices.ContainsFunc(in.foreign, func(x foreignRouter) bool { return x.isIgnoredMaster(now) && in.wouldWaitFor(x.Priority) })
}

// HandleConflict is called when another host announces an address that the instance holds. It starts
// a check if that host's adverts may be missed or ignored.
func (s *Speaker) HandleConflict(id vrrp.InstanceID, address netip.Addr) {
	now, in := s.loop.Now(), s.lookup(id)
	if in == nil {
		return
	}
	ignoresMaster := slices.ContainsFunc(in.foreign, func(x foreignRouter) bool { return x.isIgnoredMaster(now) })
	if !ignoresMaster && !s.prober.GuardsAgainstRivals(in.probes) {
		return
	}
	in.probes.Focus(address)
	s.checkDuplicates(now, in)
}
