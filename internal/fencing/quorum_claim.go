package fencing

import (
	"github.com/keepmesh/keepmesh/internal/fencing/lease"
	"github.com/keepmesh/keepmesh/internal/fencing/veto"
	"github.com/keepmesh/keepmesh/vrrp"
)

// permit claims the lease, which the takeover then waits for.
func (q *Quorum) permit(now vrrp.Instant, in *instance, preempt bool, takeover *veto.Takeover) {
	if q.router.StartupDelayLeft(now) > 0 {
		return // the Router would ignore the lease, and the other backups would wait for it
	}
	switch g := in.leaseGroup; {
	case g == nil:
		q.router.Enqueue(&vrrp.Refuse{Instance: in.ID, Verdict: verdictNoQuorum})
	case q.isCutOffFromClients(g):
		g.verdict, g.text = verdictNoQuorum, "no quorum: "+cutOffText
		q.router.Enqueue(&vrrp.Refuse{Instance: in.ID, Verdict: g.verdict, Retry: q.long})
	case g.claimDelay(now) > 0:
		q.router.Enqueue(&vrrp.Refuse{Instance: in.ID, Verdict: verdictLeased, Retry: g.claimDelay(now)})
	case q.holder.Has(g.id):
		q.permitWithinGroup(now, in, g, preempt, takeover)
	default:
		g.takeover = takeover
		g.verdict, g.text = "", ""
		q.holder.Claim(now, g.id, g.addresses, q.epoch(g), in.Priority, preempt)
		q.needsFlush = true
	}
}

// setTentativeByVeto never lowers the priority, because the lease rules out another holder. It only ends
// what the other policy has begun before a reload.
func (q *Quorum) setTentativeByVeto(in *instance, on bool) {
	if !on {
		in.setTentative(q.router, &in.tentative.byVeto, false)
	}
}

// permitWithinGroup answers an instance whose group already has a claim, or is partly held here. If
// another node holds a part that this one would preempt, it asks for a handover; otherwise neither
// node would ever get the whole group.
func (q *Quorum) permitWithinGroup(now vrrp.Instant, in *instance, g *leaseGroup, preempt bool, takeover *veto.Takeover) {
	w, whole := q.holder.FullyHeld(now, g.id)
	switch {
	case !whole && g.verdict != "" && g.holds():
		if owner := q.holder.Owner(g.id); preempt && owner != q.self {
			g.takeover = &veto.Takeover{Preempt: true}
			q.requestHandover(g, owner)
		}
		q.router.Enqueue(&vrrp.Refuse{Instance: in.ID, Verdict: g.verdict})
	case whole && g.holds():
		until, stay := q.ends(&w)
		if takeover != nil {
			q.router.Enqueue(&vrrp.Takeover{Instance: in.ID, Code: takeover.Code, Reason: takeover.Reason})
		}
		q.host.Leased(in.ID, until, true)
		q.router.Enqueue(&vrrp.Permit{Instance: in.ID, Epoch: w.Epoch, Until: stay})
	}
}

// ends returns until when a lease allows the addresses to reply, and until when the Router may stay
// master in the hope of a renewal; 0: without limit.
func (q *Quorum) ends(w *lease.Won) (until, stay vrrp.Instant) {
	switch {
	case q.holdOnMeshLoss:
		return 0, 0
	case !q.ability.Gated:
		return w.Until, w.Until // without a gate, only the Router can silence the addresses
	}
	return w.Until, w.Stay
}

// releaseRepeats is how often a stopping process repeats its releases. It does not wait for the
// answers, and a voter that misses them blocks the successor for the rest of the lease.
const releaseRepeats = 2

func (q *Quorum) repeatReleases() {
	for range releaseRepeats {
		if q.isEnabled() && q.holder.RepeatReleases() {
			q.needsFlush = true
			q.flush(q.loop.Now())
		}
	}
}

// conflictingLease finds another node's lease on an address of an instance that needs none itself.
// The two nodes then have different policies, and the stricter one wins.
func (q *Quorum) conflictingLease(now vrrp.Instant, in *instance) (owner veto.NodeID, until vrrp.Instant, found bool) {
	if !q.isEnabled() {
		return owner, 0, false
	}
	for _, a := range in.settings.VIPs {
		if node, end, ok := q.voter.Owner(now, lease.Number(a, in.Config.Key.VRID, in.mark)); ok && node != q.self {
			return node, end, true
		}
	}
	return owner, 0, false
}
