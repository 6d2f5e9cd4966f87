package fencing

import (
	"fmt"
	"slices"
	"time"

	"github.com/keepmesh/keepmesh/internal/fencing/lease"
	"github.com/keepmesh/keepmesh/internal/fencing/timing"
	"github.com/keepmesh/keepmesh/reasoncode"
	"github.com/keepmesh/keepmesh/vrrp"
)

// During a slow handover the backups' timers expire, and the voters refuse their claims. Left alone,
// the backup whose retry comes first would take over, up to half a second after the lease's return.
// So the holder resigns again, and the backups elect the successor as after a prompt handover:
//
//	advert of priority 0 ──▶ the backups withdraw their claims
//	release of the lease, Released ──▶ election ──▶ claim

const (
	// resignationLead is how much earlier than the release that advert is sent, so that it arrives first.
	resignationLead = time.Millisecond
	// successorLead is how long after a slow handover its previous holder leaves the lease to others.
	successorLead = lease.ClaimTimeout
	// overdueAge is the age in a Released message which says that the demotion scripts have not started.
	// Releases that do not know this value ignore the age under a lease.
	overdueAge time.Duration = 1 << 62
	// overdueFor is how long after such a message a takeover raises the alarm.
	overdueFor = lease.MaxDuration
)

// resignAgain resigns on the peer link for the instances of a slow handover, and for those that a
// reload has given their addresses.
func (q *Quorum) resignAgain(now vrrp.Instant, h *handover) {
	pl := q.link
	for _, g := range h.blocked {
		for _, in := range g.instances {
			if !slices.Contains(h.released, in) {
				h.released = append(h.released, in)
			}
		}
		if h.resigned {
			g.yieldsUntil = now.Add(successorLead)
		}
	}
	if w, _ := q.holder.FullyHeld(now, h.id); !pl.IsOpen() || w.Until <= now {
		return // another node may hold already
	}
	for _, in := range h.released {
		if in.veto == nil || !in.Source.IsValid() || in.Senders.HasOutsider(now, q.link.IsMemberSource) {
			continue
		}
		for _, p := range pl.Routers() {
			_ = pl.SendAdvert(p, in.settings.UDPPort, in.tag, in.advert(0))
		}
	}
}

// claimDelay returns how long a group has to wait before it tries to claim again because of this
// node's own handover, or 0.
func (g *leaseGroup) claimDelay(now vrrp.Instant) time.Duration {
	if g.returning() {
		return min(max(now.Sub(g.handovers[0].since), time.Millisecond), successorLead)
	}
	return max(g.yieldsUntil.Sub(now), 0)
}

// withdrawForElection abandons the claim that waits for the lease of a peer that has just resigned.
// It would win at the release, whether or not this node is the best backup.
func (q *Quorum) withdrawForElection(now vrrp.Instant, g *leaseGroup, p *peer) {
	if g == nil || len(g.addresses) == 0 {
		return
	}
	if owner, _, promised := q.voter.Owner(now, g.addresses[0]); !promised || owner != p.Node {
		return
	}
	for _, d := range q.holder.Withdraw(now, p.Node, func(id lease.ID) bool { return id == g.id }) {
		q.denied(g, d)
		q.needsFlush = true
	}
}

// sendOverdue is sendReleased for an instance whose demotion scripts have not started. This node may be
// stopping, or its control process stalled, so the successor has to raise the alarm too.
func (q *Quorum) sendOverdue(in *instance) {
	if in.veto != nil {
		q.broadcastReleased(in, overdueAge)
	}
}

// overdueScripts is a peer's report that it has returned a lease although its demotion scripts have
// not started.
type overdueScripts struct {
	node string
	at   vrrp.Instant // 0: there is no report
}

// noteOverdue takes such a report. One instance speaks for its sync group.
func (q *Quorum) noteOverdue(now vrrp.Instant, in *instance, p *peer) {
	if g := in.leaseGroup; g != nil && g.instances[0] == in {
		in.overdue = overdueScripts{node: p.Name, at: now}
		q.warnOfOverdue(now, in)
	}
}

// warnOfOverdue raises the alarm if this node has taken over from a peer with overdue scripts.
func (q *Quorum) warnOfOverdue(now vrrp.Instant, in *instance) {
	report := in.overdue
	if in.State != vrrp.Active || report.at == 0 || now.Sub(report.at) > overdueFor {
		return
	}
	in.overdue = overdueScripts{}
	text := fmt.Sprintf("%s was taken over although its demotion scripts on %s did not start within %s. ", in.Config.Name, report.node, timing.DemotionTimeout)
	q.host.Event(reasoncode.DemotionTimedOut, in.ID, text+overdueAdvice(report.node))
}
