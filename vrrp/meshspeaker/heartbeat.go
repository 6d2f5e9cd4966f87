package meshspeaker

import (
	"github.com/keepmesh/keepmesh/vrrp"
	"github.com/keepmesh/keepmesh/vrrp/lease"
	"github.com/keepmesh/keepmesh/vrrp/wire"
)

// A member without a vote receives no renewals, so it could not notice that they stop. If it is
// next in line, the holder sends it heartbeats at the same rate: requests that claim nothing, and
// whose answers are not counted.

// sendHeartbeats sends them together with the renewals, so that the member misses them when the
// voters do. When short leases end, a last heartbeat with the long duration tells it to stop
// expecting more.
func (l *leases) sendHeartbeats(now vrrp.Instant, renews bool) {
	pl := l.speaker.peerLink
	short := !l.holder.Idle() && l.holder.Shortest() < l.long
	tooSoon := now.Sub(l.lastHeartbeat) < l.holder.Shortest()/(2*lease.Renewals)
	regular := short && renews && !tooSoon
	final := !short && l.lastHeartbeat != 0
	if !regular && !final {
		return
	}
	l.lastHeartbeat = 0
	for _, p := range l.speaker.peers() {
		if !l.needsHeartbeats(p) {
			continue
		}
		r := l.holder.Heartbeat()
		switch {
		case !short:
			r.Duration, r.UrgentDuration = l.long, 0
		case !p.listensOnLAN: // a release before capability 3 cannot parse two durations
			r.Duration, r.UrgentDuration = r.Shortest(), 0
		}
		pl.out.Type, pl.out.Request = wire.TypeRequest, r
		_ = pl.sendTo(p, 0)
		if short {
			pl.repeatOnLAN(p)
			l.lastHeartbeat = now
		}
	}
}

func (l *leases) needsHeartbeats(p *peer) bool { return p.Follows && !l.holder.IsVoter(p.Node) }

// forwardGiveUp copies the request by which a deaf holder gives up to the members that get heartbeats.
func (l *leases) forwardGiveUp(r *lease.Request) {
	if givesUp := r.Shorten && r.Shortest() < l.holder.Shortest(); !givesUp {
		return
	}
	pl := l.speaker.peerLink
	for _, p := range l.speaker.peers() {
		if l.needsHeartbeats(p) && p.listensOnLAN {
			pl.out.Type, pl.out.Request = wire.TypeRequest, *r
			_ = pl.sendTo(p, 0)
		}
	}
}
