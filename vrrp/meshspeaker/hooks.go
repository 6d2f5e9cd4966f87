package meshspeaker

import (
	"net/netip"

	"github.com/keepmesh/keepmesh/vrrp"
	"github.com/keepmesh/keepmesh/vrrp/dispute"
	"github.com/keepmesh/keepmesh/vrrp/packet"
	"github.com/keepmesh/keepmesh/vrrp/speaker"
	"github.com/keepmesh/keepmesh/vrrp/succession"
	"github.com/keepmesh/keepmesh/vrrp/veto"
)

// hooks implements speaker.Mesh, where the methods are documented. It is a separate type so that
// they do not become part of the Speaker's API.
type hooks struct{ s *Speaker }

func (h hooks) Configure(list []*speaker.Instance) { h.s.configure(list) }

func (h hooks) Retire() { h.s.retire() }

func (h hooks) Configured(now vrrp.Instant) {
	h.s.assignLeases(now)
	h.s.configureVetoes(now)
	h.s.configurePairs(now)
	h.s.trackLinks(now)
	h.s.restartSurveys(now)
}

func (h hooks) InstanceChanged(now vrrp.Instant, in *speaker.Instance) {
	h.s.reclassifyForeign(now, h.s.lookup(in.ID))
}

func (h hooks) LinksChanged() {
	h.s.trackOutages()
	h.s.noteDownLinks()
	h.s.trackLinks(h.s.loop.Now())
}

func (h hooks) SourceChanged(now vrrp.Instant, plain *speaker.Instance) {
	s, in := h.s, h.s.lookup(plain.ID)
	if s.leases != nil && in.hasHeartbeat() {
		s.leases.lansStale = true
		s.leases.needsFlush = true
	}
	s.vetoSelf(now, in)
}

func (h hooks) LinkOpen() bool { return h.s.peerLink != nil }

func (h hooks) Receive() { h.s.receiveDatagrams() }

func (h hooks) SendAdverts(adverts []*vrrp.SendAdvert) { h.s.sendAdverts(adverts) }

func (h hooks) AdvertSent(plain *speaker.Instance, priority uint8, err error) {
	s, in := h.s, h.s.lookup(plain.ID)
	switch {
	case in.veto == nil:
	case err != nil:
		s.vetoStep(s.loop.Now(), in, &veto.AdvertRefused{})
	case priority != 0:
		s.vetoStep(s.loop.Now(), in, &s.advertSent)
	}
}

func (h hooks) PacketReceived(now vrrp.Instant, dev string) {
	h.s.prober.LANCarries(now, dev)
	h.s.runProber(now)
}

func (h hooks) Close() {
	s := h.s
	s.AwaitHandovers(nil)
	s.leases.repeatReleases()
	s.leases.leave()
	s.closePeerLink()
}

func (h hooks) Classify(now vrrp.Instant, plain *speaker.Instance, a packet.Advert, shared packet.Shared, source netip.Addr) speaker.Origin {
	s, in := h.s, h.s.lookup(plain.ID)
	if !s.isForeign(now, in, shared, source) {
		return speaker.FromPeer
	}
	if s.handleForeignAdvert(now, in, &a, shared, source) {
		return speaker.FromForeignObeyed
	}
	return speaker.FromForeignIgnored
}

func (h hooks) WantsAddressLists() bool { return h.s.node.Suspect() || h.s.node.Unconfirmed() }

func (h hooks) NewSender(in *speaker.Instance) {
	if h.s.lookup(in.ID).leaseGroup != nil {
		h.s.leases.durationsStale = true // a router outside the mesh rules out short leases
	}
}

func (h hooks) AdmitAdvert(now vrrp.Instant, plain *speaker.Instance, a speaker.Advert) bool {
	s, in := h.s, h.s.lookup(plain.ID)
	if a.Priority == 0 {
		if a.Wire == vrrp.LAN && in.State == vrrp.Backup && in.Senders.HasSuccessor(a.Source) {
			return false
		}
		in.resignation = succession.Resignation{Source: a.Source, At: now}
		if in.State != vrrp.Active {
			in.successor.Forget(func(held dispute.Advert) bool { return held.Source == a.Source })
		}
	} else if a.Wire == vrrp.LAN && s.precedesResignation(now, in, a.Source) {
		return false
	}
	if w := in.pairing.watch; w != nil {
		w.Heard()
		w.Start(now)
	}
	if in.veto != nil {
		s.vetoAdvert = veto.Advert{Wire: a.Wire, From: a.Node, Source: a.Source, Priority: a.Priority}
		s.vetoStep(now, in, &s.vetoAdvert)
	}
	if in.settings.OwnerIgnore {
		return false // it came by the peer link; packet.Check has dropped those from the LAN
	}
	// The veto may ignore a member that is on another part of a split LAN. A master with a lease
	// never does, because a lease has one holder across all parts.
	ignoredByVeto := a.Wire == vrrp.Mesh && in.veto != nil && !in.veto.Listens(a.Node)
	leasedMaster := in.leaseGroup != nil && in.State == vrrp.Active
	if ignoredByVeto && !leasedMaster {
		return false
	}
	if a.Priority == 0 {
		return true
	}
	in.release.Succeeded()
	s.yieldIfExpired(now, in, a.Source)
	return s.admitRival(now, in, a)
}

func (h hooks) Resigned(now vrrp.Instant, in *speaker.Instance) {
	h.s.leases.watchVacancies(now)
	h.s.startElection(now, h.s.lookup(in.ID))
}

func (h hooks) AdmitEvent(ev vrrp.Event) bool {
	if changed, is := ev.(*vrrp.TrackerChanged); is {
		delete(h.s.failing, changed.ID)
	}
	if _, is := ev.(*vrrp.Stop); is && h.s.leases != nil {
		h.s.leases.handovers.stopping = true
	}
	return !h.s.refuseIfExpired(ev)
}

func (h hooks) FilterActions(actions []vrrp.Action) []vrrp.Action {
	return h.s.dropUnleasedAdverts(actions)
}

func (h hooks) WantHold(now vrrp.Instant, in *speaker.Instance, preempt bool) {
	h.s.wantHold(now, h.s.lookup(in.ID), preempt)
}

func (h hooks) Observe(now vrrp.Instant, action vrrp.Action) {
	s := h.s
	switch a := action.(type) {
	case *vrrp.StateChanged:
		in := s.lookup(a.Instance)
		in.hesitated = false
		if a.To == vrrp.Active {
			in.probes.TookOver()
			s.beginTerm(now, in, a.Cause.Code)
			s.warnOfOverdue(now, in)
		} else if a.From == vrrp.Active {
			s.endTerm(now, in, a.Inherited)
		}
		s.vetoSelf(now, in)
		if a.From == vrrp.Active && !a.Inherited {
			s.announceRelease(in)
		}
		if a.From == vrrp.Active && a.To == vrrp.Fault {
			s.probeAhead(now, in)
		}
		if a.From == vrrp.Fault && a.To == vrrp.Backup {
			s.faultCleared(now, in)
		}
	case *vrrp.PriorityChanged:
		in := s.lookup(a.Instance)
		s.vetoTimers(now, in)
		s.vetoSelf(now, in)
	case *vrrp.Note:
		if a.Kind == vrrp.IntervalLearnt {
			s.vetoTimers(now, s.lookup(a.Instance))
		}
	}
}

func (h hooks) Released(ids []vrrp.InstanceID) { h.s.leases.release(ids) }

func (h hooks) Deadlines() (timers, flush vrrp.Instant) {
	return vrrp.Earliest(h.s.timers.first(), h.s.pairs.deadline(), h.s.surveys.next), h.s.leases.deadline()
}

func (h hooks) RunTimers(now vrrp.Instant) {
	if late := h.s.loop.Overdue(now); late >= dispute.MinStall {
		h.s.stall = dispute.Stall{From: now.Add(-late), To: now}
	}
	h.s.runPairs(now)
	h.s.runTimers(now)
	h.s.runSurveys(now)
}

func (h hooks) Flush(now vrrp.Instant) bool { return h.s.leases.flush(now) }

func (h hooks) Flushed(now vrrp.Instant) { h.s.leases.releaseUnwanted(now) }
