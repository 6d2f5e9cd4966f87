package fencing

import (
	"net/netip"
	"slices"
	"time"

	"github.com/keepmesh/keepmesh/internal/fencing/pair"
	"github.com/keepmesh/keepmesh/internal/fencing/twoholders"
	"github.com/keepmesh/keepmesh/internal/fencing/veto"
	"github.com/keepmesh/keepmesh/internal/fencing/wire"
	"github.com/keepmesh/keepmesh/reasoncode"
	"github.com/keepmesh/keepmesh/vrrp"
	"github.com/keepmesh/keepmesh/vrrp/speaker"
)

// This file gathers the evidence for package twoholders, and carries out its decisions.

const (
	// reminderGap is the least time between two reactions to a member's signs of life.
	reminderGap = 100 * time.Millisecond
	// resolveGap is the least time between two probes that make the kernel learn a rival's MAC address.
	resolveGap = time.Second
	// findingLifetime is how long after the survey that allowed a takeover its result still counts.
	findingLifetime = pair.ProbeTime
)

// follow records a member's advert on the peer link.
func (av *Availability) follow(in *instance, p *peer, source netip.Addr, priority uint8) {
	if priority != 0 && av.governs(in) {
		in.successor.Followed(twoholders.Advert{Node: p.Node, Source: source, Priority: priority, Sent: p.LastSent})
	}
}

// noteResignation records that a router has resigned, and so is no rival of a later takeover.
func (av *Availability) noteResignation(in *instance, source netip.Addr) {
	if in.State != vrrp.Active {
		in.successor.Forget(func(held twoholders.Advert) bool { return held.Source == source })
	}
}

// noteStall records that the loop's timers are overdue.
func (av *Availability) noteStall(now vrrp.Instant) {
	if late := av.loop.Overdue(now); late >= twoholders.MinStall {
		av.stall = twoholders.Stall{From: now.Add(-late), To: now}
	}
}

// beginTerm is called when an instance has become MASTER.
func (av *Availability) beginTerm(now vrrp.Instant, in *instance, cause reasoncode.Code) {
	in.incumbent.TookOver(now)
	in.release.Promoted(now)
	last, _ := in.Senders.Latest()
	preempts := cause == reasoncode.Preempted || cause == reasoncode.LANRestored
	plainVRRP := !av.governs(in) || in.veto == nil || av.guard.hasOutsider(now, in)
	in.successor.Forget(func(a twoholders.Advert) bool { return plainVRRP || preempts && a.Source == last.Source })
	in.successor.TookOver(max(now, av.announcer.announcingUntil(in)), av.lan.prober.MissesGateway(now, in.probes))
	if !in.successor.IsOpen() {
		return
	}
	av.disputed = true
	if now.Sub(in.foundAt) < findingLifetime && in.found.IsGone() {
		in.successor.Probed(now, av.discount(in, in.found))
	}
	av.applyCutOff(now, in)
}

// resumeTerm is beginTerm for a master that continues after a restart. Its rivals are not handed over.
func (av *Availability) resumeTerm(in *instance) {
	if v, _ := av.router.Instance(in.ID); v.State == vrrp.Active {
		in.incumbent.TookOver(v.Since)
		in.release.Promoted(v.Since)
		in.successor.TookOver(0, false)
	}
}

// endTerm is called when an instance has stopped being MASTER. inherited says that another instance of
// this node keeps the addresses.
func (av *Availability) endTerm(now vrrp.Instant, in *instance, inherited bool) {
	in.heldUntil = now
	if !inherited {
		in.release.Left(now, in.pairing.timed, in.successor.IsOpen())
	}
	in.successor.Left()
	in.assignment = Unassigned
	in.incumbent = twoholders.Incumbent{}
	av.applyCutOff(now, in)
}

// surveyHeldPorts lets a holder whose backups are silent find out whether it is cut off itself. Only that
// or a stall makes it concede to a successor afterwards.
func (av *Availability) surveyHeldPorts(now vrrp.Instant) {
	for _, in := range av.instances.all {
		if in != nil && in.isIncumbent() && av.governs(in) && in.veto != nil {
			av.lan.requestSurvey(now, in)
		}
	}
}

// isIncumbent reports whether the instance is MASTER, and has replaced no node that may still hold.
func (in *instance) isIncumbent() bool { return in.State == vrrp.Active && !in.successor.IsOpen() }

// discount weakens a successor's finding if its gateway has never replied. The previous holder cannot
// know that, and takes the same gateway's silence for a fault of its own port.
func (av *Availability) discount(in *instance, found pair.Finding) pair.Finding {
	if found == pair.GoneLocally && av.lan.prober.HasDefaultRoute(in.probes) {
		return pair.Unknown
	}
	return found
}

// surveyed takes the result for the unit that begins with first.
func (av *Availability) surveyed(now vrrp.Instant, first *instance, found pair.Finding) {
	for _, in := range first.unit {
		if in.successor.IsOpen() {
			av.takeProof(now, in, found)
		}
	}
	if first.State == vrrp.Fault {
		first.found, first.foundAt = found, now
	}
	if first.wonVacancy {
		av.fillVacancy(now, first, found)
	}
}

// takeProof takes the result of a successor's survey.
func (av *Availability) takeProof(now vrrp.Instant, in *instance, found pair.Finding) {
	if in.assignment != Unassigned {
		return
	}
	if announce := in.successor.Probed(now, av.discount(in, found)); announce {
		av.announcer.announceAgain(now, in)
	}
	av.applyCutOff(now, in)
}

// applyCutOff gives a successor that may be cut off its beacon and the lowest priority. It keeps its
// priority where a third node would otherwise preempt it.
func (av *Availability) applyCutOff(now vrrp.Instant, in *instance) {
	in.beacon.Set(now, in.pairing.timed && in.successor.IsCutOff(), len(av.instances.all))
	av.timers.schedule(in)
	if !in.tentative.byDispute {
		in.tentative.usual = in.Priority
	}
	staysMaster := in.Config.NoPreempt || len(av.link.Routers()) == 1
	usual := max(in.tentative.usual, in.Config.Priority)
	mustLose := staysMaster && in.successor.MustLose(usual, in.Source)
	in.setTentative(av.router, &in.tentative.byDispute, in.assignment == AssignedElsewhere || mustLose)
}

// tentative has an instance's reasons to use the lowest priority.
type tentative struct {
	byVeto, byDispute bool
	usual             uint8 // its effective priority before byDispute was set
}

// setTentative sets or clears one of those reasons. The Router applies them to the whole unit.
func (in *instance) setTentative(router *speaker.Speaker, reason *bool, on bool) {
	if *reason == on {
		return
	}
	*reason = on
	hasReason := func(m *instance) bool { return m.tentative.byVeto || m.tentative.byDispute }
	router.Enqueue(&vrrp.Tentative{Instance: in.ID, On: on || slices.ContainsFunc(in.unit, hasReason), Reason: in.assignment.reason()})
}

func (av *Availability) setTentativeByVeto(in *instance, on bool) {
	in.setTentative(av.router, &in.tentative.byVeto, on)
}

// mayInsist reports whether a successor may use its proof. Where a provider sends it the clients, it may even
// if it is not healthy, because a planned move to a better node costs them less.
func (av *Availability) mayInsist(in *instance) bool {
	return in.assignment == AssignedHere || av.isHealthy(in)
}

// isHealthy reports whether an instance has the current configuration as far as is known, and no failed
// check or override lowers its priority.
func (av *Availability) isHealthy(in *instance) bool {
	if !av.node.MayPreempt() || in.outdated.Yields(&av.node) {
		return false
	}
	v, _ := av.router.Instance(in.ID)
	return !slices.ContainsFunc(v.Contributions, func(c vrrp.Contribution) bool {
		return c.Amount < 0 || c.Failure() != ""
	})
}

// admitRival reports whether another master's advert goes on to the Router now.
func (av *Availability) admitRival(now vrrp.Instant, in *instance, a speaker.Advert) bool {
	if in.State != vrrp.Active || in.veto == nil || a.Priority == vrrp.Owner {
		return true
	}
	if veto.Outranks(a.Priority, a.Source, in.Priority, in.Source) {
		if p := av.link.Peer(a.Node); p != nil {
			in.successor.Advertised(a.Source, p.LastSent)
		}
		ignored := in.successor.Ignores(now, a.Source, in.Config.AdvertInterval, av.mayInsist(in))
		av.timers.schedule(in)
		return !ignored
	}
	isMember := a.Node != (veto.NodeID{}) || av.link.IsMemberSource(a.Source)
	if !isMember || in.successor.HasReplaced(a.Source) {
		return true
	}
	waits, first := in.incumbent.Defers(now, in.Config.AdvertInterval)
	if first {
		in.deferred = vrrp.Advert{Instance: in.ID, Wire: a.Wire, Source: a.Source, Priority: a.Priority, Interval: a.Interval}
		av.router.Inject(&vrrp.ExtraAdvert{Instance: in.ID})
		av.timers.schedule(in)
	}
	return !waits
}

// rejectDeferred passes the advert that admitRival has held back to the Router.
func (av *Availability) rejectDeferred(in *instance) {
	a := in.deferred
	if in.incumbent.EndWait() && veto.Outranks(in.Priority, in.Source, a.Priority, a.Source) {
		av.router.Enqueue(&a)
	}
}

// RestrainedUntil returns until when a master must not announce its addresses, because it may be about
// to learn that it was replaced.
func (av *Availability) RestrainedUntil(id vrrp.InstanceID) vrrp.Instant {
	in := av.instances.lookup(id)
	if in == nil || !av.governs(in) || len(av.link.Routers()) == 0 {
		return 0
	}
	return max(in.incumbent.Deadline(), av.stall.To.Add(twoholders.Restraint))
}

// remind reacts to a datagram of a member. It notifies the member of the instances in which this node
// has replaced it, or has held and released the addresses without its knowledge.
func (av *Availability) remind(now vrrp.Instant, p *peer) {
	if !av.disputed || p.Witness || now.Sub(p.State.remindedAt) < reminderGap {
		return
	}
	p.State.remindedAt = now
	av.disputed = false
	for _, in := range av.instances.all {
		if in == nil {
			continue
		}
		switch {
		case !in.successor.Knows(p.Node):
		case in.State == vrrp.Active:
			av.sendNotice(now, in, p)
		case in.release.Settle():
			av.sendReleased(in)
		}
		av.disputed = av.disputed || in.successor.IsOpen() || in.release.IsOwed()
	}
}

// sendNotice tells a member that this node has replaced it, unless that member serves another part
// of a split LAN.
func (av *Availability) sendNotice(now vrrp.Instant, in *instance, p *peer) {
	if in.veto == nil || !in.veto.Listens(p.Node) {
		return
	}
	if notice, due := in.successor.Notice(now, p.Node, p.LastSent, av.mayInsist(in)); due {
		av.sendMessage(in, &veto.Ask{To: []veto.NodeID{p.Node}, Nonce: uint64(notice)})
	}
}

// resolve probes a rival, because the kernel has given up on its MAC address during the silence and
// repeats its own request only once a second.
func (av *Availability) resolve(now vrrp.Instant, in *instance, p *peer) {
	if now.Sub(p.State.resolvedAt) < resolveGap {
		return
	}
	p.State.resolvedAt = now
	for _, a := range p.Addrs {
		if av.links[in.dev()].Contains(a.Addr()) {
			av.lan.prober.Resolve(now, in.dev(), a.Addr())
		}
	}
}

// handleNotice takes a notice or its answer, and reports whether nothing is left to do for the message.
func (av *Availability) handleNotice(now vrrp.Instant, in *instance, p *peer, msg *wire.Message) bool {
	notice := twoholders.Notice(msg.Nonce)
	switch {
	case msg.Type == wire.TypeQuery:
		return in.State == vrrp.Active && av.governs(in) && av.judgeNotice(now, in, p, notice)
	case msg.Answer.Kind != veto.Holding:
		av.rivalReleased(now, in, p)
	default:
		in.successor.Refused(p.Node, notice)
		av.router.Enqueue(&vrrp.ExtraAdvert{Instance: in.ID}) // the priorities decide
		av.timers.schedule(in)
	}
	return true
}

// judgeNotice carries out a master's verdict, and returns false if that is the veto's usual answer.
func (av *Availability) judgeNotice(now vrrp.Instant, in *instance, p *peer, notice twoholders.Notice) bool {
	av.noteStall(now) // the loop reads its sockets before it serves overdue timers
	v, _ := av.router.Instance(in.ID)
	term := twoholders.Term{
		Since: v.Since, Interval: in.Config.AdvertInterval, Stall: av.stall, LANFailedAt: in.lanFailedAt,
		IsOwner: in.Config.Priority == vrrp.Owner,
	}
	if in.Config.DownTimerAdverts != 1 { // otherwise one late advert is enough for a takeover
		term.Tolerance = term.Interval
	}
	if in.pairing.watch != nil {
		term.Tolerance = min(term.Tolerance, in.pairing.tolerance)
	}
	switch in.incumbent.Judge(now, notice, term) {
	case twoholders.Stay:
		return false
	case twoholders.Expired: // a holder that has been cut off may send no adverts on the peer link
		av.sendMessage(in, &veto.Ask{To: []veto.NodeID{p.Node}})
	case twoholders.Concede:
		av.router.Inject(&vrrp.Replaced{Instance: in.ID, Reason: p.Name + " took over while this node was silent, and serves the clients"})
	}
	return true
}

// rivalReleased records that a member does not hold. If both nodes may have held, this one announces
// that it has stayed, and the result is true.
func (av *Availability) rivalReleased(now vrrp.Instant, in *instance, p *peer) (won bool) {
	if !in.successor.Released(now, p.Node, p.LastSent) {
		return false
	}
	av.applyCutOff(now, in)
	av.router.Enqueue(&vrrp.ExtraAdvert{Instance: in.ID})
	av.announcer.announceAgain(now, in)
	return true
}

// peerReleased takes a member's message that it has released the addresses, and ran its MASTER scripts age
// ago. It reports whether that ends a time with two holders.
func (av *Availability) peerReleased(now vrrp.Instant, in *instance, p *peer, age time.Duration) (won bool) {
	won = av.rivalReleased(now, in, p)
	if in.State != vrrp.Active {
		return won
	}
	av.rejectDeferred(in)
	if !in.incumbent.Outlasted(now, age) {
		return won
	}
	if !won {
		av.announcer.announceAgain(now, in)
	}
	av.host.Event(reasoncode.RivalReleased, in.ID, p.Name+" was MASTER too, and has released the address. Announcing it and running the MASTER scripts again.")
	in.release.Promoted(now)
	av.host.Promote(in.ID)
	return true
}

func (in *instance) disputeDeadline() vrrp.Instant {
	return vrrp.Earliest(in.successor.Deadline(), in.successor.ProbeAt(), in.incumbent.Deadline(), in.release.Deadline(), in.beacon.Deadline())
}

// disputeDue serves the timers of disputeDeadline.
func (av *Availability) disputeDue(now vrrp.Instant, in *instance) {
	isDue := func(at vrrp.Instant) bool { return at != 0 && at <= now }
	if isDue(in.successor.ProbeAt()) {
		in.successor.Probing()
		av.lan.requestSurvey(now, in)
	}
	if isDue(in.incumbent.Deadline()) {
		av.rejectDeferred(in)
	}
	if isDue(in.release.Deadline()) {
		in.release.Repeat(now)
		av.sendReleased(in)
	}
	if isDue(in.beacon.Deadline()) {
		in.beacon.Sent(now)
		av.router.Enqueue(&vrrp.ExtraAdvert{Instance: in.ID})
	}
	rivals, unanswered := in.successor.Due(now)
	for _, node := range rivals {
		if p := av.link.Peer(node); p != nil {
			av.resolve(now, in, p)
			av.sendNotice(now, in, p)
		}
	}
	if unanswered {
		av.router.Enqueue(&vrrp.ExtraAdvert{Instance: in.ID})
	}
}

// forgetFormerRivals drops the rivals that are no longer members, and all of an instance with a lease.
func (av *Availability) forgetFormerRivals(now vrrp.Instant, in *instance) {
	in.successor.Forget(func(a twoholders.Advert) bool { return !av.governs(in) || av.link.Peer(a.Node) == nil })
	av.applyCutOff(now, in)
}
