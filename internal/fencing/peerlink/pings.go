package peerlink

import (
	"time"

	"github.com/keepmesh/keepmesh/vrrp"
)

// Backups send nothing while all is well. After quietTime without a datagram a master pings its
// peers, and the link counts as silent once maxPings in a row have had no reply.
const (
	quietTime = 3 * time.Second
	maxPings  = 3
	// replyTime is how long a ping may wait before it counts as unanswered.
	replyTime = 500 * time.Millisecond
)

// pings is the state of those pings.
type pings struct {
	heardAt    vrrp.Instant // when any member was last heard on a bind address
	sentAt     vrrp.Instant // of the last ping
	unanswered int          // pings since heardAt, up to maxPings
}

// heard records a datagram, and reports whether a ping went unanswered before it.
func (p *pings) heard(now vrrp.Instant) bool {
	isOverdue := p.unanswered == 1 && now.Sub(p.sentAt) > replyTime
	missed := p.unanswered > 1 || isOverdue
	p.heardAt, p.unanswered = now, 0
	return missed
}

// Silence is the result of Link.CheckSilence.
type Silence struct {
	// Ping means that the caller has to send a query to the members now.
	Ping bool
	// Missed means that another ping has just turned out to be unanswered. It is set at most twice in a
	// silence.
	Missed bool
	// Lasts means that maxPings in a row have had no reply.
	Lasts bool
}

// CheckSilence is called by a master with each advert, to notice that no member replies.
func (l *Link[S]) CheckSilence(now vrrp.Instant) (s Silence) {
	p := &l.pings
	if now.Sub(p.heardAt) < quietTime {
		p.unanswered = 0
		return s
	}
	if now.Sub(p.sentAt) >= quietTime/maxPings {
		if p.unanswered < maxPings {
			p.unanswered++
			s.Missed = p.unanswered > 1
		}
		p.sentAt, s.Ping = now, true
	}
	s.Lasts = p.unanswered == maxPings
	return s
}
