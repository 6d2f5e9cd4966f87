package fencing

import (
	"net/netip"
	"time"

	"github.com/keepmesh/keepmesh/internal/fencing/veto"
	"github.com/keepmesh/keepmesh/vrrp"
)

// watchLAN is called for each message about a short lease, with Backup for a holder's renewal and
// with Active for a voter's answer. It alerts the veto machines of backups when the holder is missing
// on the LAN, and those of masters when all voters are.
func (q *Quorum) watchLAN(now vrrp.Instant, p *peer, duration time.Duration, state vrrp.State) {
	holder := p
	if state == vrrp.Active {
		holder = nil
		q.link.NoteVoterReply(now, p)
	}
	p.WatchLANs(now, duration, duration, func(at netip.Addr) bool {
		if state == vrrp.Active && q.link.HearsAnyPeerAt(now, at, duration) {
			return false
		}
		q.reportLANSilent(now, at, state, holder)
		return true
	})
}

// reportLANSilent alerts the veto machines of the instances in this state that use the LAN of at.
// holder is the peer that is missing there, or nil if this node holds and all voters are missing.
func (q *Quorum) reportLANSilent(now vrrp.Instant, at netip.Addr, state vrrp.State, holder *peer) {
	var ev veto.LANSilent
	if holder != nil {
		ev.Of = holder.Node
	}
	for _, in := range q.lan.instancesAt(at) {
		if in.leaseGroup != nil && in.State == state && q.expiresFirst(in.leaseGroup, holder) {
			q.vetoes.step(now, in, &ev)
		}
	}
}
