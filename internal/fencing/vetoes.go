package fencing

import (
	"time"

	"github.com/keepmesh/keepmesh/internal/fencing/veto"
	"github.com/keepmesh/keepmesh/internal/fencing/wire"
	"github.com/keepmesh/keepmesh/reasoncode"
	"github.com/keepmesh/keepmesh/vrrp"
)

// Vetoes runs each instance's machine of package veto, which decides under either policy whether a master
// that is silent on the LAN may be replaced.
type Vetoes struct {
	*shared
	lan       *LAN
	guard     *Guard
	announcer *Announcer

	defersPreemption bool // see DeferPreemption
}

// vetoState is the part of an instance that belongs to Vetoes.
type vetoState struct {
	// veto is nil if the instance needs nobody's permission.
	veto *veto.Machine
	// preempt is set if the Router's last WantHold was a preemption.
	preempt bool
	// muteTrackerName is the instance's name when its mute tracker was last initialised. A reload can
	// rename the instance, and with it the tracker.
	muteTrackerName string
	join            joining
}

// configure creates, updates or removes the veto machines after a change of the configuration
// or of the members. An instance has one if it has peers or nopreempt.
func (vs *Vetoes) configure(now vrrp.Instant) {
	self, peers := vs.link.Self, vs.link.RouterIDs()
	for _, in := range vs.instances.all {
		if in == nil || !in.Config.AskPermit {
			continue
		}
		if in.muteTrackerName != in.Config.Name || len(peers) == 0 {
			in.muteTrackerName = in.Config.Name
			vs.router.Enqueue(&vrrp.TrackerChanged{ID: muteTracker(in), State: vrrp.Up})
		}
		vs.startJoining(now, in)
		if len(peers) == 0 && !in.Config.NoPreempt {
			in.policy.setTentativeByVeto(in, false) // only the machine could end it
			in.veto = nil
			in.probes.StopChecks()
			in.arrival.Stop()
			vs.timers.schedule(in)
			continue
		}
		cfg := veto.Config{
			Self: self, Members: peers, Interval: in.Config.AdvertInterval, DownAdverts: in.Config.DownTimerAdverts,
			Probe: in.settings.LANProbe, FirstNonce: uint64(now),
			NoPreempt: in.Config.NoPreempt, SlowPreempt: vs.delaysPreemption(in), Leased: in.policy.usesLeases(),
		}
		if in.veto == nil {
			in.veto = veto.New(cfg)
		} else {
			in.veto.Reconfigure(cfg)
		}
		vs.updateTimers(now, in)
		vs.updateSelf(now, in)
	}
	vs.updateLinks()
}

// updateLinks passes the state of each instance's interfaces to its veto machine.
func (vs *Vetoes) updateLinks() {
	for _, in := range vs.instances.all {
		if in != nil && in.veto != nil {
			in.veto.SetLinks(vs.lan.prober.Links(in.probes))
		}
	}
}

func (vs *Vetoes) delaysPreemption(in *instance) bool {
	return in.Config.PreemptDelay > 0 || vs.defersPreemption || !in.outdated.MayPreempt(&vs.node)
}

// DeferPreemption applies a vrrp.PreemptionDeferred, also to the vetoes, which otherwise preempt
// without the Router when a LAN has recovered.
func (vs *Vetoes) DeferPreemption(limit time.Duration) {
	vs.defersPreemption = limit > 0
	vs.updateSlowPreempt()
	vs.router.Inject(&vrrp.PreemptionDeferred{Limit: limit})
}

func (vs *Vetoes) updateSlowPreempt() {
	for _, in := range vs.instances.all {
		if in != nil && in.veto != nil {
			in.veto.SetSlowPreempt(vs.delaysPreemption(in))
		}
	}
}

// DefersPreemption reports whether the last DeferPreemption had a limit.
func (vs *Vetoes) DefersPreemption() bool { return vs.defersPreemption }

// muteTracker returns the tracker that puts an instance into FAULT while nobody hears it on the
// LAN.
func muteTracker(in *instance) vrrp.TrackerID { return vrrp.TrackerID("mute:" + in.Config.Name) }

// updateTimers passes the current advert interval and Skew_Time to the veto machine.
func (vs *Vetoes) updateTimers(now vrrp.Instant, in *instance) {
	if in.veto == nil {
		return
	}
	if v, ok := vs.router.Instance(in.ID); ok {
		vs.step(now, in, &veto.Timers{Interval: v.LearntInterval, Skew: v.SkewTime})
	}
}

// updateSelf passes the instance's state, priority and source address to the veto machine.
func (vs *Vetoes) updateSelf(now vrrp.Instant, in *instance) {
	if in.veto != nil {
		vs.step(now, in, &veto.Self{State: in.State, Priority: in.Priority, Source: in.Source})
		vs.announcer.trackArrival(now, in)
	}
	vs.timers.schedule(in)
}

// step passes an event to the instance's veto machine, and carries out its actions. Events for
// the Router are queued.
func (vs *Vetoes) step(now vrrp.Instant, in *instance, ev veto.Event) {
	for _, a := range in.veto.Step(now, ev) {
		switch a := a.(type) {
		case *veto.Permit:
			if a.Tentative {
				in.policy.setTentativeByVeto(in, true)
			}
			in.policy.permit(now, in, in.preempt, nil)
		case *veto.Settled:
			in.policy.setTentativeByVeto(in, false)
		case *veto.Refuse:
			vs.router.Enqueue(&vrrp.Refuse{Instance: in.ID, Verdict: a.Verdict.String(), Retry: a.Retry})
		case *veto.Takeover:
			// A node that has missed a key rotation may still be on the peer link.
			if !in.outdated.IsOutside(&vs.node) || !vs.guard.waitsForDupCheck(now, in) {
				in.policy.permit(now, in, a.Preempt, a)
			}
		case *veto.Shut:
			vs.router.Enqueue(&vrrp.TrackerChanged{ID: muteTracker(in), State: vrrp.Down, Cause: a.Reason})
		case *veto.Reopen:
			in.outdated.LANWasDown(&vs.node)
			vs.router.Enqueue(&vrrp.TrackerChanged{ID: muteTracker(in), State: vrrp.Up})
		case *veto.Probe:
			vs.lan.prober.Probe(now, in.probes, a)
			vs.lan.runProber(now)
		case *veto.TestLAN:
			vs.lan.prober.Test(now, in.probes, a)
			vs.lan.runProber(now)
		case *veto.TestSend:
			vs.step(now, in, &veto.LANTested{Round: a.Round, Outcome: vs.testSend(in)})
		case *veto.VerdictChanged:
			_, code, text := vs.Verdict(in.ID)
			if a.To == veto.Unneeded || code == "" {
				code = reasoncode.VerdictLifted
			}
			if a.To == veto.Unneeded {
				text = liftedText(a.From, in.State)
			}
			vs.host.Event(code, in.ID, text)
		case *veto.Alarm:
			if a.Kind == veto.TwoHoldersAlarm && in.leaseExpired(vs.loop.Now()) {
				continue // the gate has silenced this node, which will soon learn that it was replaced
			}
			vs.host.Event(a.Kind.Code(), in.ID, vs.alarmText(in, a))
		case *veto.Ask, *veto.SendAnswer, *veto.SendUnheard, *veto.SendYield, *veto.SendDecline:
			vs.sendMessage(in, a)
		case *veto.SendApart:
			vs.sendMessage(in, a)
			vs.lan.requestSurvey(now, in) // to learn which part of the LAN has the gateway
		}
	}
	vs.timers.schedule(in)
}

// handleOtherHost takes a member's finding about a host other than this node. It belongs to an Unheard
// complaint, or answers one.
func (vs *Vetoes) handleOtherHost(now vrrp.Instant, in *instance, p *peer, nonce uint64, seen *wire.Seen) {
	if seen.Outcome == veto.Answered {
		vs.step(now, in, &veto.Reaches{From: p.Node, Nonce: nonce, Host: seen.Address})
	}
	if seen.Outcome == veto.Silent {
		vs.step(now, in, &veto.Apart{From: p.Node, Nonce: nonce, Host: seen.Address})
	}
}

// testSend checks whether the kernel would accept an advert of the instance.
func (vs *Vetoes) testSend(in *instance) veto.TestOutcome {
	if in.settings.UDP {
		return vs.testUDP(in)
	}
	accepted, possible := vs.router.TestSend(in.Instance)
	switch {
	case !possible:
		return veto.TestImpossible
	case !accepted:
		return veto.TestFailed
	}
	return veto.TestPassed
}

// testUDP is testSend for advert_transport udp. It sends a query in place of an advert.
func (vs *Vetoes) testUDP(in *instance) veto.TestOutcome {
	for _, p := range vs.link.Routers() {
		if vs.link.SendQuery(p, in.settings.UDPPort, in.tag, uint64(vs.loop.Now()), veto.NodeID{}) == nil {
			return veto.TestPassed
		}
	}
	return veto.TestFailed
}
