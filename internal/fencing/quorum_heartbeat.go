package fencing

import (
	"github.com/keepmesh/keepmesh/internal/fencing/lease"
	"github.com/keepmesh/keepmesh/vrrp"
)

// A member without a vote receives no renewals, so it could not notice that they stop. If it is
// next in line, the holder sends it heartbeats at the same rate: requests that claim nothing, and
// whose answers are not counted.

// sendHeartbeats sends them together with the renewals, so that the member misses them when the
// voters do. When short leases end, a last heartbeat with the long duration tells it to stop
// expecting more.
func (q *Quorum) sendHeartbeats(now vrrp.Instant, renews bool) {
	short := !q.holder.Idle() && q.holder.Shortest() < q.long
	tooSoon := now.Sub(q.lastHeartbeat) < q.holder.Shortest()/(2*lease.Renewals)
	regular := short && renews && !tooSoon
	final := !short && q.lastHeartbeat != 0
	if !regular && !final {
		return
	}
	q.lastHeartbeat = 0
	for _, p := range q.link.Routers() {
		if !q.needsHeartbeats(p) {
			continue
		}
		r := q.holder.Heartbeat()
		switch {
		case !short:
			r.Duration, r.UrgentDuration = q.long, 0
		case !p.ListensOnLAN: // also until its first promise has arrived
			r.Duration, r.UrgentDuration = r.Shortest(), 0
		}
		_ = q.link.SendRequest(p, &r)
		if short {
			q.lastHeartbeat = now
		}
	}
}

// announceEndOfRenewals sends all routers a heartbeat with the longest duration, so that none expects another.
func (q *Quorum) announceEndOfRenewals() {
	for _, p := range q.link.Routers() {
		r := q.holder.Heartbeat()
		r.Duration, r.UrgentDuration = lease.MaxDuration, 0
		_ = q.link.SendRequest(p, &r)
	}
}

func (q *Quorum) needsHeartbeats(p *peer) bool { return p.Follows && !q.holder.IsVoter(p.Node) }

// forwardGiveUp copies the request by which a deaf holder gives up to the members that get heartbeats.
func (q *Quorum) forwardGiveUp(r *lease.Request) {
	if givesUp := r.Shorten && r.Shortest() < q.holder.Shortest(); !givesUp {
		return
	}
	for _, p := range q.link.Routers() {
		if q.needsHeartbeats(p) && p.ListensOnLAN {
			_ = q.link.SendRequest(p, r)
		}
	}
}
