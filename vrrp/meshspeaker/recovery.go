package meshspeaker

import (
	"slices"

	"github.com/keepmesh/keepmesh/reasoncode"
	"github.com/keepmesh/keepmesh/vrrp"
	"github.com/keepmesh/keepmesh/vrrp/pair"
	"github.com/keepmesh/keepmesh/vrrp/succession"
	"github.com/keepmesh/keepmesh/vrrp/vacancy"
	"github.com/keepmesh/keepmesh/vrrp/veto"
)

// This file runs the election for addresses that no node holds, and carries out the decisions of
// package vacancy for its winner.

// faultCleared lets a unit that has left FAULT take over without waiting for VRRP's timer, if its
// holder has fallen silent or it has none.
func (s *Speaker) faultCleared(now vrrp.Instant, in *instance) {
	if g := in.leaseGroup; g != nil {
		s.leaseRecovered(now, g)
	} else {
		s.seekVacancy(now, in)
	}
}

// leaseRecovered is faultCleared under the quorum policy.
func (s *Speaker) leaseRecovered(now vrrp.Instant, g *leaseGroup) {
	if s.peerLink == nil || len(g.addresses) == 0 || !g.isPlainBackup() {
		return
	}
	l, in := s.leases, g.instances[0]
	g.resigned = false
	g.vacancy.Recovered(now)
	l.watchVacancies(now)
	for _, p := range s.peerLink.peers {
		if p.holder.Suspected {
			l.becomeHeir(now, g, p)
		}
	}
	// The lease proves nothing about a holder that needs none, and such a holder may not have been
	// heard yet after the first start.
	hasHistory := len(in.Senders) > 0 || l.voter.Epoch(g.addresses[0]) > 0
	leaseDecides := hasHistory && !l.holdOnMeshLoss && !s.node.Suspect()
	if leaseDecides && succession.IsVacant(now, in.self(), s.isMemberSource) {
		s.startVacancyElection(now, in)
	}
}

// seekVacancy starts the election for a unit with a timed speed and no lease, if it may be free.
func (s *Speaker) seekVacancy(now vrrp.Instant, in *instance) {
	if !in.pairing.timed || s.peerLink == nil {
		return
	}
	for _, m := range slices.Backward(in.unit) { // the last member is the last to change its state
		if u := s.unleased(now, m); m.State != vrrp.Backup || !u.MayBeFree(now) {
			return
		}
	}
	s.startVacancyElection(now, in.unit[0])
}

// probeAhead lets a holder whose only peer is silent probe the LAN as it enters FAULT, so that a short
// fault does not cost the time of those probes as well.
func (s *Speaker) probeAhead(now vrrp.Instant, in *instance) {
	peers := s.peers()
	if in.pairing.timed && len(peers) == 1 && in.linkUpAt != 0 && vacancy.ProbesAhead(now, peers[0].onLAN.LastHeard) {
		s.requestSurvey(now, in)
	}
}

func (s *Speaker) startVacancyElection(now vrrp.Instant, in *instance) {
	s.elections++
	in.wonVacancy = false
	query, won := in.election.StartAfterFault(now, s.candidate(in), s.peerLink.peerIDs(), s.elections)
	s.continueElection(now, in, &query, won)
}

// vacancyWon is called when no member holds the addresses or goes first, as far as they have replied.
func (s *Speaker) vacancyWon(now vrrp.Instant, in *instance) {
	switch g := in.leaseGroup; {
	case g == nil:
		u := s.unleased(now, in)
		s.fillVacancy(now, in, u.EarlierFinding(now, in.found, in.foundAt))
	case g.isPlainBackup():
		s.permit(now, in, false, &veto.Takeover{Code: reasoncode.FaultCleared, Reason: "the fault has cleared, and no other node holds the lease"})
	}
}

// fillVacancy continues after a unit without a lease has won the election. found is pair.Pending
// before the survey.
func (s *Speaker) fillVacancy(now vrrp.Instant, first *instance, found pair.Finding) {
	first.wonVacancy = false
	step, silence := vacancy.TakeOver, s.electionSilence(now, first)
	for _, in := range first.unit {
		if in.State != vrrp.Backup || !in.pairing.timed {
			return
		}
		u := s.unleased(now, in)
		step = max(step, u.Decide(now, silence, found))
	}
	switch step {
	case vacancy.Wait:
	case vacancy.Probe:
		first.wonVacancy = true
		s.requestSurvey(now, first)
	case vacancy.TakeOver:
		if s.waitsForDupCheck(now, first) {
			first.wonVacancy, first.found = true, found
			return
		}
		takeover := &veto.Takeover{Code: reasoncode.FaultCleared, Reason: "the fault has cleared, and no other node holds the address"}
		if v, _ := s.Instance(first.ID); v.Since < first.freedAt {
			takeover = &veto.Takeover{Code: reasoncode.HolderReleased, Reason: "no node holds the address"}
		}
		s.takeOverUnit(now, first.unit, found, takeover)
	}
}

// electionSilence describes the members that the instance's last election has skipped.
func (s *Speaker) electionSilence(now vrrp.Instant, in *instance) vacancy.Silence {
	var lastHeard []vrrp.Instant
	for _, node := range in.election.Skipped() {
		if p := s.peerLink.peer(node); p != nil {
			lastHeard = append(lastHeard, max(p.onLAN.LastHeard, in.createdAt))
		}
	}
	return vacancy.SilenceOf(now, lastHeard)
}

// SetFailing records whether a check that still counts as up has failed its last run.
func (s *Speaker) SetFailing(id vrrp.TrackerID, failing bool) {
	if failing {
		s.failing[id] = true
		return
	}
	if !s.failing[id] {
		return
	}
	delete(s.failing, id)
	now := s.loop.Now()
	for _, in := range s.instances {
		if in != nil && in.hesitated {
			s.succeed(now, in)
		}
	}
	s.Settle(now)
}

// succeed ends the Skew_Time of a backup that has won the election after a resignation.
func (s *Speaker) succeed(now vrrp.Instant, in *instance) {
	in.hesitated = s.hesitates(now, in)
	if !in.hesitated {
		s.Enqueue(&vrrp.Succeed{Instance: in.ID})
	}
}

// hesitates reports whether a backup waits for the next result of a failing check before it takes over.
func (s *Speaker) hesitates(now vrrp.Instant, in *instance) bool {
	if len(s.failing) == 0 {
		return false
	}
	mayFault := func(c vrrp.Contribution) bool { return c.Weight == 0 && !c.Reverse && s.failing[c.ID] }
	backup := vacancy.Successor{
		ResignedAt: in.resignation.At,
		Peers:      len(s.peers()),
		Timed:      in.pairing.timed || in.leaseGroup != nil && in.leaseGroup.speed.IsTimed(),
	}
	v, _ := s.Instance(in.ID)
	backup.Failing = slices.ContainsFunc(v.Contributions, mayFault)
	return backup.Hesitates(now)
}

// unleased describes an instance without a lease to package vacancy.
func (s *Speaker) unleased(now vrrp.Instant, in *instance) vacancy.Unleased {
	return vacancy.Unleased{History: in.history(), ListeningSince: in.linkUpAt, HasOutsider: s.hasOutsider(now, in)}
}

func (in *instance) history() vacancy.History {
	last, _ := in.Senders.Latest()
	return vacancy.History{Last: last, Interval: in.Config.AdvertInterval, HeldUntil: in.heldUntil, FreedAt: in.freedAt}
}

// trackLinks records since when the link of each instance has been up.
func (s *Speaker) trackLinks(now vrrp.Instant) {
	for _, in := range s.instances {
		switch {
		case in == nil:
		case !s.links[in.dev()].Up:
			in.linkUpAt = 0
		case in.linkUpAt == 0:
			in.linkUpAt = now
		}
	}
}
