package meshspeaker

import (
	"net/netip"
	"slices"
	"time"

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

// handleReleased takes a member's message that it has removed the instance's addresses, and ran its
// MASTER scripts age ago.
func (s *Speaker) handleReleased(now vrrp.Instant, in *instance, p *peer, age time.Duration) {
	lacksResignation := heir.AdvertisedLast(in.Senders, p.Node, p.Sources)
	if lacksResignation {
		in.freedAt = now
	}
	if in.leaseGroup != nil {
		s.leases.holder.RetryNow(in.leaseGroup.id)
		s.leases.needsFlush = true
		s.leases.noteFreed(now, in.leaseGroup, p)
	}
	if age == overdueAge {
		s.noteOverdue(now, in, p)
	}
	hadTwoHolders := s.outlast(now, in, p, age)
	in.releaseHeardAt = now
	in.election.Released(now, succession.Member{Node: p.Node, Sources: p.Sources})
	s.startElection(now, in)
	if first := in.unit[0]; lacksResignation && !first.election.IsRunning() && !first.wonVacancy {
		s.seekVacancy(now, in)
	}
	if !hadTwoHolders && !s.justSucceeded(now, in, p) {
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
		s.succeed(now, in)
	default:
		s.vacancyWon(now, in)
	}
	s.schedule(in)
}

// replyRetries is for how many retries an election under the quorum policy waits for a nearby member.
const replyRetries = 3

// candidate is in.self with the rules of the instance's elections.
func (s *Speaker) candidate(in *instance) succession.Self {
	self := in.self()
	self.Chance = s.chance(in)
	if in.Config.NoPreempt {
		self.LastHolder = s.lastHolder(in)
	}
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

// lastHolder returns the node that has held an instance last, if that is this node or a member.
func (s *Speaker) lastHolder(in *instance) succession.LastHolder {
	history := in.history()
	if history.HeldLast() {
		return succession.LastHolder{IsSelf: true}
	}
	for _, p := range s.peers() {
		if history.Last.Node == p.Node || slices.Contains(p.Sources, history.Last.Source) {
			return succession.LastHolder{Member: p.Node}
		}
	}
	return succession.LastHolder{}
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
