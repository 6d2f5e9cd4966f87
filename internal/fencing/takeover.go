package fencing

import (
	"github.com/keepmesh/keepmesh/internal/fencing/lanprobe"
	"github.com/keepmesh/keepmesh/internal/fencing/pair"
	"github.com/keepmesh/keepmesh/internal/fencing/veto"
	"github.com/keepmesh/keepmesh/vrrp"
)

// wantHold handles the Router's request to take over. It permits at once if there is nobody to ask.
func (s *Speaker) wantHold(now vrrp.Instant, in *instance, preempt bool) {
	in.preempt = preempt
	if preempt && s.Guard.refusesAsOutdated(now, in) {
		return
	}
	if s.Guard.waitsForDupCheck(now, in) {
		return
	}
	if preempt && in.policy.refusesPreemption(now, in) {
		return
	}
	if in.veto == nil {
		in.policy.permit(now, in, preempt, nil)
		return
	}
	s.Vetoes.step(now, in, &veto.WantHold{Preempt: preempt})
}

// probed takes a result of the LAN's prober.
func (s *Speaker) probed(now vrrp.Instant, in *instance, result lanprobe.Action) {
	switch a := result.(type) {
	case *lanprobe.Report:
		if in.veto != nil {
			s.Vetoes.step(now, in, a.Event)
		}
	case *lanprobe.Verified:
		s.Announcer.sendSeen(in, a)
	case *lanprobe.DupChecked:
		s.dupChecked(now, in, a)
	}
}

// surveyed takes the result of a survey that the LAN was asked for.
func (s *Speaker) surveyed(now vrrp.Instant, first *instance, found pair.Finding) {
	s.Availability.surveyed(now, first, found)
}

// dupChecked continues or abandons the takeovers that have waited for a check for duplicate IPs.
func (s *Speaker) dupChecked(now vrrp.Instant, in *instance, result *lanprobe.DupChecked) {
	for _, probes := range result.Waiters {
		if waiter := s.LAN.probed(probes); waiter != nil && result.Taken {
			s.Availability.abandonVacancy(waiter)
		}
	}
	if isFree := s.Guard.applyDupCheck(now, in, result); !isFree {
		return
	}
	for _, probes := range result.Waiters {
		if waiter := s.LAN.probed(probes); waiter != nil && !s.Availability.resumeVacancy(now, waiter) {
			s.wantHold(now, waiter, waiter.preempt)
		}
	}
}
