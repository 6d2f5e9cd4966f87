package fencing

import (
	"slices"

	"github.com/keepmesh/keepmesh/internal/fencing/lanprobe"
	"github.com/keepmesh/keepmesh/internal/fencing/lease"
	"github.com/keepmesh/keepmesh/internal/fencing/silentholder"
	"github.com/keepmesh/keepmesh/internal/fencing/timing"
	"github.com/keepmesh/keepmesh/internal/fencing/veto"
	"github.com/keepmesh/keepmesh/reasoncode"
	"github.com/keepmesh/keepmesh/vrrp"
)

// This file gathers the evidence for package silentholder, and carries out its decisions.

// heirs are the groups that wait to claim the lease of a silent holder.
type heirs struct {
	waiting []*leaseGroup
	probed  vrrp.Instant // when their LANs were last probed
}

// renewedBy records a peer's request. If the peer was suspected, its heirs stop waiting.
func (q *Quorum) renewedBy(now vrrp.Instant, p *peer, r *lease.Request) {
	if wasSuspected := p.State.holder.Requested(now, r); wasSuspected {
		q.heirs.waiting = slices.DeleteFunc(q.heirs.waiting, func(g *leaseGroup) bool { return g.predecessor == p })
	}
}

// hurryHeirs lets the heirs of a peer claim again after a request that has not dismissed them. If a deaf
// holder has given up, its lease ends sooner than the voters have told them.
func (q *Quorum) hurryHeirs(now vrrp.Instant, p *peer) {
	for _, g := range q.heirs.waiting {
		if g.predecessor == p {
			g.claimAt = min(g.claimAt, now)
		}
	}
}

// dismissHeirs is called when the peer link closes, without which nothing can be claimed.
func (q *Quorum) dismissHeirs() { q.heirs.waiting = nil }

// heirDeadline returns when runHeirs has to be called next, or 0.
func (q *Quorum) heirDeadline() (next vrrp.Instant) {
	for _, p := range q.link.Routers() {
		next = vrrp.Earliest(next, p.State.holder.SuspectAt(q.long))
	}
	for _, g := range q.heirs.waiting {
		next = vrrp.Earliest(next, g.claimAt)
	}
	return next
}

// runHeirs detects holders that have fallen silent, and claims their leases when the time has come.
func (q *Quorum) runHeirs(now vrrp.Instant) {
	pl := q.link
	if !pl.IsOpen() {
		return
	}
	for _, p := range pl.Routers() {
		if at := p.State.holder.SuspectAt(q.long); at != 0 && at <= now {
			q.suspect(now, p)
		}
	}
	if len(q.heirs.waiting) == 0 {
		return
	}
	q.holder.Seek(now.Add(2 * q.holder.Retry()))
	q.needsFlush = true
	q.probeLANs(now)
	waiting := q.heirs.waiting
	q.heirs.waiting = nil
	for _, g := range waiting {
		if g.claimAt > now || q.tryClaim(now, g) {
			q.heirs.waiting = append(q.heirs.waiting, g)
		}
	}
}

// suspect makes this node an heir of every group that a silent peer holds.
func (q *Quorum) suspect(now vrrp.Instant, p *peer) {
	p.State.holder.Suspected = true
	q.watchVacancies(now)
	for _, g := range q.groups {
		if g != nil {
			q.becomeHeir(now, g, p)
		}
	}
}

// becomeHeir makes a group wait for the lease of a silent peer, if that peer has it.
func (q *Quorum) becomeHeir(now vrrp.Instant, g *leaseGroup, p *peer) {
	if len(g.addresses) == 0 || !g.canInherit() || !q.heldLastBy(p, g) {
		return
	}
	g.predecessor = p
	g.claimAt = now.Add(q.holder.Retry())
	if !slices.Contains(q.heirs.waiting, g) {
		q.heirs.waiting = append(q.heirs.waiting, g)
	}
}

// heldLastBy reports whether p was the last holder of a group. The adverts tell if this node has no
// vote, or if p got its majority without it.
func (q *Quorum) heldLastBy(p *peer, g *leaseGroup) bool {
	owner, granted := q.voter.Last(g.addresses[0])
	return granted && owner == p.Node || silentholder.AdvertisedLast(g.instances[0].Senders, p.Node, p.Sources)
}

// CannotInherit reports whether a backup would wait for its VRRP timer even if its holder has a short
// lease, for example because it does not receive that holder's renewals yet.
func (q *Quorum) CannotInherit(id vrrp.InstanceID) bool {
	in := q.instances.lookup(id)
	g := in.leaseGroup
	if g == nil || len(g.addresses) == 0 || in.State != vrrp.Backup {
		return false
	}
	if q.lan.cannotBeConfirmed(q.loop.Now(), g.instances[0]) {
		return true
	}
	isMonitoredHolder := func(p *peer) bool { return p.State.holder.IsMonitored(q.long) && q.heldLastBy(p, g) }
	return !g.canInherit() || q.holder.Set() == 0 || !slices.ContainsFunc(q.link.Routers(), isMonitoredHolder)
}

// canInherit reports whether the group may take over before VRRP's timer expires.
func (g *leaseGroup) canInherit() bool { return g.speed != timing.SpeedVRRP && g.isPlainBackup() }

// isPlainBackup reports whether all instances are backups, and none sees a foreign router.
func (g *leaseGroup) isPlainBackup() bool {
	return !slices.ContainsFunc(g.instances, func(in *instance) bool {
		return in.State != vrrp.Backup || len(in.foreign) > 0
	})
}

// tryClaim claims a group's lease if package silentholder says so, and reports whether it keeps waiting.
func (q *Quorum) tryClaim(now vrrp.Instant, g *leaseGroup) bool {
	in := g.instances[0]
	holder := g.predecessor
	action := silentholder.Decide(now, &holder.State.holder, &silentholder.Situation{
		Eligible:      g.canInherit(),
		Long:          q.long,
		Replaced:      holder.State.holder.Replaced(in.Senders, holder.Node, holder.Sources),
		Claiming:      q.holder.Has(g.id),
		HearsMajority: q.holder.Hears(now, holder.State.holder.Grace(q.holder.Retry())),
		LANWorks:      q.lan.works(now, in, q.silence(g)),
		Outranked:     in.Senders.OutsiderOutranks(in.Priority, q.link.IsMemberSource),
	})
	g.claimAt = now.Add(q.holder.Retry())
	if action == silentholder.Claim {
		q.claimFrom(now, g, holder)
	}
	if action == silentholder.GiveUp {
		q.watchVacancies(now)
	}
	return action != silentholder.GiveUp
}

// contest joins the voters' queue if a worse candidate waits there for a holder that this node no
// longer hears either. That backup's VRRP timer has expired first because it lost the holder first.
func (q *Quorum) contest(now vrrp.Instant, from lease.NodeID, claims []lease.Claim, refused []lease.Refusal) {
	for _, r := range refused {
		owner, _ := q.voter.Last(r.Address) // r.Owner is this node while it has a head start
		holder := q.link.Peer(owner)
		if holder == nil || !holder.State.holder.IsSilent(now) || q.node.Suspect() {
			continue
		}
		rival := claims[slices.IndexFunc(claims, func(c lease.Claim) bool { return c.Address == r.Address })]
		at := slices.IndexFunc(q.groups, func(g *leaseGroup) bool { return g != nil && slices.Contains(g.addresses, r.Address) })
		if at < 0 || rival.Held {
			continue
		}
		g := q.groups[at]
		in := g.instances[0]
		idle := g.isPlainBackup() && !q.holder.Has(g.id) && !slices.Contains(q.heirs.waiting, g)
		goesFirst := lease.Precedes(in.Priority, q.self, rival.Rank, from)
		if idle && goesFirst && in.probes.AdvertsArrivedUntil(holder.State.holder.LastRequest) {
			q.claimFrom(now, g, holder)
		}
	}
}

// claimFrom claims the lease of a silent holder.
func (q *Quorum) claimFrom(now vrrp.Instant, g *leaseGroup, holder *peer) {
	takeover := &veto.Takeover{Code: reasoncode.HolderLeaseExpired, Reason: holder.Name + " stopped responding, and its lease has expired"}
	if last, _ := g.instances[0].Senders.Latest(); last.At < g.heldUntil { // that node had only claimed it
		takeover = freeLeaseTakeover()
	}
	q.permit(now, g.instances[0], false, takeover)
}

// probeLANs probes a neighbour on each LAN of a waiting group until one replies. A node that
// hears no majority could not claim anyway, and saves its ARP budget.
func (q *Quorum) probeLANs(now vrrp.Instant) {
	if now.Sub(q.heirs.probed) < q.holder.Retry() || !q.holder.Hears(now, 0) {
		return
	}
	q.heirs.probed = now
	var done []*lanprobe.Instance
	for _, g := range q.heirs.waiting {
		probes := g.instances[0].probes
		sameLAN := func(other *lanprobe.Instance) bool { return q.lan.prober.ShareLAN(probes, other) }
		if slices.ContainsFunc(done, sameLAN) || !g.predecessor.State.holder.IsSilent(now) || q.lan.works(now, g.instances[0], q.silence(g)) {
			continue
		}
		done = append(done, probes)
		q.lan.prober.ProbeForHeir(now, probes, q.silence(g))
	}
}

// silence describes the holder that a group waits for.
func (q *Quorum) silence(g *leaseGroup) lanprobe.Silence {
	since, port := g.predecessor.State.holder.LastRequest, q.lan.Port(g.instances[0].dev())
	heardAt, listens := q.link.HeardOnLAN(port)
	carriedRenewals := listens && since.Sub(heardAt) < lease.RetryInterval
	return lanprobe.Silence{Retry: q.holder.Retry(), Holder: &g.predecessor.State.onLAN, Since: since, OnLAN: carriedRenewals}
}
