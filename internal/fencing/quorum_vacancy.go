package fencing

import (
	"slices"
	"time"

	"github.com/keepmesh/keepmesh/internal/fencing/election"
	"github.com/keepmesh/keepmesh/internal/fencing/lanprobe"
	"github.com/keepmesh/keepmesh/internal/fencing/lease"
	"github.com/keepmesh/keepmesh/internal/fencing/silentholder"
	"github.com/keepmesh/keepmesh/internal/fencing/veto"
	"github.com/keepmesh/keepmesh/reasoncode"
	"github.com/keepmesh/keepmesh/vrrp"
)

// This file gathers the evidence about free leases for package noholder, and carries out its decisions.

// idleRetries is how many retries apart the checks are while no majority is heard.
const idleRetries = 3

func freeLeaseTakeover() *veto.Takeover {
	return &veto.Takeover{Code: reasoncode.HolderReleased, Reason: "no node held it"}
}

// faultCleared makes a group the heir of a silent holder, or starts the election for a free lease.
func (q *Quorum) faultCleared(now vrrp.Instant, recovered *instance) {
	g := recovered.leaseGroup
	if g == nil || !q.link.IsOpen() || len(g.addresses) == 0 || !g.isPlainBackup() {
		return
	}
	in := g.instances[0]
	g.resigned = false
	g.vacancy.Recovered(now)
	q.watchVacancies(now)
	for _, p := range q.link.Routers() {
		if p.State.holder.Suspected {
			q.becomeHeir(now, g, p)
		}
	}
	// The lease proves nothing about a holder that needs none, and such a holder may not have been
	// heard yet after the first start.
	hasHistory := len(in.Senders) > 0 || q.voter.Epoch(g.addresses[0]) > 0
	leaseDecides := hasHistory && !q.holdOnMeshLoss && !q.node.Suspect()
	if leaseDecides && election.IsVacant(now, in.self(), q.link.IsMemberSource) {
		q.elections.startForVacancy(now, in)
	}
}

func (q *Quorum) vacancyWon(now vrrp.Instant, in *instance) {
	if g := in.leaseGroup; g != nil && g.isPlainBackup() {
		q.permit(now, in, false, &veto.Takeover{Code: reasoncode.FaultCleared, Reason: "the fault cleared, and no node held it"})
	}
}

// peerReleased lets an open claim try again at once. There were no two holders.
func (q *Quorum) peerReleased(now vrrp.Instant, in *instance, p *peer, age time.Duration) bool {
	if g := in.leaseGroup; g != nil {
		q.holder.RetryNow(g.id)
		q.needsFlush = true
		q.noteFreed(now, g, p)
	}
	if age == overdueAge {
		q.noteOverdue(now, in, p)
	}
	return false
}

// holderVanished does nothing, because peerReleased has scheduled checkVacancies.
func (q *Quorum) holderVanished(vrrp.Instant, *instance) {}

// replyRetries is for how many retries an election waits for a nearby member.
const replyRetries = 3

func (q *Quorum) electionTimers(in *instance) (retry, replyTimeout time.Duration) {
	g := in.leaseGroup
	if g == nil {
		return 0, 0
	}
	retry = q.holder.Retry()
	for _, p := range q.link.Routers() {
		replyTimeout = max(replyTimeout, replyRetries*retry+2*q.holder.Distance(p.Node))
	}
	if g.short != 0 {
		// One late answer makes a member seem far away, and any backup may claim the vacancy after this.
		replyTimeout = min(replyTimeout, silentholder.MajorityHeardFor(retry))
	}
	return retry, replyTimeout
}

// watchVacancies schedules a check. Call it whenever a lease may have become free.
func (q *Quorum) watchVacancies(now vrrp.Instant) {
	if q.isEnabled() {
		q.vacancyCheckAt = vrrp.Earliest(q.vacancyCheckAt, now.Add(q.holder.Retry()))
	}
}

// noteReleases takes the releases in a peer's request, which it repeats until they are confirmed.
func (q *Quorum) noteReleases(now vrrp.Instant, p *peer, released []lease.Address) {
	if len(released) == 0 {
		return
	}
	for _, g := range q.groups {
		if g != nil && len(g.addresses) > 0 && slices.Contains(released, g.addresses[0]) {
			q.noteFreed(now, g, p)
		}
	}
}

// noteFreed records that a peer has given up a group, or its claim of it.
func (q *Quorum) noteFreed(now vrrp.Instant, g *leaseGroup, p *peer) {
	if silentholder.AdvertisedLast(g.instances[0].Senders, p.Node, p.Sources) {
		g.instances[0].freedAt = now
	}
	q.watchVacancies(now)
}

// lacksHolder reports whether a group has had a holder, and the adverts show none now. Without a short
// lease, only the last holder may act on that before its VRRP timer expires.
func (q *Quorum) lacksHolder(now vrrp.Instant, g *leaseGroup) bool {
	hasShortLease := g.short != 0 && g.canInherit()
	if (!hasShortLease && g.heldUntil == 0) || len(g.addresses) == 0 || !g.isPlainBackup() {
		return false
	}
	history := g.instances[0].history()
	history.HeldUntil = g.heldUntil
	return (hasShortLease || history.HeldLast()) && history.LacksHolder(now, g.resigned)
}

// checkVacancies claims the leases that have been free for long enough.
func (q *Quorum) checkVacancies(now vrrp.Instant) {
	if q.vacancyCheckAt == 0 || q.vacancyCheckAt > now {
		return
	}
	q.vacancyCheckAt = 0
	hears, retry := q.holder.Hears(now, 0), q.holder.Retry()
	for _, g := range q.groups {
		if g == nil {
			continue
		}
		if !q.link.IsOpen() || !q.lacksHolder(now, g) {
			g.vacancy.Reset()
			continue
		}
		next := now.Add(idleRetries * retry)
		switch owner, _, promised := q.voter.Owner(now, g.addresses[0]); {
		case promised && owner != q.self, g.returning():
			g.vacancy.Reset()
		case !hears:
			g.vacancy.Reset()
			q.inferRelease(now, g)
			q.holder.Seek(now.Add(retry))
		default:
			q.holder.Seek(now.Add(2 * retry))
			next = q.claimVacancy(now, g)
		}
		q.vacancyCheckAt = vrrp.Earliest(q.vacancyCheckAt, next)
	}
}

// claimVacancy claims a free lease if this node's turn has come, and returns when to check again.
func (q *Quorum) claimVacancy(now vrrp.Instant, g *leaseGroup) vrrp.Instant {
	in := g.instances[0]
	retry := q.holder.Retry()
	q.inferRelease(now, g)
	last, _ := in.Senders.Latest()
	turn, needsProof := g.vacancy.Free(now, last.At, retry, in.Priority)
	canServe := needsProof && q.canServe(now, g)
	if now < turn {
		return min(turn, now.Add(retry))
	}
	hesitates := func(in *instance) bool { return q.elections.hesitates(now, in) }
	if canServe && !q.holder.Has(g.id) && !slices.ContainsFunc(g.instances, hesitates) {
		g.vacancy.Reset()
		q.permit(now, in, false, freeLeaseTakeover())
	}
	return now.Add(retry)
}

// inferRelease starts the election after a resignation whose Released message was lost.
func (q *Quorum) inferRelease(now vrrp.Instant, g *leaseGroup) {
	for _, in := range g.instances {
		r := in.resignation
		at := slices.IndexFunc(q.link.Routers(), func(p *peer) bool { return slices.Contains(p.Sources, r.Source) })
		if at >= 0 && r.At.Sub(in.releaseHeardAt) > lease.RetryInterval {
			q.elections.handleReleased(now, in, q.link.Routers()[at], 0)
		}
	}
}

// canServe reports whether this node's LAN works and no host has the addresses without a lease. It
// sends the probes that are still needed to know.
func (q *Quorum) canServe(now vrrp.Instant, g *leaseGroup) bool {
	for _, in := range g.instances {
		if q.guard.mayBeHeldElsewhere(now, in) && !in.probes.AllowsTakeover(now) {
			if !in.probes.IsTaken() || in.probes.IsDupCheckDue(now) {
				q.guard.checkDuplicates(now, in)
			}
			return false
		}
	}
	silence := lanprobe.Silence{Holder: &lanprobe.Member{}, Since: g.vacancy.Since(), Retry: q.holder.Retry()}
	return q.lan.worksOrProbe(now, g.instances[0], silence)
}
