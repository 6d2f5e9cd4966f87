package meshspeaker

import (
	"github.com/keepmesh/keepmesh/vrrp"
	"github.com/keepmesh/keepmesh/vrrp/lease"
	"github.com/keepmesh/keepmesh/vrrp/timing"
	"github.com/keepmesh/keepmesh/vrrp/wire"
)

// leave tells the holders that this voter is shutting down, and extends its promises to those that
// are renewing, so that their leases survive a restart of this node.
func (l *leases) leave() {
	if l == nil || l.speaker.peerLink == nil {
		return
	}
	pl, now := l.speaker.peerLink, l.loop.Now()
	for _, p := range pl.peers {
		boot := p.holder.Boot
		answer := lease.Farewell(boot)
		// A silent holder may be dead, and an extension would delay its heirs.
		if p.holder.Renewing(now, timing.QuickDuration) {
			if prolonged, ok := l.voter.Leave(now, p.Node, boot); ok {
				answer = prolonged
			}
		}
		if boot != 0 {
			pl.out.Type, pl.out.Promise = wire.TypePromise, answer
			_ = pl.sendTo(p, 0)
			pl.repeatOnLAN(p)
		}
	}
}

// handleRequest votes on a peer's request. An open claim of this node may yield to the peer's
// first.
func (l *leases) handleRequest(now vrrp.Instant, pl *peerLink, p *peer, r *lease.Request) {
	if l == nil {
		return
	}
	l.speaker.resolveVoters(pl, p)
	yielded := l.holder.Yield(now, l.self, p.Node, r.Claims)
	if !r.IsPing() {
		holds := func(id lease.ID) bool {
			g := l.group(id)
			return g != nil && p.holder.Holds(r, g.instances[0].Senders, p.Node, p.Sources, l.holder.Blocker(id))
		}
		yielded = append(yielded, l.holder.Withdraw(now, p.Node, holds)...)
	}
	if len(yielded) > 0 {
		for _, d := range yielded {
			l.denied(l.group(d.ID), d)
		}
		l.needsFlush = true
		l.flush(now) // withdraw the claim from this node's voter before it votes
	}
	if answer, ok := l.voter.Answer(now, p.Node, r); ok {
		answer.Consent = lease.Agrees
		p.holder.Boot = r.Boot
		if !r.IsPing() {
			l.renewedBy(now, p, r)
		}
		l.noteReleases(now, p, r.Releases)
		l.contest(now, r.Claims, answer.Refused)
		pl.out.Type, pl.out.Promise = wire.TypePromise, answer
		_ = pl.sendTo(p, 0)
		if r.Shortest() < l.long {
			pl.repeatOnLAN(p)
		}
		if r.Shortest() < l.long && !r.IsPing() {
			l.speaker.watchLAN(now, p, r.Shortest(), vrrp.Backup)
		}
	}
	if !r.IsPing() { // also if it has been overtaken, because it has withdrawn the claims all the same
		l.hurryHeirs(now, p)
	}
	l.needsFlush = l.holder.Freed(now, r.Releases) || l.needsFlush
}
