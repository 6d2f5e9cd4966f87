package fencing

import (
	"slices"

	"github.com/keepmesh/keepmesh/internal/fencing/lease"
	"github.com/keepmesh/keepmesh/internal/fencing/timing"
	"github.com/keepmesh/keepmesh/vrrp"
	"github.com/keepmesh/keepmesh/vrrp/speaker"
)

// leave tells the holders that this voter is shutting down, and extends its promises to those that
// are renewing, so that their leases survive a restart of this node.
func (q *Quorum) leave() {
	if !q.isEnabled() || !q.link.IsOpen() {
		return
	}
	pl, now := q.link, q.loop.Now()
	for _, p := range pl.Routers() {
		boot := p.State.holder.Boot
		answer := lease.Farewell(boot)
		// A silent holder may be dead, and an extension would delay its heirs.
		if p.State.holder.Renewing(now, timing.QuickDuration) {
			if prolonged, ok := q.voter.Leave(now, p.Node, boot); ok {
				answer = prolonged
			}
		}
		if boot != 0 {
			_ = pl.SendPromise(p, &answer)
		}
	}
}

// handleRequest votes on a peer's request. An open claim of this node may yield to the peer's
// first.
func (q *Quorum) handleRequest(now vrrp.Instant, p *peer, r *lease.Request) {
	if !q.isEnabled() {
		return
	}
	q.resolveVoters(p)
	yielded := q.holder.Yield(now, q.self, p.Node, r.Claims)
	if !r.IsPing() {
		holds := func(id lease.ID) bool {
			g := q.group(id)
			return g != nil && p.State.holder.Holds(r, g.instances[0].Senders, p.Node, p.Sources, q.holder.Blocker(id))
		}
		yielded = append(yielded, q.holder.Withdraw(now, p.Node, holds)...)
	}
	if len(yielded) > 0 {
		for _, d := range yielded {
			q.denied(q.group(d.ID), d)
		}
		q.needsFlush = true
		q.flush(now) // withdraw the claim from this node's voter before it votes
	}
	if answer, ok := q.vote(now, p.Node, r); ok {
		answer.Consent = lease.Agrees
		answer.HearsMajority = answer.Session != 0 && q.hearsMajorityAtBind(now)
		p.State.holder.Boot = r.Boot
		if !r.IsPing() {
			q.renewedBy(now, p, r)
		}
		q.noteReleases(now, p, r.Releases)
		q.contest(now, p.Node, r.Claims, answer.Refused)
		_ = q.link.SendPromise(p, &answer)
		if r.Shortest() < q.long && !r.IsPing() {
			q.watchLAN(now, p, r.Shortest(), vrrp.Backup)
		}
	}
	if !r.IsPing() { // also if it has been overtaken, because it has withdrawn the claims all the same
		q.hurryHeirs(now, p)
	}
	q.needsFlush = q.holder.Freed(now, r.Releases) || q.needsFlush
}

// resolveVoters is called for each lease request, which shows that the switch forwards
// frames again. It probes the sender and the voters once on each link that has come back.
func (q *Quorum) resolveVoters(sender *peer) {
	q.link.TakeRestoredLinks(func(dev string, link speaker.Link) {
		others := slices.DeleteFunc(slices.Clone(q.link.All()), func(p *peer) bool { return p == sender || !q.holder.IsVoter(p.Node) })
		for _, p := range slices.Insert(others, 0, sender) {
			for _, a := range p.Addrs {
				if link.Contains(a.Addr()) {
					q.lan.prober.Resolve(q.loop.Now(), dev, a.Addr())
				}
			}
		}
	})
}
