package fencing

import (
	"net/netip"

	"github.com/keepmesh/keepmesh/internal/fencing/election"
	"github.com/keepmesh/keepmesh/internal/fencing/veto"
	"github.com/keepmesh/keepmesh/vrrp"
	"github.com/keepmesh/keepmesh/vrrp/packet"
	"github.com/keepmesh/keepmesh/vrrp/speaker"
)

// hooks implements speaker.Mesh, where the methods are documented. It is a separate type so that
// they do not become part of the Speaker's API.
type hooks struct{ s *Speaker }

func (h hooks) Configure(list []*speaker.Instance) { h.s.configure(list) }

func (h hooks) Retire() { h.s.retire() }

func (h hooks) Configured(now vrrp.Instant) {
	h.s.instances.regroup()
	for _, unit := range h.s.instances.units {
		chosen := h.s.choosePolicy(unit)
		for _, in := range unit {
			in.policy = chosen
		}
	}
	h.s.Quorum.assignGroups(now)
	h.s.applyMembers(now)
	h.s.LAN.trackLinks(now)
	h.s.LAN.restartSurveys(now)
}

func (h hooks) InstanceChanged(now vrrp.Instant, in *speaker.Instance) {
	h.s.Guard.reclassifyForeign(now, h.s.instances.lookup(in.ID))
}

func (h hooks) LinksChanged() {
	h.s.Guard.trackOutages()
	h.s.link.NoteDownLinks()
	h.s.LAN.trackLinks(h.s.loop.Now())
	h.s.Vetoes.updateLinks()
	h.s.Guard.updateExemptions()
	h.s.Vetoes.updateSlowPreempt()
}

func (h hooks) SourceChanged(now vrrp.Instant, plain *speaker.Instance) {
	s, in := h.s, h.s.instances.lookup(plain.ID)
	s.lansStale = true
	s.Vetoes.updateSelf(now, in)
}

func (h hooks) LinkOpen() bool { return h.s.link.IsOpen() }

func (h hooks) Receive() { h.s.link.Receive() }

func (h hooks) SendAdverts(adverts []*vrrp.SendAdvert) { h.s.sendAdverts(adverts) }

func (h hooks) AdvertSent(plain *speaker.Instance, priority uint8, err error) {
	s, in := h.s, h.s.instances.lookup(plain.ID)
	switch {
	case in.veto == nil:
	case err != nil:
		s.Vetoes.step(s.loop.Now(), in, &veto.AdvertRefused{})
	case priority != 0:
		s.Vetoes.step(s.loop.Now(), in, &s.advertSent)
	}
}

func (h hooks) PacketReceived(now vrrp.Instant, dev string) {
	h.s.LAN.prober.LANCarries(now, dev)
	h.s.LAN.runProber(now)
}

func (h hooks) Close() {
	s := h.s
	s.Quorum.AwaitHandovers(nil)
	s.Quorum.repeatReleases()
	s.Quorum.leave()
	s.closePeerLink()
}

func (h hooks) Classify(now vrrp.Instant, plain *speaker.Instance, a packet.Advert, shared packet.Shared, source netip.Addr) speaker.Origin {
	s, in := h.s, h.s.instances.lookup(plain.ID)
	if !s.Guard.isForeign(now, in, shared, source) {
		return speaker.FromPeer
	}
	if s.Guard.handleForeignAdvert(now, in, &a, shared, source) {
		return speaker.FromForeignObeyed
	}
	return speaker.FromForeignIgnored
}

func (h hooks) WantsAddressLists() bool { return h.s.node.Suspect() || h.s.node.Unconfirmed() }

func (h hooks) NewSender(in *speaker.Instance) { h.s.Quorum.noteSender(h.s.instances.lookup(in.ID)) }

func (h hooks) AdmitAdvert(now vrrp.Instant, plain *speaker.Instance, a speaker.Advert) bool {
	s, in := h.s, h.s.instances.lookup(plain.ID)
	if a.Priority == 0 {
		if a.Wire == vrrp.LAN && in.State == vrrp.Backup && in.Senders.HasSuccessor(a.Source) {
			return false
		}
		in.resignation = election.Resignation{Source: a.Source, At: now}
		s.Availability.noteResignation(in, a.Source)
	} else if a.Wire == vrrp.LAN && s.Elections.precedesResignation(now, in, a.Source) {
		return false
	}
	s.Availability.noteAdvert(now, in)
	if in.veto != nil {
		s.vetoAdvert = veto.Advert{Wire: a.Wire, From: a.Node, Source: a.Source, Priority: a.Priority, Interval: a.Interval}
		s.Vetoes.step(now, in, &s.vetoAdvert)
	}
	if in.settings.OwnerIgnore {
		return false // it came by the peer link; packet.Check has dropped those from the LAN
	}
	// The veto may ignore a member that is on another part of a split LAN. A master with a lease
	// never does, because a lease has one holder across all parts.
	ignoredByVeto := a.Wire == vrrp.Mesh && in.veto != nil && !in.veto.Listens(a.Node)
	leasedMaster := in.policy.usesLeases() && in.State == vrrp.Active
	if ignoredByVeto && !leasedMaster {
		return false
	}
	if a.Priority == 0 {
		return true
	}
	in.release.Succeeded()
	return in.policy.admitRival(now, in, a)
}

func (h hooks) Resigned(now vrrp.Instant, in *speaker.Instance) {
	h.s.Quorum.watchVacancies(now)
	h.s.Elections.start(now, h.s.instances.lookup(in.ID))
}

func (h hooks) AdmitEvent(ev vrrp.Event) bool {
	if changed, is := ev.(*vrrp.TrackerChanged); is {
		h.s.Elections.forgetFailing(changed.ID)
	}
	if _, is := ev.(*vrrp.Stop); is {
		h.s.Quorum.noteStop()
	}
	return !h.s.Quorum.refuseIfExpired(ev)
}

func (h hooks) FilterActions(actions []vrrp.Action) []vrrp.Action {
	return h.s.Quorum.dropUnleasedAdverts(actions)
}

func (h hooks) WantHold(now vrrp.Instant, in *speaker.Instance, preempt bool) {
	h.s.wantHold(now, h.s.instances.lookup(in.ID), preempt)
}

func (h hooks) Observe(now vrrp.Instant, action vrrp.Action) {
	s := h.s
	switch a := action.(type) {
	case *vrrp.StateChanged:
		in := s.instances.lookup(a.Instance)
		in.hesitated = false
		if a.To == vrrp.Active {
			in.probes.TookOver()
			s.Availability.beginTerm(now, in, a.Cause.Code)
			s.Quorum.warnOfOverdue(now, in)
		} else if a.From == vrrp.Active {
			s.Availability.endTerm(now, in, a.Inherited)
		}
		s.Vetoes.updateTimers(now, in) // a change of state can reset the learnt interval
		s.Vetoes.updateSelf(now, in)
		if a.From == vrrp.Active && !a.Inherited {
			in.policy.announceRelease(in)
		}
		if a.From == vrrp.Active && a.To == vrrp.Fault {
			s.Availability.probeAhead(now, in)
		}
		if a.From == vrrp.Fault && a.To == vrrp.Backup {
			in.policy.faultCleared(now, in)
		}
	case *vrrp.PriorityChanged:
		in := s.instances.lookup(a.Instance)
		s.Vetoes.updateTimers(now, in)
		s.Vetoes.updateSelf(now, in)
	case *vrrp.Note:
		if a.Kind == vrrp.IntervalLearnt {
			s.Vetoes.updateTimers(now, s.instances.lookup(a.Instance))
		}
	}
}

func (h hooks) Released(ids []vrrp.InstanceID) { h.s.Quorum.release(ids) }

func (h hooks) Deadlines() (timers, flush vrrp.Instant) {
	return vrrp.Earliest(h.s.timers.heap.first(), h.s.Availability.pairs.deadline(), h.s.LAN.surveys.next), h.s.Quorum.deadline()
}

func (h hooks) RunTimers(now vrrp.Instant) {
	h.s.Availability.noteStall(now)
	h.s.Availability.runPairs(now)
	h.s.runTimers(now)
	h.s.LAN.runSurveys(now)
}

func (h hooks) Flush(now vrrp.Instant) bool {
	if h.s.lansStale {
		h.s.lansStale = false
		h.s.serveLANs()
	}
	return h.s.Quorum.flush(now)
}

func (h hooks) Flushed(now vrrp.Instant) { h.s.Quorum.releaseUnwanted(now) }
