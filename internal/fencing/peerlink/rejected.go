package peerlink

import (
	"errors"
	"time"

	"github.com/keepmesh/keepmesh/internal/fencing/wire"
	"github.com/keepmesh/keepmesh/vrrp"
	"github.com/keepmesh/keepmesh/vrrp/speaker"
)

// rejectedDatagrams counts the datagrams that were dropped.
type rejectedDatagrams struct {
	byCause [len(rejectionCauses)]uint64
	// last is the time of the last one that is worth reporting.
	last vrrp.Instant
	// firstUnknown and lastUnknown bound the current series of datagrams from unknown nodes.
	firstUnknown, lastUnknown vrrp.Instant
}

// rejectionCauses are the reasons for dropping a datagram. The last one stands for all others.
var rejectionCauses = [...]error{wire.ErrMAC, wire.ErrReplay, wire.ErrOldBoot, errNoMember, wire.ErrFormat}

var errNoMember = errors.New("not from a member of the cluster")

func (r *rejectedDatagrams) count(now vrrp.Instant, err error) {
	if !errors.Is(err, errNoMember) || r.persists(now) {
		r.last = now
	}
	for n, cause := range rejectionCauses {
		if n == len(rejectionCauses)-1 || errors.Is(err, cause) {
			r.byCause[n]++
			return
		}
	}
}

// introductionTime is how long gossip may take to introduce a member after either node has started.
const introductionTime = 5 * time.Second

// persists records a datagram from an unknown node, and reports whether such datagrams have been
// arriving for longer than an introduction takes.
func (r *rejectedDatagrams) persists(now vrrp.Instant) bool {
	if r.lastUnknown == 0 || now.Sub(r.lastUnknown) > introductionTime {
		r.firstUnknown = now
	}
	r.lastUnknown = now
	return now.Sub(r.firstUnknown) > introductionTime
}

// Refused returns how many datagrams were dropped for each cause, and the time of the last one that is
// worth reporting.
func (l *Link[S]) Refused() (out []speaker.Refusal, last vrrp.Instant) {
	for n, count := range l.rejected.byCause {
		if count > 0 {
			// The cause is a JSON value, and keeps the peer link's name from the first release.
			out = append(out, speaker.Refusal{Cause: "second wire: " + rejectionCauses[n].Error(), Count: count})
		}
	}
	return out, l.rejected.last
}
