package meshspeaker

import (
	"fmt"
	"net/netip"
	"time"

	"github.com/keepmesh/keepmesh/reasoncode"
	"github.com/keepmesh/keepmesh/vrrp"
	"github.com/keepmesh/keepmesh/vrrp/heir"
	"github.com/keepmesh/keepmesh/vrrp/lease"
	"github.com/keepmesh/keepmesh/vrrp/speaker"
	"github.com/keepmesh/keepmesh/vrrp/timing"
	"github.com/keepmesh/keepmesh/vrrp/veto"
	"github.com/keepmesh/keepmesh/vrrp/wire"
)

// Under the quorum policy an instance becomes master when its group gets a lease, and stays master
// while the lease lasts. The veto is still asked first: it decides whether the address should move,
// and the voters decide whether it may.
//
//	WantHold ──▶ veto ──▶ claim ──▶ voters ──▶ Permit until ...
//	                                      └──▶ Refuse

// leases is this node's part in the lease protocol: it votes on the claims of all nodes, and claims
// leases for its own instances. The entry points accept a nil receiver, which means no leases.
type leases struct {
	speaker *Speaker
	loop    *speaker.Loop
	host    Host
	endOf   func(vrrp.InstanceID) vrrp.Instant // Speaker.LeaseEnd, bound once to avoid allocations

	// self is this node's ID. It is zero until the peer link is configured.
	self   lease.NodeID
	voter  *lease.Voter
	holder *lease.Holder
	// groups is indexed by lease.ID, which is the ID of a group's first instance. Other entries are nil.
	groups []*leaseGroup

	// long is the lease duration that matches the VRRP timers of the fastest leased instance.
	long           time.Duration
	autoDuration   time.Duration // Policy.AutoDuration
	holdOnMeshLoss bool          // Policy.HoldOnMeshLoss
	ability        timing.Ability

	// needsFlush is set when the holder may have actions to return. The other two flags take effect
	// with the next flush.
	needsFlush     bool
	durationsStale bool // the short durations have to be chosen again
	lansStale      bool // addresses of this node or of its peers have changed

	heirs     heirs
	handovers handovers

	demoteAt       vrrp.Instant // see demotion.go; no lease of a group with scripts ends earlier; 0: none is held
	vacancyCheckAt vrrp.Instant // see vacancy.go; 0: no lease seems free
	lastHeartbeat  vrrp.Instant // when heartbeats were last sent; 0: they are off
	lastPing       vrrp.Instant // when the voters were last pinged
	greetAt        vrrp.Instant // see greet.go; 0: no greeting is due
	greetedAt      vrrp.Instant
	replacedAt     vrrp.Instant // when another node last took over a lease of this one; 0: never
	crashedBoot    uint64       // of a predecessor whose leases are still to be released; see ReleaseForCrashed
}

// Policy is the cluster's agreed setup for leases, as far as it concerns this node.
type Policy struct {
	Voters lease.Set
	// Scope identifies the cluster of Voters, and this node in it; 0: unknown.
	Scope uint64
	// VotersMayBeOld is set if this node may have known a newer set before its start. It claims leases
	// with Voters, which is safe because voters refuse an outdated set. But a voter that has lost its
	// memory does not vote until it gets a set without this flag.
	VotersMayBeOld bool
	// HoldOnMeshLoss lets a holder keep its addresses without a majority (on_mesh_loss hold).
	HoldOnMeshLoss bool
	// AutoDuration is the lease duration that this node's stall history allows for failover_speed
	// auto; 0: as long as VRRP's timers take.
	AutoDuration time.Duration
}

// EnableLeases lets this node vote and claim leases; before that, instances under the quorum policy
// cannot take over. memory keeps the voter's promises across restarts of the process, and
// machineBoot identifies the current boot of the machine.
func (s *Speaker) EnableLeases(memory lease.Memory, machineBoot uint64) {
	now := s.loop.Now()
	s.leases = &leases{
		speaker: s, loop: s.loop, host: s.host, endOf: s.LeaseEnd,
		voter: lease.NewVoter(memory, machineBoot, now), holder: lease.NewHolder(uint64(s.loop.Wall().UnixNano())),
	}
	if s.peerLink != nil {
		s.leases.self = s.peerLink.Self
	}
	s.assignLeases(now)
	s.Settle(now)
}

// SetPolicy sets the voters and options that the cluster has agreed on. It has no effect before
// EnableLeases.
func (s *Speaker) SetPolicy(p Policy) {
	l := s.leases
	if l == nil {
		return
	}
	wasHolding := l.holdOnMeshLoss
	l.holdOnMeshLoss = p.HoldOnMeshLoss
	l.autoDuration = p.AutoDuration
	if wasHolding && !p.HoldOnMeshLoss {
		l.endHoldOnMeshLoss(s.loop.Now())
	}
	// The memory of a release before capability 7 has no scope, and is trusted until Raft knows better.
	isTrusted := l.voter.Scope() == 0 && p.VotersMayBeOld
	if p.Scope != 0 && p.Scope != l.voter.Scope() && !isTrusted {
		l.voter.SetScope(p.Scope)
		l.holder.ForgetSet()
	}
	if !p.VotersMayBeOld {
		l.voter.Heard(p.Voters.Version)
	}
	l.holder.SetVoters(p.Voters.Version, p.Voters.Voters)
	l.speaker.absences.others = len(p.Voters.Voters) / 2
	l.durationsStale = true
	l.needsFlush = true
	s.Settle(s.loop.Now())
}

// endHoldOnMeshLoss is called when on_mesh_loss hold is turned off. Groups with a valid lease
// continue under it, and the others release their addresses.
func (l *leases) endHoldOnMeshLoss(now vrrp.Instant) {
	for _, g := range l.groups {
		if g == nil || !g.holds() || g.unleased {
			continue
		}
		if w, _ := l.holder.FullyHeld(now, g.id); w.Until > now {
			l.won(g, &w)
		} else {
			l.speaker.Enqueue(&vrrp.Revoke{Instance: g.instances[0].ID, Code: reasoncode.LeaseExpired, Reason: "on_mesh_loss hold was turned off, and no majority of the voters is reachable"})
		}
	}
}

// VotersVersion returns the version of the newest set of voters that this node knows.
func (s *Speaker) VotersVersion() uint64 {
	if s.leases == nil {
		return 0
	}
	return s.leases.voter.Set()
}

// The verdicts of status when a lease is denied.
const (
	verdictNoQuorum = "no quorum"
	verdictLeased   = "leased"
)

// deadline returns when flush has to be called next, or 0.
func (l *leases) deadline() vrrp.Instant {
	if l == nil {
		return 0
	}
	return vrrp.Earliest(l.holder.Deadline(), l.heirDeadline(), l.vacancyCheckAt, l.greetAt, l.demoteAt, l.handovers.pollAt)
}

// flush carries out the holder's actions and serves the timers of heirs, demotions and handovers.
// It returns false if nothing was due.
func (l *leases) flush(now vrrp.Instant) bool {
	if l == nil {
		return false
	}
	if !l.needsFlush {
		if at := l.deadline(); at == 0 || at > now {
			return false
		}
	}
	l.runHeirs(now)
	l.checkVacancies(now)
	if l.lansStale {
		l.lansStale = false
		l.speaker.serveLANs()
	}
	if l.durationsStale {
		l.durationsStale = false
		l.chooseDurations(now)
	}
	l.needsFlush = false
	renews := false
	for _, a := range l.holder.Flush(now) {
		switch a := a.(type) {
		case *lease.Ask:
			l.askVoter(now, a)
			l.forwardGiveUp(&a.Request)
			renews = renews || a.To != l.self && !a.Request.IsPing() && !a.Request.Shorten
		case *lease.Won:
			l.won(l.group(a.ID), a)
		case *lease.Renewed:
			l.renewed(now, a)
		case *lease.Lost:
			l.lost(now, l.group(a.ID), a)
		case *lease.Denied:
			l.denied(l.group(a.ID), a)
		case *lease.RequestHandover:
			l.requestHandover(l.group(a.ID), a.Owner)
		}
	}
	l.sendHeartbeats(now, renews)
	l.greet(now)
	l.expire(now)
	l.pollHandovers(now)
	return true
}

// askVoter sends a request to a voter, or passes it straight to this node's own.
func (l *leases) askVoter(now vrrp.Instant, a *lease.Ask) {
	if a.To == l.self {
		if answer, ok := l.voter.Answer(now, l.self, &a.Request); ok {
			l.holder.Answered(now, l.self, &answer)
			l.needsFlush = true
		}
		return
	}
	pl := l.speaker.peerLink
	if p := pl.peer(a.To); p != nil {
		pl.out.Type, pl.out.Request = wire.TypeRequest, a.Request
		_ = pl.sendTo(p, 0)
		if a.Request.Shortest() < l.long {
			pl.repeatOnLAN(p)
		}
		if !l.holder.Idle() { // an idle holder asks rarely, so a lost answer means nothing
			l.speaker.absences.requestSent(now, a.To)
		}
	}
}

// won passes a new or renewed lease on to the Host and the Router.
func (l *leases) won(g *leaseGroup, a *lease.Won) {
	if g == nil || g.returning() {
		return
	}
	until, stay := l.ends(a)
	l.resume(l.loop.Now(), g, until)
	for _, in := range g.instances {
		l.host.Leased(in.ID, until, a.New)
		if a.New && g.takeover != nil && in.State == vrrp.Backup {
			l.speaker.Enqueue(&vrrp.Takeover{Instance: in.ID, Code: g.takeover.Code, Reason: g.takeover.Reason})
		}
	}
	l.speaker.Enqueue(&vrrp.Permit{Instance: g.instances[0].ID, Epoch: a.Epoch, Until: stay, Renewal: !a.New})
	g.won = true
	if a.New {
		g.takeover = nil
		g.verdict, g.text = "", ""
		g.unleased = false
	}
}

// lost makes a group step down whose lease another node has taken.
func (l *leases) lost(now vrrp.Instant, g *leaseGroup, a *lease.Lost) {
	l.replacedAt = now
	if g != nil {
		reason := "this node was stalled or unreachable, and " + l.speaker.nodeName(a.Owner) + " has replaced it"
		l.speaker.Enqueue(&vrrp.Revoke{Instance: g.instances[0].ID, Code: reasoncode.LeaseLost, Reason: reason})
	}
}

// denied records why a claim has failed, and tells the Router when to try again.
func (l *leases) denied(g *leaseGroup, a *lease.Denied) {
	if g == nil {
		return
	}
	in := g.instances[0]
	g.verdict, g.text = verdictNoQuorum, fmt.Sprintf("no quorum: %d of %d voters answer", a.Answered, a.Voters)
	switch {
	case a.Clash:
		g.verdict, g.text = verdictLeased, "another instance of this node has one of the addresses. Put both into one sync group, or give them different addresses."
	case a.Owner != lease.NodeID{} && a.Owner == l.self: // without a mesh this node has no ID either
		g.verdict, g.text = verdictLeased, "waiting for the lease that this node held before its daemon restarted to expire"
	case a.Owner != lease.NodeID{}:
		g.verdict, g.text = verdictLeased, l.speaker.nodeName(a.Owner)+" has the lease for the address"
	case a.Voters == 0:
		g.text = "no quorum: the voters are not known yet"
	case a.Answered > a.Voters/2:
		g.text = fmt.Sprintf("no quorum yet: %d of %d voters vote. A voter waits a few seconds after it starts.", a.Voting, a.Voters)
	}
	switch {
	case a.Kept && !g.unleased:
		l.host.Event(reasoncode.AddressesPending, in.ID, "the addresses that the reload added are not active yet (the others are not affected): "+g.text)
		return
	case g.holds():
		l.speaker.Enqueue(&vrrp.Revoke{Instance: in.ID, Code: reasoncode.LeaseLost, Reason: g.text})
		return
	}
	v, _ := l.speaker.Instance(in.ID)
	retry := heir.Retry(a, v.SkewTime)
	g.claimAt = l.loop.Now().Add(retry) // for an heir, which retries without the Router
	l.speaker.Enqueue(&vrrp.Refuse{Instance: in.ID, Verdict: g.verdict, Retry: retry})
}

// requestHandover sends adverts to the owner of a lease, so that it yields to this node's higher
// priority.
func (l *leases) requestHandover(g *leaseGroup, owner lease.NodeID) {
	if g == nil {
		return
	}
	pl := l.speaker.peerLink
	p := pl.peer(owner)
	for _, in := range g.instances {
		if p != nil && in.Source.IsValid() {
			pl.prepareAdvert(in, in.Priority)
			_ = pl.sendTo(p, in.settings.UDPPort)
		}
	}
}

// release returns the leases of groups that no longer hold any address, unless scripts have to start
// first. It flushes at once, so that the voters know before a successor asks them.
func (l *leases) release(released []vrrp.InstanceID) {
	if l == nil {
		return
	}
	now := l.loop.Now()
	var idle []*leaseGroup
	for _, id := range released {
		in := l.speaker.lookup(id)
		g := in.leaseGroup
		if g == nil {
			continue
		}
		if l.needsHandover(in) {
			l.beginHandover(now, in)
		}
		if g.holds() || g.passedOn {
			continue
		}
		// A running Router gives up within the long duration. After a longer stall, its timer may fire
		// before the successor's adverts have been read.
		if stalled := g.until != 0 && now.Sub(g.until) > l.long; stalled {
			l.replacedAt = now
		}
		g.heldUntil, g.resigned = now, g.until > now && !g.lapsed
		g.lapsed = false
		l.watchVacancies(now)
		g.until = 0
		idle = append(idle, g)
	}
	for _, g := range idle {
		if g.returning() {
			l.completeHandover(g)
		} else if l.holder.Has(g.id) {
			l.holder.Release(now, g.id)
			l.needsFlush = true
		}
	}
	l.flush(now)
}

// releaseUnwanted returns leases that were granted after the Router had stopped wanting them.
func (l *leases) releaseUnwanted(now vrrp.Instant) {
	for _, g := range l.groups {
		if g != nil && g.won {
			g.won = false
			if !g.holds() && !g.returning() {
				l.holder.Release(now, g.id)
				g.until = 0
				l.needsFlush = true
			}
		}
	}
}

// handlePromise passes a voter's answer to the holder.
func (l *leases) handlePromise(now vrrp.Instant, p *peer, a *lease.Answer) {
	if l == nil {
		return
	}
	if l.holder.IsVoter(p.Node) {
		l.speaker.absences.replyReceived(now, p.Node, l.holder.RoundTrip(p.Node))
	}
	p.listensOnLAN = p.listensOnLAN || a.Consent != lease.Unsupported
	l.holder.Answered(now, p.Node, a)
	for _, d := range l.holder.YieldToVoter(now, l.self, p.Node, a.Refused) {
		l.denied(l.group(d.ID), d)
	}
	l.needsFlush = true
	answersRenewal := a.Session != 0 && a.Round != 0
	if duration := l.holder.Shortest(); duration < l.long && answersRenewal {
		l.speaker.watchLAN(now, p, duration, vrrp.Active)
	}
}

// conflictingLease finds another node's lease on an address of an instance that needs none itself.
// The two nodes then have different policies, and the stricter one wins.
func (l *leases) conflictingLease(now vrrp.Instant, in *instance) (owner veto.NodeID, until vrrp.Instant, found bool) {
	if l == nil || in.leaseGroup != nil {
		return owner, 0, false
	}
	for _, a := range in.settings.VIPs {
		if node, end, ok := l.voter.Owner(now, lease.Number(a, in.Config.Key.VRID, in.mark)); ok && node != l.self {
			return node, end, true
		}
	}
	return owner, 0, false
}

// LeasedElsewhere reports whether this node, as a voter, has promised an address to another node. It
// does not know of link-local addresses.
func (s *Speaker) LeasedElsewhere(a netip.Addr) bool {
	if s.leases == nil {
		return false
	}
	owner, _, promised := s.leases.voter.Owner(s.loop.Now(), lease.Number(a, 0, ""))
	return promised && owner != s.leases.self
}

// Lease describes an instance's lease for status.
type Lease struct {
	// Epoch is the fencing token. It is higher than that of any earlier holder.
	Epoch uint64
	// Left is how long the instance may still hold without a renewal. It is 0 if the lease has expired
	// or has no end.
	Left time.Duration
	// Promised is how long a majority of the voters has promised all its addresses; 0: not at all.
	Promised time.Duration
	// Reserved is how long the voters would refuse the addresses to others if this node died now.
	Reserved time.Duration
}

// Lease returns the lease of a master, or false if the instance has none.
func (s *Speaker) Lease(now vrrp.Instant, id vrrp.InstanceID) (Lease, bool) {
	v, ok := s.Instance(id)
	if !ok || v.State != vrrp.Active || v.Epoch == 0 {
		return Lease{}, false
	}
	x := Lease{Epoch: v.Epoch}
	if g := s.lookup(id).leaseGroup; g != nil {
		x.Left = max(g.until.Sub(now), 0)
		x.Reserved = max(s.leases.holder.ReservedUntil(now, g.id).Sub(now), 0)
		if w, whole := s.leases.holder.FullyHeld(now, g.id); whole {
			x.Promised = max(w.KeptUntil().Sub(now), 0)
		}
	}
	return x, true
}

// Prolong asks the voters for the longest possible promise, if the instance holds a lease.
func (s *Speaker) Prolong(id vrrp.InstanceID) {
	in := s.lookup(id)
	if s.leases == nil || in == nil || in.leaseGroup == nil || !in.leaseGroup.holds() {
		return
	}
	s.leases.holder.ProlongGroup(in.leaseGroup.id)
	s.leases.needsFlush = true
	s.Settle(s.loop.Now())
}

// LeasedAddresses returns the addresses of an instance that need a lease. mark distinguishes them
// from the same addresses of another instance on another LAN, and is usually empty.
func (s *Speaker) LeasedAddresses(id vrrp.InstanceID) (addresses []netip.Addr, mark string) {
	in := s.lookup(id)
	return in.settings.Leased, in.mark
}
