package meshspeaker

import (
	"time"

	"github.com/keepmesh/keepmesh/reasoncode"
	"github.com/keepmesh/keepmesh/vrrp"
	"github.com/keepmesh/keepmesh/vrrp/veto"
)

// configureVetoes creates, updates or removes the veto machines after a change of the configuration
// or of the members. An instance has one if it has peers or nopreempt.
func (s *Speaker) configureVetoes(now vrrp.Instant) {
	s.serveExtraPorts()
	if s.leases != nil {
		s.leases.lansStale = true
		s.leases.needsFlush = true
	}
	var peers []veto.NodeID
	var self veto.NodeID
	if s.peerLink != nil {
		self, peers = s.peerLink.Self, s.peerLink.peerIDs()
	}
	for _, in := range s.instances {
		if in == nil || !in.Config.AskPermit {
			continue
		}
		if in.muteTrackerName != in.Config.Name || len(peers) == 0 {
			in.muteTrackerName = in.Config.Name
			s.Enqueue(&vrrp.TrackerChanged{ID: muteTracker(in), State: vrrp.Up})
		}
		s.startJoining(now, in)
		if len(peers) == 0 && !in.Config.NoPreempt {
			s.setTentative(in, &in.tentative.byVeto, false) // only the machine could end it
			in.veto = nil
			in.probes.StopChecks()
			in.arrival.Stop()
			s.schedule(in)
			continue
		}
		cfg := veto.Config{
			Self: self, Members: peers, Interval: in.Config.AdvertInterval, DownAdverts: in.Config.DownTimerAdverts,
			Probe: in.settings.LANProbe, FirstNonce: uint64(now),
			NoPreempt: in.Config.NoPreempt, SlowPreempt: s.delaysPreemption(in),
		}
		if in.veto == nil {
			in.veto = veto.New(cfg)
		} else {
			in.veto.Reconfigure(cfg)
		}
		s.vetoTimers(now, in)
		s.vetoSelf(now, in)
	}
}

func (s *Speaker) delaysPreemption(in *instance) bool {
	return in.Config.PreemptDelay > 0 || s.defersPreemption || !s.node.MayPreempt()
}

// DeferPreemption applies a vrrp.PreemptionDeferred, also to the vetoes, which otherwise preempt
// without the Router when a LAN has recovered.
func (s *Speaker) DeferPreemption(limit time.Duration) {
	s.defersPreemption = limit > 0
	s.updateSlowPreempt()
	s.Inject(&vrrp.PreemptionDeferred{Limit: limit})
}

func (s *Speaker) updateSlowPreempt() {
	for _, in := range s.instances {
		if in != nil && in.veto != nil {
			in.veto.SetSlowPreempt(s.delaysPreemption(in))
		}
	}
}

// DefersPreemption reports whether the last DeferPreemption had a limit.
func (s *Speaker) DefersPreemption() bool { return s.defersPreemption }

// muteTracker returns the tracker that puts an instance into FAULT while nobody hears it on the
// LAN.
func muteTracker(in *instance) vrrp.TrackerID { return vrrp.TrackerID("mute:" + in.Config.Name) }

// vetoTimers passes the current advert interval and Skew_Time to the veto machine.
func (s *Speaker) vetoTimers(now vrrp.Instant, in *instance) {
	if in.veto == nil {
		return
	}
	if v, ok := s.Instance(in.ID); ok {
		s.vetoStep(now, in, &veto.Timers{Interval: v.LearntInterval, Skew: v.SkewTime})
	}
}

// vetoSelf passes the instance's state, priority and source address to the veto machine.
func (s *Speaker) vetoSelf(now vrrp.Instant, in *instance) {
	if in.veto != nil {
		s.vetoStep(now, in, &veto.Self{State: in.State, Priority: in.Priority, Source: in.Source})
		s.trackArrival(now, in)
	}
	s.schedule(in)
}

// wantHold handles the Router's request to take over. It permits at once if there is nobody to ask.
func (s *Speaker) wantHold(now vrrp.Instant, in *instance, preempt bool) {
	in.preempt = preempt
	if preempt && s.refusesAsOutdated(now, in) {
		return
	}
	if s.waitsForDupCheck(now, in) {
		return
	}
	if preempt && s.leases.refusesWhileRecovering(now, in) {
		return
	}
	if in.veto == nil {
		s.permit(now, in, preempt, nil)
		return
	}
	s.vetoStep(now, in, &veto.WantHold{Preempt: preempt})
}

// vetoStep passes an event to the instance's veto machine, and carries out its actions. Events for
// the Router are queued.
func (s *Speaker) vetoStep(now vrrp.Instant, in *instance, ev veto.Event) {
	for _, a := range in.veto.Step(now, ev) {
		switch a := a.(type) {
		case *veto.Permit:
			if a.Tentative && in.leaseGroup == nil {
				s.setTentative(in, &in.tentative.byVeto, true)
			}
			s.permit(now, in, in.preempt, nil)
		case *veto.Settled:
			s.setTentative(in, &in.tentative.byVeto, false)
		case *veto.Refuse:
			s.Enqueue(&vrrp.Refuse{Instance: in.ID, Verdict: a.Verdict.String(), Retry: a.Retry})
		case *veto.Takeover:
			s.permit(now, in, a.Preempt, a)
		case *veto.Shut:
			s.Enqueue(&vrrp.TrackerChanged{ID: muteTracker(in), State: vrrp.Down, Cause: a.Reason})
		case *veto.Reopen:
			in.outdated.LANWasDown(&s.node)
			s.Enqueue(&vrrp.TrackerChanged{ID: muteTracker(in), State: vrrp.Up})
		case *veto.Probe:
			s.prober.Probe(now, in.probes, a)
			s.runProber(now)
		case *veto.TestLAN:
			s.prober.Test(now, in.probes, a)
			s.runProber(now)
		case *veto.TestSend:
			s.vetoStep(now, in, &veto.LANTested{Round: a.Round, Outcome: s.testSend(in)})
		case *veto.VerdictChanged:
			_, code, text := s.Verdict(in.ID)
			if a.To == veto.Unneeded || code == "" {
				code = reasoncode.VerdictLifted
			}
			if a.To == veto.Unneeded {
				text = liftedText(a.From, in.State)
			}
			s.host.Event(code, in.ID, text)
		case *veto.Alarm:
			if a.Kind == veto.TwoHoldersAlarm && in.leaseExpired(s.loop.Now()) {
				continue // the gate has silenced this node, which will soon learn that it was replaced
			}
			s.host.Event(a.Kind.Code(), in.ID, s.alarmText(in, a))
		case *veto.Ask, *veto.SendAnswer, *veto.SendUnheard, *veto.SendYield, *veto.SendDecline:
			s.sendVetoMessage(in, a)
		case *veto.SendApart:
			s.sendVetoMessage(in, a)
			s.requestSurvey(now, in) // to learn which part of the LAN has the gateway
		}
	}
	s.schedule(in)
}

// testSend checks whether the kernel would accept an advert of the instance.
func (s *Speaker) testSend(in *instance) veto.TestOutcome {
	if in.settings.UDP {
		return s.testUDP(in)
	}
	accepted, possible := s.TestSend(in.Instance)
	switch {
	case !possible:
		return veto.TestImpossible
	case !accepted:
		return veto.TestFailed
	}
	return veto.TestPassed
}
