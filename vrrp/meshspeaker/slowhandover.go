package meshspeaker

import (
	"fmt"
	"slices"
	"time"

	"github.com/keepmesh/keepmesh/reasoncode"
	"github.com/keepmesh/keepmesh/vrrp"
	"github.com/keepmesh/keepmesh/vrrp/lease"
	"github.com/keepmesh/keepmesh/vrrp/timing"
	"github.com/keepmesh/keepmesh/vrrp/wire"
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
func (l *leases) resignAgain(now vrrp.Instant, h *handover) {
	s, pl := l.speaker, l.speaker.peerLink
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
	if w, _ := l.holder.FullyHeld(now, h.id); pl == nil || w.Until <= now {
		return // another node may hold already
	}
	for _, in := range h.released {
		if in.veto == nil || !in.Source.IsValid() || in.Senders.HasOutsider(now, s.isMemberSource) {
			continue
		}
		pl.prepareAdvert(in, 0)
		for _, p := range pl.peers {
			_ = pl.sendTo(p, in.settings.UDPPort)
		}
	}
}

// claimDelay returns how long a group has to wait before it tries to claim again because of this
// node's own handover, or 0.
func (g *leaseGroup) claimDelay(now vrrp.Instant) time.Duration {
	switch {
	case g == nil:
		return 0
	case g.returning():
		return min(max(now.Sub(g.handovers[0].since), time.Millisecond), successorLead)
	}
	return max(g.yieldsUntil.Sub(now), 0)
}

// withdrawForElection abandons the claim that waits for the lease of a peer that has just resigned.
// It would win at the release, whether or not this node is the best backup.
func (l *leases) withdrawForElection(now vrrp.Instant, g *leaseGroup, p *peer) {
	if g == nil || len(g.addresses) == 0 {
		return
	}
	if owner, _, promised := l.voter.Owner(now, g.addresses[0]); !promised || owner != p.Node {
		return
	}
	for _, d := range l.holder.Withdraw(now, p.Node, func(id lease.ID) bool { return id == g.id }) {
		l.denied(g, d)
		l.needsFlush = true
	}
}

// sendOverdue is sendReleased for an instance whose demotion scripts have not started. This node may be
// stopping, or its control process stalled, so the successor has to raise the alarm too.
func (s *Speaker) sendOverdue(in *instance) {
	if s.peerLink != nil && in.veto != nil {
		s.peerLink.broadcast(in, wire.TypeReleased, uint64(overdueAge))
	}
}

// overdueScripts is a peer's report that it has returned a lease although its demotion scripts have
// not started.
type overdueScripts struct {
	node string
	at   vrrp.Instant // 0: there is no report
}

// noteOverdue takes such a report. One instance speaks for its sync group.
func (s *Speaker) noteOverdue(now vrrp.Instant, in *instance, p *peer) {
	if g := in.leaseGroup; g != nil && g.instances[0] == in {
		in.overdue = overdueScripts{node: p.Name, at: now}
		s.warnOfOverdue(now, in)
	}
}

// warnOfOverdue raises the alarm if this node has taken over from a peer with overdue scripts.
func (s *Speaker) warnOfOverdue(now vrrp.Instant, in *instance) {
	report := in.overdue
	if in.State != vrrp.Active || report.at == 0 || now.Sub(report.at) > overdueFor {
		return
	}
	in.overdue = overdueScripts{}
	text := fmt.Sprintf("%s was taken over although its demotion scripts on %s did not start within %s. ", in.Config.Name, report.node, timing.DemotionTimeout)
	s.host.Event(reasoncode.DemotionTimedOut, in.ID, text+overdueAdvice(report.node))
}
