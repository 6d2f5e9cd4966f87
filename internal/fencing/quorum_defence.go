package fencing

import (
	"slices"
	"time"

	"github.com/keepmesh/keepmesh/internal/fencing/lease"
	"github.com/keepmesh/keepmesh/internal/fencing/veto"
	"github.com/keepmesh/keepmesh/vrrp"
	"github.com/keepmesh/keepmesh/vrrp/speaker"
)

// A holder in standalone mode ends that mode when it keeps hearing another holder. So a holder with a lease
// keeps advertising for that long, instead of yielding to the higher priority. It does yield afterwards,
// since the other node may have been forced.

// declarationDelay is how long after a peer's return its advert may have overtaken its declaration. A request
// to preempt is repeated a little later.
const declarationDelay = 50 * time.Millisecond

// leaseDefence is an instance's state of that wait. Each instant is 0 until it first happens.
type leaseDefence struct {
	declaredAt  vrrp.Instant // when a peer last declared that it holds in standalone mode
	since, last vrrp.Instant // the first and the last advert of the current conflict
}

// declareStandalone precedes an advert on the peer link, which would otherwise look like a request to preempt.
func (q *Quorum) declareStandalone(in *instance, priority uint8) {
	if !q.standalone || priority == 0 || in.veto == nil {
		return
	}
	answer := veto.Answer{Kind: veto.Holding, Priority: priority, Source: in.Source, LANHeard: veto.Never, Standalone: true}
	for _, p := range q.link.Routers() {
		_ = q.link.SendAnswer(p, in.settings.UDPPort, in.tag, answer)
	}
}

// defendsLease reports whether a holder with a lease ignores an advert that outranks it.
func (q *Quorum) defendsLease(now vrrp.Instant, in *instance, a speaker.Advert) bool {
	if in.State != vrrp.Active || !q.isExclusive(now, in) || !veto.Outranks(a.Priority, a.Source, in.Priority, in.Source) {
		return false
	}
	// The other node needs two adverts, of which one may be lost, and then a reload and a claim.
	limit := 3*max(in.Config.AdvertInterval, a.Interval) + 3*time.Second
	d := &in.defence
	isDeclared := d.declaredAt != 0 && now.Sub(d.declaredAt) < 2*a.Interval
	if !isDeclared && !q.isFromLostMember(now, a) {
		p := q.link.Peer(a.Node)
		return p != nil && now.Sub(p.State.returnedAt) < declarationDelay
	}
	if d.last == 0 || now.Sub(d.last) > limit {
		d.since = now
	}
	d.last = now
	if now.Sub(d.since) >= limit {
		return false
	}
	q.announcer.announceAgain(now, in) // the other node announces whenever it hears a lower priority
	return true
}

// isFromLostMember reports whether an advert on the LAN may come from a member that has had no chance to
// declare its mode.
func (q *Quorum) isFromLostMember(now vrrp.Instant, a speaker.Advert) bool {
	if a.Node != (veto.NodeID{}) || a.Priority == vrrp.Owner {
		return false
	}
	// A voter that has been away since this node's start is no peer yet.
	isUnknown := func(c lease.Contact) bool { return c.Voter != q.self && q.link.Peer(c.Voter) == nil }
	if !q.link.IsMemberSource(a.Source) && slices.ContainsFunc(q.holder.Contacts(now), isUnknown) {
		return true
	}
	return slices.ContainsFunc(q.link.Routers(), func(p *peer) bool {
		mayBeSender := len(p.Sources) == 0 || slices.Contains(p.Sources, a.Source)
		wasLost := now.Sub(p.State.heardAt) > reconnectSilence || now.Sub(p.State.returnedAt) < reconnectSilence+a.Interval
		return mayBeSender && wasLost
	})
}
