package meshspeaker

import (
	"github.com/keepmesh/keepmesh/reasoncode"
	"github.com/keepmesh/keepmesh/vrrp"
	"github.com/keepmesh/keepmesh/vrrp/lease"
	"github.com/keepmesh/keepmesh/vrrp/veto"
)

// permit is the last step of a takeover that the veto allows. It permits the takeover, or first
// claims the lease if one is needed. takeover is set if the initiative was not the Router's.
func (s *Speaker) permit(now vrrp.Instant, in *instance, preempt bool, takeover *veto.Takeover) {
	l := s.leases
	owner, until, taken := l.conflictingLease(now, in)
	switch g := in.leaseGroup; {
	case taken:
		s.host.Event(reasoncode.PolicyMismatch, in.ID, s.nodeName(owner)+" has a lease for the address, but this node would take it without one. Give both nodes the same fencing_policy.")
		s.Enqueue(&vrrp.Refuse{Instance: in.ID, Verdict: verdictLeased, Retry: until.Sub(now)})
	case g.claimDelay(now) > 0:
		s.Enqueue(&vrrp.Refuse{Instance: in.ID, Verdict: verdictLeased, Retry: g.claimDelay(now)})
	case g != nil:
		if l.holder.Has(g.id) {
			l.permitWithinGroup(now, in, g, preempt, takeover)
			return
		}
		g.takeover = takeover
		g.verdict, g.text = "", ""
		l.holder.Claim(now, g.id, g.addresses, l.epoch(g), in.Priority, preempt)
		l.needsFlush = true
	case in.leased:
		s.Enqueue(&vrrp.Refuse{Instance: in.ID, Verdict: verdictNoQuorum})
	case takeover != nil:
		s.Enqueue(&vrrp.Takeover{Instance: in.ID, Code: takeover.Code, Reason: takeover.Reason})
	default:
		s.Enqueue(&vrrp.Permit{Instance: in.ID})
	}
}

// permitWithinGroup answers an instance whose group already has a claim, or is partly held here. If
// another node holds a part that this one would preempt, it asks for a handover; otherwise neither
// node would ever get the whole group.
func (l *leases) permitWithinGroup(now vrrp.Instant, in *instance, g *leaseGroup, preempt bool, takeover *veto.Takeover) {
	w, whole := l.holder.FullyHeld(now, g.id)
	switch {
	case !whole && g.verdict != "" && g.holds():
		if owner := l.holder.Owner(g.id); preempt && owner != l.self {
			g.takeover = &veto.Takeover{Preempt: true}
			l.requestHandover(g, owner)
		}
		l.speaker.Enqueue(&vrrp.Refuse{Instance: in.ID, Verdict: g.verdict})
	case whole && g.holds():
		until, stay := l.ends(&w)
		if takeover != nil {
			l.speaker.Enqueue(&vrrp.Takeover{Instance: in.ID, Code: takeover.Code, Reason: takeover.Reason})
		}
		l.host.Leased(in.ID, until, true)
		l.speaker.Enqueue(&vrrp.Permit{Instance: in.ID, Epoch: w.Epoch, Until: stay})
	}
}

// ends returns until when a lease allows the addresses to reply, and until when the Router may stay
// master in the hope of a renewal; 0: without limit.
func (l *leases) ends(w *lease.Won) (until, stay vrrp.Instant) {
	switch {
	case l.holdOnMeshLoss:
		return 0, 0
	case !l.ability.Gated:
		return w.Until, w.Until // without a gate, only the Router can silence the addresses
	}
	return w.Until, w.Stay
}

// releaseRepeats is how often a stopping process repeats its releases. It does not wait for the
// answers, and a voter that misses them blocks the successor for the rest of the lease.
const releaseRepeats = 2

func (l *leases) repeatReleases() {
	for range releaseRepeats {
		if l != nil && l.holder.RepeatReleases() {
			l.needsFlush = true
			l.flush(l.loop.Now())
		}
	}
}
