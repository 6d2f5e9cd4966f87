package meshspeaker

import (
	"net/netip"
	"slices"
	"time"

	"github.com/keepmesh/keepmesh/reasoncode"
	"github.com/keepmesh/keepmesh/vrrp"
	"github.com/keepmesh/keepmesh/vrrp/dispute"
	"github.com/keepmesh/keepmesh/vrrp/pair"
	"github.com/keepmesh/keepmesh/vrrp/speaker"
	"github.com/keepmesh/keepmesh/vrrp/veto"
	"github.com/keepmesh/keepmesh/vrrp/wire"
)

// This file gathers the evidence for package dispute, and carries out its decisions.

const (
	// reminderGap is the least time between two reactions to a member's signs of life.
	reminderGap = 100 * time.Millisecond
	// resolveGap is the least time between two probes that make the kernel learn a rival's MAC address.
	resolveGap = time.Second
	// findingLifetime is how long after the survey that allowed a takeover its result still counts.
	findingLifetime = pair.ProbeTime
)

// follow records a member's advert on the peer link.
func (in *instance) follow(p *peer, source netip.Addr, priority uint8) {
	if priority != 0 && !in.leased {
		in.successor.Followed(dispute.Advert{Node: p.Node, Source: source, Priority: priority, Sent: p.lastSent})
	}
}

// beginTerm is called when an instance has become MASTER.
func (s *Speaker) beginTerm(now vrrp.Instant, in *instance, cause reasoncode.Code) {
	in.incumbent.TookOver(now)
	in.release.Promoted(now)
	last, _ := in.Senders.Latest()
	preempts := cause == reasoncode.Preempted || cause == reasoncode.LANRestored
	plainVRRP := in.leased || in.veto == nil || s.hasOutsider(now, in)
	in.successor.Forget(func(a dispute.Advert) bool { return plainVRRP || preempts && a.Source == last.Source })
	in.successor.TookOver(max(now, s.announcingUntil(in)), s.prober.MissesGateway(now, in.probes))
	if !in.successor.IsOpen() {
		return
	}
	s.disputed = true
	if now.Sub(in.foundAt) < findingLifetime && in.found.IsGone() {
		in.successor.Probed(now, s.discount(in, in.found))
	}
	s.applyCutOff(now, in)
}

// resumeTerm is beginTerm for a master that continues after a restart. Its rivals are not handed over.
func (s *Speaker) resumeTerm(in *instance) {
	if v, _ := s.Instance(in.ID); v.State == vrrp.Active {
		in.incumbent.TookOver(v.Since)
		in.release.Promoted(v.Since)
		in.successor.TookOver(0, false)
	}
}

// endTerm is called when an instance has stopped being MASTER. inherited says that another instance of
// this node keeps the addresses.
func (s *Speaker) endTerm(now vrrp.Instant, in *instance, inherited bool) {
	in.heldUntil = now
	if !inherited {
		in.release.Left(now, in.pairing.timed, in.successor.IsOpen())
	}
	in.successor.Left()
	in.assignment = Unassigned
	in.incumbent = dispute.Incumbent{}
	s.applyCutOff(now, in)
}

// surveyHeldPorts lets a holder whose backups are silent find out whether it is cut off itself. Only that
// or a stall makes it concede to a successor afterwards.
func (s *Speaker) surveyHeldPorts(now vrrp.Instant) {
	for _, in := range s.instances {
		if in != nil && in.isIncumbent() && !in.leased && in.veto != nil {
			s.requestSurvey(now, in)
		}
	}
}

// isIncumbent reports whether the instance is MASTER, and has replaced no node that may still hold.
func (in *instance) isIncumbent() bool { return in.State == vrrp.Active && !in.successor.IsOpen() }

// discount weakens a successor's finding if its gateway has never replied. The previous holder cannot
// know that, and takes the same gateway's silence for a fault of its own port.
func (s *Speaker) discount(in *instance, found pair.Finding) pair.Finding {
	if found == pair.GoneLocally && s.prober.HasDefaultRoute(in.probes) {
		return pair.Unknown
	}
	return found
}

// takeProof takes the result of a successor's survey.
func (s *Speaker) takeProof(now vrrp.Instant, in *instance, found pair.Finding) {
	if in.assignment != Unassigned {
		return
	}
	if announce := in.successor.Probed(now, s.discount(in, found)); announce {
		s.announceAgain(now, in)
	}
	s.applyCutOff(now, in)
}

// applyCutOff gives a successor that may be cut off its beacon and the lowest priority. It keeps its
// priority where a third node would otherwise preempt it.
func (s *Speaker) applyCutOff(now vrrp.Instant, in *instance) {
	in.beacon.Set(now, in.pairing.timed && in.successor.IsCutOff(), len(s.instances))
	s.schedule(in)
	if !in.tentative.byDispute {
		in.tentative.usual = in.Priority
	}
	staysMaster := in.Config.NoPreempt || len(s.peers()) == 1
	usual := max(in.tentative.usual, in.Config.Priority)
	s.setTentative(in, &in.tentative.byDispute, in.assignment == AssignedElsewhere || staysMaster && in.successor.MustLose(usual, in.Source))
}

// tentative has an instance's reasons to use the lowest priority.
type tentative struct {
	byVeto, byDispute bool
	usual             uint8 // its effective priority before byDispute was set
}

// setTentative sets or clears one of those reasons. The Router applies them to the whole unit.
func (s *Speaker) setTentative(in *instance, reason *bool, on bool) {
	if *reason == on {
		return
	}
	*reason = on
	hasReason := func(m *instance) bool { return m.tentative.byVeto || m.tentative.byDispute }
	s.Enqueue(&vrrp.Tentative{Instance: in.ID, On: on || slices.ContainsFunc(in.unit, hasReason), Reason: in.assignment.reason()})
}

// mayInsist reports whether a successor may use its proof. Where a provider sends it the clients, it may even
// if it is not healthy, because a planned move to a better node costs them less.
func (s *Speaker) mayInsist(in *instance) bool {
	return in.assignment == AssignedHere || s.isHealthy(in)
}

// isHealthy reports whether an instance has the current configuration as far as is known, and no failed
// check or override lowers its priority.
func (s *Speaker) isHealthy(in *instance) bool {
	if !s.node.MayPreempt() || in.outdated.Yields(&s.node) {
		return false
	}
	v, _ := s.Instance(in.ID)
	return !slices.ContainsFunc(v.Contributions, func(c vrrp.Contribution) bool {
		lacksBonus := c.Weight > 0 && !c.Reverse && c.State == vrrp.Down
		return c.Amount < 0 || lacksBonus
	})
}

// admitRival reports whether another master's advert goes on to the Router now.
func (s *Speaker) admitRival(now vrrp.Instant, in *instance, a speaker.Advert) bool {
	if in.State != vrrp.Active || in.leased || in.veto == nil || a.Priority == vrrp.Owner {
		return true
	}
	if veto.Outranks(a.Priority, a.Source, in.Priority, in.Source) {
		if p := s.peerLink.peer(a.Node); p != nil {
			in.successor.Advertised(a.Source, p.lastSent)
		}
		ignored := in.successor.Ignores(now, a.Source, in.Config.AdvertInterval, s.mayInsist(in))
		s.schedule(in)
		return !ignored
	}
	isMember := a.Node != (veto.NodeID{}) || s.isMemberSource(a.Source)
	if !isMember || in.successor.HasReplaced(a.Source) {
		return true
	}
	waits, first := in.incumbent.Defers(now, in.Config.AdvertInterval)
	if first {
		in.deferred = vrrp.Advert{Instance: in.ID, Wire: a.Wire, Source: a.Source, Priority: a.Priority, Interval: a.Interval}
		s.Inject(&vrrp.ExtraAdvert{Instance: in.ID})
		s.schedule(in)
	}
	return !waits
}

// rejectDeferred passes the advert that admitRival has held back to the Router.
func (s *Speaker) rejectDeferred(in *instance) {
	a := in.deferred
	if in.incumbent.EndWait() && veto.Outranks(in.Priority, in.Source, a.Priority, a.Source) {
		s.Enqueue(&a)
	}
}

// RestrainedUntil returns until when a master must not announce its addresses, because it may be about
// to learn that it was replaced.
func (s *Speaker) RestrainedUntil(id vrrp.InstanceID) vrrp.Instant {
	in := s.lookup(id)
	if in == nil || in.leased || len(s.peers()) == 0 {
		return 0
	}
	return max(in.incumbent.Deadline(), s.stall.To.Add(dispute.Restraint))
}

// remind reacts to a datagram of a member. It notifies the member of the instances in which this node
// has replaced it, or has held and released the addresses without its knowledge.
func (s *Speaker) remind(now vrrp.Instant, p *peer) {
	if !s.disputed || p.Witness || now.Sub(p.remindedAt) < reminderGap {
		return
	}
	p.remindedAt = now
	s.disputed = false
	for _, in := range s.instances {
		if in == nil {
			continue
		}
		switch {
		case !in.successor.Knows(p.Node):
		case in.State == vrrp.Active:
			s.sendNotice(now, in, p)
		case in.release.Settle():
			s.sendReleased(in)
		}
		s.disputed = s.disputed || in.successor.IsOpen() || in.release.IsOwed()
	}
}

// sendNotice tells a member that this node has replaced it, unless that member serves another part
// of a split LAN.
func (s *Speaker) sendNotice(now vrrp.Instant, in *instance, p *peer) {
	if in.veto == nil || !in.veto.Listens(p.Node) {
		return
	}
	if notice, due := in.successor.Notice(now, p.Node, p.lastSent, s.mayInsist(in)); due {
		s.sendVetoMessage(in, &veto.Ask{To: []veto.NodeID{p.Node}, Nonce: uint64(notice)})
	}
}

// resolve probes a rival, because the kernel has given up on its MAC address during the silence and
// repeats its own request only once a second.
func (s *Speaker) resolve(now vrrp.Instant, in *instance, p *peer) {
	if now.Sub(p.resolvedAt) < resolveGap {
		return
	}
	p.resolvedAt = now
	for _, a := range p.Addrs {
		if inside(a.Addr(), s.links[in.dev()]) {
			s.prober.Resolve(now, in.dev(), a.Addr())
		}
	}
}

// handleNotice takes a notice or its answer, and reports whether nothing is left to do for the message.
func (s *Speaker) handleNotice(now vrrp.Instant, in *instance, p *peer, msg *wire.Message) bool {
	notice := dispute.Notice(msg.Nonce)
	switch {
	case msg.Type == wire.TypeQuery:
		return in.State == vrrp.Active && !in.leased && s.judgeNotice(now, in, p, notice)
	case msg.Answer.Kind != veto.Holding:
		s.rivalReleased(now, in, p)
	default:
		in.successor.Refused(p.Node, notice)
		s.Enqueue(&vrrp.ExtraAdvert{Instance: in.ID}) // the priorities decide
		s.schedule(in)
	}
	return true
}

// judgeNotice carries out a master's verdict, and returns false if that is the veto's usual answer.
func (s *Speaker) judgeNotice(now vrrp.Instant, in *instance, p *peer, notice dispute.Notice) bool {
	v, _ := s.Instance(in.ID)
	term := dispute.Term{
		Since: v.Since, Interval: in.Config.AdvertInterval, Stall: s.stall, LANFailedAt: in.lanFailedAt,
		IsOwner: in.Config.Priority == vrrp.Owner,
	}
	switch in.incumbent.Judge(now, notice, term) {
	case dispute.Stay:
		return false
	case dispute.Expired: // a holder that has been cut off may send no adverts on the peer link
		s.sendVetoMessage(in, &veto.Ask{To: []veto.NodeID{p.Node}})
	case dispute.Concede:
		s.Inject(&vrrp.Replaced{Instance: in.ID, Reason: p.Name + " took over while this node was silent, and serves the clients"})
	}
	return true
}

// rivalReleased records that a member does not hold. If both nodes may have held, this one announces
// that it has stayed, and the result is true.
func (s *Speaker) rivalReleased(now vrrp.Instant, in *instance, p *peer) (won bool) {
	if !in.successor.Released(now, p.Node, p.lastSent) {
		return false
	}
	s.applyCutOff(now, in)
	s.Enqueue(&vrrp.ExtraAdvert{Instance: in.ID})
	s.announceAgain(now, in)
	return true
}

// outlast takes a member's message that it has released the addresses, and ran its MASTER scripts age
// ago. It reports whether that ends a time with two holders.
func (s *Speaker) outlast(now vrrp.Instant, in *instance, p *peer, age time.Duration) (won bool) {
	won = s.rivalReleased(now, in, p)
	if in.State != vrrp.Active || in.leased {
		return won
	}
	s.rejectDeferred(in)
	if !in.incumbent.Outlasted(now, age) {
		return won
	}
	if !won {
		s.announceAgain(now, in)
	}
	s.host.Event(reasoncode.RivalReleased, in.ID, p.Name+" was MASTER too, and has released the address. Announcing it and running the MASTER scripts again.")
	in.release.Promoted(now)
	s.host.Promote(in.ID)
	return true
}

func (in *instance) disputeDeadline() vrrp.Instant {
	return vrrp.Earliest(in.successor.Deadline(), in.successor.ProbeAt(), in.incumbent.Deadline(), in.release.Deadline(), in.beacon.Deadline())
}

// disputeDue serves the timers of disputeDeadline.
func (s *Speaker) disputeDue(now vrrp.Instant, in *instance) {
	isDue := func(at vrrp.Instant) bool { return at != 0 && at <= now }
	if isDue(in.successor.ProbeAt()) {
		in.successor.Probing()
		s.requestSurvey(now, in)
	}
	if isDue(in.incumbent.Deadline()) {
		s.rejectDeferred(in)
	}
	if isDue(in.release.Deadline()) {
		in.release.Repeat(now)
		s.sendReleased(in)
	}
	if isDue(in.beacon.Deadline()) {
		in.beacon.Sent(now)
		s.Enqueue(&vrrp.ExtraAdvert{Instance: in.ID})
	}
	rivals, unanswered := in.successor.Due(now)
	for _, node := range rivals {
		if p := s.peerLink.peer(node); p != nil {
			s.resolve(now, in, p)
			s.sendNotice(now, in, p)
		}
	}
	if unanswered {
		s.Enqueue(&vrrp.ExtraAdvert{Instance: in.ID})
	}
}

// forgetFormerRivals drops the rivals that are no longer members, and all of an instance with a lease.
func (s *Speaker) forgetFormerRivals(now vrrp.Instant, in *instance) {
	in.successor.Forget(func(a dispute.Advert) bool { return in.leased || s.peerLink.peer(a.Node) == nil })
	s.applyCutOff(now, in)
}
