package fencing

import (
	"cmp"
	"time"

	"github.com/keepmesh/keepmesh/internal/fencing/veto"
	"github.com/keepmesh/keepmesh/internal/fencing/wire"
	"github.com/keepmesh/keepmesh/vrrp"
)

// absences detects periods in which this node was unreachable although none of its own timers fired
// late. They count as stalls in its stall history. There are two kinds:
//
//   - A VM was paused together with its clock. Each datagram carries its sender's clock, so the clocks
//     of all peers seem to leap ahead at once.
//   - The process kept sending lease requests, but no majority of the voters replied.
type absences struct {
	peers map[veto.NodeID]*peerClock
	// leapt is when the first peer's clock leapt; 0: no leap is being evaluated.
	leapt vrrp.Instant

	// asked is the time of the last request to a voter.
	asked vrrp.Instant
	// since is the time of the oldest request that no majority has answered; 0: there is none.
	since vrrp.Instant
	// others is how many other voters form a majority with this node's vote.
	others int

	// found are the lengths of the absences since TakeAbsences, maxAbsences at most.
	found []time.Duration
}

// peerClock estimates how far a peer's clock is ahead of this node's. Transit time makes each sample
// too small, so the maximum counts. Clocks drift, so only that of the last two minutes does.
type peerClock struct {
	boot     uint64        // of the peer's link; its clock is comparable within one boot only
	at       vrrp.Instant  // when its last datagram arrived
	began    vrrp.Instant  // when the current minute began
	current  time.Duration // the maximum offset in the current minute
	previous time.Duration // the maximum offset in the minute before
	leap     time.Duration // how much the offset has grown since absences.leapt

	answered vrrp.Instant // when it last answered as a voter
	asked    vrrp.Instant // the oldest request that it has not answered; 0: there is none
}

const (
	// clockMinute is the window of the maximum. It bounds the effect of clock drift.
	clockMinute = time.Minute
	// leapTime is how long a leap is observed: until all peers were heard, and the datagrams that
	// queued up in the paused machine's network card have been read.
	leapTime = time.Second
	// minLeap is more than clocks drift between two datagrams, and less than the 37 ms between the
	// datagrams that a quick holder receives.
	minLeap = 10 * time.Millisecond
	// minAbsence ignores the short delays that are normal on busy machines and networks.
	minAbsence = 100 * time.Millisecond
	// maxRequestGap is the longest time between two requests of a holder to its voters.
	maxRequestGap = time.Second
	// maxAbsences bounds the absences that wait for TakeAbsences.
	maxAbsences = 16
)

// observeClock takes the send time from the header of a peer's datagram.
func (a *absences) observeClock(now vrrp.Instant, from veto.NodeID, h *wire.Header) {
	ahead := time.Duration(h.Sent) - time.Duration(now)
	p := a.peers[from]
	if p == nil || p.boot != h.Boot {
		if a.peers == nil {
			a.peers = map[veto.NodeID]*peerClock{}
		}
		a.since = 0 // a voter that has just started could not have answered earlier
		a.peers[from] = &peerClock{boot: h.Boot, at: now, began: now, current: ahead, previous: ahead}
		return
	}
	if a.leapt != 0 && now.Sub(a.leapt) > leapTime {
		a.evaluateLeap()
	}
	usual := max(p.current, p.previous)
	if now.Sub(p.began) >= clockMinute {
		p.began, p.previous, p.current = now, p.current, ahead
	}
	p.at, p.current = now, max(p.current, ahead)
	if leap := ahead - usual; leap > 0 {
		p.leap += leap
		if a.leapt == 0 && p.leap >= minLeap {
			a.leapt = now
		}
	}
	if a.leapt == 0 {
		p.leap = 0
	}
}

// evaluateLeap counts the smallest leap among the peers that were heard. A leap of a single clock
// may be that peer's own correction.
func (a *absences) evaluateLeap() {
	away := time.Duration(0)
	for _, p := range a.peers {
		if p.at >= a.leapt && (away == 0 || p.leap < away) {
			away = max(p.leap, 1)
		}
		p.leap = 0
	}
	a.leapt = 0
	a.add(away)
}

func (a *absences) add(away time.Duration) {
	if away >= minAbsence && len(a.found) < maxAbsences {
		a.found = append(a.found, away)
	}
}

// requestSent records a lease request to another voter. Voters are asked at different rates, so a
// request to one that is already silent says nothing about this node.
func (a *absences) requestSent(now vrrp.Instant, to veto.NodeID) {
	if now.Sub(a.asked) > maxRequestGap { // this node held nothing, and its occasional requests do not count
		a.since = 0
		for _, p := range a.peers {
			p.asked = 0
		}
	}
	a.asked = now
	if p := a.peers[to]; p != nil && p.asked == 0 && now.Sub(p.answered) <= maxRequestGap {
		p.asked = now
		a.since = cmp.Or(a.since, now)
	}
}

// replyReceived records the answer of a voter whose usual round trip is given.
func (a *absences) replyReceived(now vrrp.Instant, from veto.NodeID, usual time.Duration) {
	p := a.peers[from]
	if p == nil {
		return
	}
	asked := cmp.Or(p.asked, now)
	p.answered, p.asked = now, 0
	if a.since == 0 {
		return
	}
	missing := a.others
	for _, p := range a.peers {
		if p.answered >= a.since {
			missing--
		}
	}
	if missing <= 0 {
		end := min(now.Add(-usual), a.asked)   // after a failed claim, the next reply is that to a later ping
		if now.Sub(a.asked) <= maxRequestGap { // otherwise the outage has outlasted the requests
			a.add(end.Sub(max(a.since, asked)))
		}
		a.since = 0
	}
}
