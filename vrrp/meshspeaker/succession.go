package meshspeaker

import (
	"net/netip"
	"slices"

	"github.com/keepmesh/keepmesh/reasoncode"
	"github.com/keepmesh/keepmesh/vrrp"
	"github.com/keepmesh/keepmesh/vrrp/heir"
	"github.com/keepmesh/keepmesh/vrrp/succession"
	"github.com/keepmesh/keepmesh/vrrp/veto"
)

// This file runs the elections of package succession.

// self describes the instance to package succession.
func (in *instance) self() succession.Self {
	return succession.Self{
		State: in.State, Priority: in.Priority, Source: in.Source,
		Interval: in.Config.AdvertInterval, Senders: in.Senders, Leased: in.leaseGroup != nil,
	}
}

// handleReleased takes a member's message that it has removed the instance's addresses.
func (s *Speaker) handleReleased(now vrrp.Instant, in *instance, p *peer) {
	if in.leaseGroup != nil {
		s.leases.holder.RetryNow(in.leaseGroup.id)
		s.leases.needsFlush = true
		s.leases.noteFreed(now, in.leaseGroup, p)
	}
	in.releaseHeardAt = now
	in.election.Released(now, succession.Member{Node: p.Node, Sources: p.Sources})
	s.startElection(now, in)
	if !s.justSucceeded(now, in, p) {
		s.reannounce(now, in)
	}
}

// startElection asks the other members whether this node is next, once the holder has both resigned
// and released the addresses.
func (s *Speaker) startElection(now vrrp.Instant, in *instance) {
	if s.peerLink == nil || !in.election.CanStart(now, in.self(), s.isMemberSource) {
		return
	}
	s.elections++
	query, won := in.election.Start(now, s.candidate(in), s.peerLink.peerIDs(), s.elections)
	s.continueElection(now, in, &query, won)
}

// faultCleared lets a lease group that has left FAULT take over without waiting for VRRP's timer, if
// its holder has fallen silent or it has none.
func (s *Speaker) faultCleared(now vrrp.Instant, g *leaseGroup) {
	if g == nil || s.peerLink == nil || len(g.addresses) == 0 || !g.isPlainBackup() {
		return
	}
	l, in := s.leases, g.instances[0]
	g.resigned = false
	g.vacancy.recoveredAt = now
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
	if !leaseDecides || !succession.IsVacant(now, in.self(), s.isMemberSource) {
		return
	}
	s.elections++
	query, won := in.election.StartAfterFault(now, s.candidate(in), s.peerLink.peerIDs(), s.elections)
	s.continueElection(now, in, &query, won)
}

// electionDue serves the timer of an instance's election.
func (s *Speaker) electionDue(now vrrp.Instant, in *instance) {
	if at := in.election.Deadline(); at != 0 && at <= now {
		query, won := in.election.Due(now, s.candidate(in))
		s.continueElection(now, in, &query, won)
	}
}

// continueElection carries out the result of a step of the election.
func (s *Speaker) continueElection(now vrrp.Instant, in *instance, query *veto.Ask, won bool) {
	switch {
	case !won:
		s.sendVetoMessage(in, query)
	case !in.election.AfterFault():
		s.Enqueue(&vrrp.Succeed{Instance: in.ID})
	case in.leaseGroup != nil && in.leaseGroup.isPlainBackup():
		s.permit(now, in, false, &veto.Takeover{Code: reasoncode.FaultCleared, Reason: "the fault has cleared, and no other node holds the lease"})
	}
	s.schedule(in)
}

// replyRetries is for how many retries an election under the quorum policy waits for a nearby member.
const replyRetries = 3

// candidate is in.self with the rules of the instance's elections.
func (s *Speaker) candidate(in *instance) succession.Self {
	self := in.self()
	self.Chance = s.chance(in)
	if in.leaseGroup != nil {
		self.Retry = s.leases.holder.Retry()
		for _, p := range s.peers() {
			self.ReplyTimeout = max(self.ReplyTimeout, replyRetries*self.Retry+2*s.leases.holder.Distance(p.Node))
		}
		if in.leaseGroup.short != 0 {
			// One late answer makes a member seem far away, and any backup may claim the vacancy after this.
			self.ReplyTimeout = min(self.ReplyTimeout, heir.MajorityHeardFor(self.Retry))
		}
	}
	return self
}

// chance tells from an instance's priority override whether this node is meant to take over.
func (s *Speaker) chance(in *instance) succession.Chance {
	view, _ := s.Instance(in.ID)
	raises := func(c vrrp.Contribution) bool {
		return (c.ID == vrrp.SpreadTracker || c.ID == vrrp.OperatorTracker) && c.Amount > 0
	}
	switch {
	case slices.ContainsFunc(view.Contributions, raises):
		return succession.Favourite
	case in.settings.Pooled:
		return succession.Underdog
	}
	return succession.Unknown
}

// handleAnswer passes a member's answer to the election or to the veto machine, whichever asked.
func (s *Speaker) handleAnswer(now vrrp.Instant, in *instance, a *veto.Answer) {
	if !succession.IsReply(a) {
		s.vetoStep(now, in, a)
		return
	}
	self := s.candidate(in)
	won := in.election.Reply(now, self, a)
	query := in.election.Next(now, self)
	s.continueElection(now, in, &query, won)
}

// precedesResignation reports whether an advert on the LAN is older than its sender's resignation.
func (s *Speaker) precedesResignation(now vrrp.Instant, in *instance, source netip.Addr) bool {
	leased := in.State == vrrp.Active && in.leaseGroup != nil && in.leaseGroup.until > now
	return in.resignation.Overtook(now, in.self(), leased, source, s.isMemberSource)
}
