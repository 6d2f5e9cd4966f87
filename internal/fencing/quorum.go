package fencing

import (
	"fmt"
	"time"

	"github.com/keepmesh/keepmesh/internal/fencing/lease"
	"github.com/keepmesh/keepmesh/internal/fencing/silentholder"
	"github.com/keepmesh/keepmesh/reasoncode"
	"github.com/keepmesh/keepmesh/vrrp"
)

// Under the quorum policy an instance becomes master when its group gets a lease, and stays master
// while the lease lasts. The veto is still asked first: it decides whether the address should move,
// and the voters decide whether it may.
//
//	WantHold ──▶ veto ──▶ claim ──▶ voters ──▶ Permit until ...
//	                                      └──▶ Refuse

// Quorum is the policy quorum, and this node's part in the lease protocol: it votes on the claims of all
// nodes, and claims leases for its own instances. It does neither before EnableLeases.
type Quorum struct {
	*shared
	lan       *LAN
	guard     *Guard
	vetoes    *Vetoes
	elections *Elections
	announcer *Announcer
	endOf     func(vrrp.InstanceID) vrrp.Instant // LeaseEnd, bound once to avoid allocations

	// self is this node's ID. It is zero until the peer link is configured.
	self   lease.NodeID
	voter  *lease.Voter  // nil before EnableLeases
	holder *lease.Holder // nil before EnableLeases
	// groups is indexed by lease.ID, which is the ID of a group's first instance. Other entries are nil.
	groups []*leaseGroup

	// long is the lease duration that matches the VRRP timers of the fastest leased instance.
	long           time.Duration
	autoDuration   time.Duration // Policy.AutoDuration
	holdOnMeshLoss bool          // Policy.HoldOnMeshLoss
	standalone     bool          // Policy.Standalone

	needsFlush     bool // the holder may have actions to return
	durationsStale bool // the next flush has to choose the short durations again

	heirs     heirs
	handovers handovers

	demoteAt       vrrp.Instant // see quorum_demotion.go; no lease of a group with scripts ends earlier; 0: none is held
	vacancyCheckAt vrrp.Instant // see quorum_vacancy.go; 0: no lease seems free
	lastHeartbeat  vrrp.Instant // when heartbeats were last sent; 0: they are off
	lastPing       vrrp.Instant // when the voters were last pinged
	rehearsalEnd   vrrp.Instant // see Rehearse; 0: it has never been called
	greetAt        vrrp.Instant // see quorum_greet.go; 0: no greeting is due
	greetedAt      vrrp.Instant
	bindSilence    time.Duration // see quorum_bind.go; for how long a voter has contradicted this node; 0: none has
	bindPorts      []string      // the physical ports of the bind addresses, while bindSilence is set
	replacedAt     vrrp.Instant  // when another node last took over a lease of this one; 0: never
	crashedBoot    uint64        // of a predecessor whose leases are still to be released; see ReleaseForCrashed
}

// quorumState is the Quorum's part of an instance.
type quorumState struct {
	// leaseGroup is nil under the other policy, and before EnableLeases.
	leaseGroup *leaseGroup
	// leaseAddresses is the instance's part of leaseGroup.addresses.
	leaseAddresses []lease.Address
	overdue        overdueScripts
	defence        leaseDefence
}

// quorumPeer is the Quorum's part of a peer.
type quorumPeer struct {
	holder     silentholder.Holder // tracks its lease requests
	heardBoot  uint64              // the Boot of its last datagram; 0: it has not been heard
	heardAt    vrrp.Instant        // when that datagram arrived
	returnedAt vrrp.Instant        // when one last ended a silence
	bindDoubt  bindDoubt
}

func (q *Quorum) isEnabled() bool { return q.holder != nil }

func (q *Quorum) governs(in *instance) bool { return in.policy == q }

func (q *Quorum) usesLeases() bool { return true }

// setSelf is called whenever the peer link is configured.
func (q *Quorum) setSelf(id lease.NodeID) {
	if q.isEnabled() {
		q.self = id
		q.releaseForCrashed()
		q.reviewDurations()
	}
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
	// Standalone is set while an operator has lifted the policy quorum on this node. It claims no leases
	// then, but keeps pinging the voters to learn when a majority is back.
	Standalone bool
	// AutoDuration is the lease duration that this node's stall history allows for failover_speed
	// auto; 0: as long as VRRP's timers take.
	AutoDuration time.Duration
}

// EnableLeases lets this node vote and claim leases; before that, instances under the quorum policy
// cannot take over. memory keeps the voter's promises across restarts of the process, and
// machineBoot identifies the current boot of the machine.
func (q *Quorum) EnableLeases(memory lease.Memory, machineBoot uint64) {
	now := q.loop.Now()
	q.voter = lease.NewVoter(memory, machineBoot, now)
	q.holder = lease.NewHolder(uint64(q.loop.Wall().UnixNano()))
	q.self = q.link.Self
	q.assignGroups(now)
	q.router.Settle(now)
}

// SetPolicy sets the voters and options that the cluster has agreed on. It has no effect before
// EnableLeases.
func (q *Quorum) SetPolicy(p Policy) {
	if !q.isEnabled() {
		return
	}
	wasHolding := q.holdOnMeshLoss
	q.holdOnMeshLoss = p.HoldOnMeshLoss
	if q.standalone != p.Standalone {
		q.standalone = p.Standalone
		q.holder.SetDuration(q.longToRequest())
	}
	q.autoDuration = p.AutoDuration
	if wasHolding && !p.HoldOnMeshLoss {
		q.endHoldOnMeshLoss(q.loop.Now())
	}
	// The memory of a release before capability 7 has no scope, and is trusted until Raft knows better.
	isTrusted := q.voter.Scope() == 0 && p.VotersMayBeOld
	if p.Scope != 0 && p.Scope != q.voter.Scope() && !isTrusted {
		q.voter.SetScope(p.Scope)
		q.holder.ForgetSet()
	}
	if !p.VotersMayBeOld {
		q.voter.Heard(p.Voters.Version)
	}
	q.holder.SetVoters(p.Voters.Version, p.Voters.Voters)
	q.absences.others = len(p.Voters.Voters) / 2
	q.durationsStale = true
	q.needsFlush = true
	q.router.Settle(q.loop.Now())
}

// endHoldOnMeshLoss is called when on_mesh_loss hold is turned off. Groups with a valid lease
// continue under it, and the others release their addresses.
func (q *Quorum) endHoldOnMeshLoss(now vrrp.Instant) {
	for _, g := range q.groups {
		if g == nil || !g.holds() || g.unleased {
			continue
		}
		if w, _ := q.holder.FullyHeld(now, g.id); w.Until > now {
			q.won(g, &w)
		} else {
			q.router.Enqueue(&vrrp.Revoke{Instance: g.instances[0].ID, Code: reasoncode.LeaseExpired, Reason: "on_mesh_loss hold was turned off, and no majority of the voters is reachable"})
		}
	}
}

// The verdicts of status when a lease is denied.
const (
	verdictNoQuorum = "no quorum"
	verdictLeased   = "leased"
)

// deadline returns when flush has to be called next, or 0.
func (q *Quorum) deadline() vrrp.Instant {
	if !q.isEnabled() {
		return 0
	}
	return vrrp.Earliest(q.holder.Deadline(), q.heirDeadline(), q.vacancyCheckAt, q.greetAt, q.demoteAt, q.handovers.pollAt)
}

// flush carries out the holder's actions and serves the timers of heirs, demotions and handovers.
// It returns false if nothing was due.
func (q *Quorum) flush(now vrrp.Instant) bool {
	if !q.isEnabled() {
		return false
	}
	if !q.needsFlush {
		if at := q.deadline(); at == 0 || at > now {
			return false
		}
	}
	q.runHeirs(now)
	q.checkVacancies(now)
	if q.durationsStale {
		q.durationsStale = false
		q.chooseDurations(now)
	}
	q.needsFlush = false
	renews := false
	for _, a := range q.holder.Flush(now) {
		switch a := a.(type) {
		case *lease.Ask:
			q.askVoter(now, a)
			q.forwardGiveUp(&a.Request)
			isRenewal := !a.Request.IsPing() && !a.Request.Shorten
			renews = renews || (a.To != q.self && isRenewal)
		case *lease.Won:
			q.won(q.group(a.ID), a)
		case *lease.Renewed:
			q.renewed(now, a)
		case *lease.Lost:
			q.lost(now, q.group(a.ID), a)
		case *lease.Denied:
			q.denied(q.group(a.ID), a)
		case *lease.RequestHandover:
			q.requestHandover(q.group(a.ID), a.Owner)
		}
	}
	q.sendHeartbeats(now, renews)
	q.greet(now)
	q.expire(now)
	q.pollHandovers(now)
	return true
}

// askVoter sends a request to a voter, or passes it straight to this node's own.
func (q *Quorum) askVoter(now vrrp.Instant, a *lease.Ask) {
	if a.To == q.self {
		if answer, ok := q.voter.Answer(now, q.self, &a.Request); ok {
			q.holder.Answered(now, q.self, &answer)
			q.needsFlush = true
		}
		return
	}
	pl := q.link
	if p := pl.Peer(a.To); p != nil {
		_ = pl.SendRequest(p, &a.Request)
		if !q.holder.Idle() { // an idle holder asks rarely, so a lost answer means nothing
			q.absences.requestSent(now, a.To)
		}
	}
}

// won passes a new or renewed lease on to the Host and the Router.
func (q *Quorum) won(g *leaseGroup, a *lease.Won) {
	if g == nil || g.returning() {
		return
	}
	until, stay := q.ends(a)
	g.stay = stay
	q.resume(q.loop.Now(), g, until)
	for _, in := range g.instances {
		q.host.Leased(in.ID, until, a.New)
		if a.New && g.takeover != nil && in.State == vrrp.Backup {
			q.router.Enqueue(&vrrp.Takeover{Instance: in.ID, Code: g.takeover.Code, Reason: g.takeover.Reason})
		}
	}
	q.router.Enqueue(&vrrp.Permit{Instance: g.instances[0].ID, Epoch: a.Epoch, Until: stay, Renewal: !a.New})
	g.won = true
	if a.New {
		g.takeover = nil
		g.verdict, g.text = "", ""
		g.unleased, g.graceEnd = false, 0
	}
}

// lost makes a group step down whose lease another node has taken.
func (q *Quorum) lost(now vrrp.Instant, g *leaseGroup, a *lease.Lost) {
	q.replacedAt = now
	if g != nil {
		reason := "this node was stalled or unreachable, and " + q.link.Name(a.Owner) + " has replaced it"
		q.router.Enqueue(&vrrp.Revoke{Instance: g.instances[0].ID, Code: reasoncode.LeaseLost, Reason: reason})
	}
}

// denied records why a claim has failed, and tells the Router when to try again.
func (q *Quorum) denied(g *leaseGroup, a *lease.Denied) {
	if g == nil {
		return
	}
	in := g.instances[0]
	g.verdict, g.text = verdictNoQuorum, fmt.Sprintf("no quorum: %d of %d voters answer", a.Answered, a.Voters)
	switch {
	case a.Clash:
		g.verdict, g.text = verdictLeased, "another instance of this node has one of the addresses. Put both into one sync group, or give them different addresses."
	case a.Owner != lease.NodeID{} && a.Owner == q.self: // without a mesh this node has no ID either
		g.verdict, g.text = verdictLeased, "waiting for the lease that this node held before its daemon restarted to expire"
	case a.Owner != lease.NodeID{}:
		g.verdict, g.text = verdictLeased, q.link.Name(a.Owner)+" has the lease for the address"
	case a.Voters == 0:
		g.text = "no quorum: the voters are not known yet"
	case a.Answered > a.Voters/2:
		g.text = fmt.Sprintf("no quorum yet: %d of %d voters vote. A voter waits a few seconds after it starts.", a.Voting, a.Voters)
	}
	switch {
	case a.Kept && !g.unleased:
		q.host.Event(reasoncode.AddressesPending, in.ID, "the addresses that the reload added are not active yet (the others are not affected): "+g.text)
		return
	case g.holds():
		q.router.Enqueue(&vrrp.Revoke{Instance: in.ID, Code: reasoncode.LeaseLost, Reason: g.text})
		return
	}
	v, _ := q.router.Instance(in.ID)
	retry := silentholder.Retry(a, v.SkewTime)
	g.claimAt = q.loop.Now().Add(retry) // for an heir, which retries without the Router
	q.router.Enqueue(&vrrp.Refuse{Instance: in.ID, Verdict: g.verdict, Retry: retry})
}

// requestHandover sends adverts to the owner of a lease, so that it yields to this node's higher
// priority. They also cross the LAN, because the owner may be renewing its lease only there.
func (q *Quorum) requestHandover(g *leaseGroup, owner lease.NodeID) {
	if g == nil {
		return
	}
	pl := q.link
	p := pl.Peer(owner)
	for _, in := range g.instances {
		if p != nil && in.Source.IsValid() {
			_ = pl.SendAdvert(p, in.settings.UDPPort, in.tag, in.advert(in.Priority))
			pl.RepeatOnLAN(p)
		}
	}
}

// release returns the leases of groups that no longer hold any address, unless scripts have to start
// first. It flushes at once, so that the voters know before a successor asks them.
func (q *Quorum) release(released []vrrp.InstanceID) {
	if !q.isEnabled() {
		return
	}
	now := q.loop.Now()
	var idle []*leaseGroup
	for _, id := range released {
		in := q.instances.lookup(id)
		g := in.leaseGroup
		if g == nil {
			continue
		}
		if q.needsHandover(in) {
			q.beginHandover(now, in)
		}
		if g.holds() || g.passedOn {
			continue
		}
		// A running Router gives up within the long duration. After a longer stall, its timer may fire
		// before the successor's adverts have been read.
		if stalled := g.until != 0 && now.Sub(g.until) > q.long; stalled {
			q.replacedAt = now
		}
		g.heldUntil, g.resigned = now, g.leavesByChoice(now)
		g.lapsed = false
		q.watchVacancies(now)
		g.until = 0
		idle = append(idle, g)
	}
	for _, g := range idle {
		if g.returning() {
			q.completeHandover(g)
		} else if q.holder.Has(g.id) {
			q.holder.Release(now, g.id)
			q.needsFlush = true
		}
	}
	q.flush(now)
}

// releaseUnwanted returns leases that were granted after the Router had stopped wanting them.
func (q *Quorum) releaseUnwanted(now vrrp.Instant) {
	for _, g := range q.groups {
		if g != nil && g.won {
			g.won = false
			if !g.holds() && !g.returning() {
				q.holder.Release(now, g.id)
				g.until = 0
				q.needsFlush = true
			}
		}
	}
}

// handlePromise passes a voter's answer to the holder.
func (q *Quorum) handlePromise(now vrrp.Instant, p *peer, a *lease.Answer) {
	if !q.isEnabled() {
		return
	}
	if q.holder.IsVoter(p.Node) {
		q.absences.replyReceived(now, p.Node, q.holder.RoundTrip(p.Node))
	}
	p.ListensOnLAN = p.ListensOnLAN || a.Consent != lease.Unsupported
	q.holder.Answered(now, p.Node, a)
	q.watchBind(now, p, a)
	for _, d := range q.holder.YieldToVoter(now, q.self, p.Node, a.Refused) {
		q.denied(q.group(d.ID), d)
	}
	q.needsFlush = true
	answersRenewal := a.Session != 0 && a.Round != 0
	if duration := q.holder.Shortest(); duration < q.long && answersRenewal {
		q.watchLAN(now, p, duration, vrrp.Active)
	}
}

// Prolong asks the voters for the longest possible promise, if the instance holds a lease.
func (q *Quorum) Prolong(id vrrp.InstanceID) {
	in := q.instances.lookup(id)
	if !q.isEnabled() || in == nil || in.leaseGroup == nil || !in.leaseGroup.holds() {
		return
	}
	q.holder.ProlongGroup(in.leaseGroup.id)
	q.needsFlush = true
	q.router.Settle(q.loop.Now())
}
