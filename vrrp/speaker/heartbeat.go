package speaker

import (
	"cmp"
	"slices"

	"github.com/keepmesh/keepmesh/vrrp"
	"github.com/keepmesh/keepmesh/vrrp/wire"
)

// A member without a vote gets no renewals, and would not miss them. Where it is next in line, the
// holder sends it requests that ask for nothing, as often. Its answers count for nothing.

// beat sends them together with renewals, so that the member misses those when the voters do. The
// last one is for the long term: the silence after it says nothing.
func (l *leases) beat(now vrrp.Instant, renews bool) {
	w := l.speaker.mesh.wire
	short := !l.holder.Idle() && l.holder.Shortest() < l.long
	if short && (!renews || now.Sub(l.beaten) < l.holder.Shortest()/(2*renewalsOfTerm)) || !short && l.beaten == 0 {
		return
	}
	l.beaten = 0
	for _, p := range l.speaker.mesh.peers() {
		if !p.Follows || l.holder.Asks(p.Node) {
			continue
		}
		r := l.holder.Heartbeat()
		switch {
		case !short:
			r.Term, r.UrgentTerm = l.long, 0
		case !p.listens: // an earlier release cannot read two terms
			r.Term, r.UrgentTerm = r.Shortest(), 0
		}
		w.out.Type, w.out.Request = wire.TypeRequest, r
		_ = w.sendTo(p, 0)
		if short {
			w.repeatOnLAN(p)
			l.beaten = now
		}
	}
}

// had says that a peer has held a group last. A node without a vote knows it by the adverts.
func (l *leases) had(p *wirePeer, e *leaseGroup) bool {
	if l.holder.Asks(l.self) {
		owner, ok := l.voter.Last(e.addresses[0])
		return ok && owner == p.Node
	}
	heard := e.members[0].heard
	if len(heard) == 0 {
		return false
	}
	last := slices.MaxFunc(heard, func(a, b Heard) int { return cmp.Compare(a.At, b.At) })
	return last.Priority > 0 && (last.Node == p.Node || slices.Contains(p.Sources, last.Source))
}
