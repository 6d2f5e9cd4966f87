// Package pair lets the only backup of a holder replace it before VRRP's timer expires, without a lease.
//
// The backup polls the holder's daemon on the peer link. When the replies stop, it probes the LAN
// (package lanprobe), and takes over only if a third host replies and the holder's address does not.
// On a LAN with a gateway, no other third host counts:
//
//	poll ──▶ no reply: poll faster ──▶ probe a neighbour ──▶ probe the address ──▶ take over
//	  ▲              │                        │                      │
//	  └──────────────┴── any sign of life ────┴──────────────────────┘
//
// The kernel of a stalled daemon still replies for the address. A holder that receives nothing, because
// its kernel is busy or one direction is cut, misses the polls and sends heartbeats instead.
//
// The package is pure: it does no I/O and reads no clock.
package pair

import (
	"cmp"
	"time"

	"github.com/keepmesh/keepmesh/internal/fencing/lease"
	"github.com/keepmesh/keepmesh/internal/fencing/timing"
	"github.com/keepmesh/keepmesh/vrrp"
)

const (
	// ProbeTime is how long the probes of the LAN take if the first neighbour replies.
	ProbeTime = 100 * time.Millisecond
	// minTimeout leaves time for some polls before the probes.
	minTimeout = 150 * time.Millisecond
	// pollsPerTimeout is the rate of polls at rest. Unanswered ones are repeated retriesPerPoll times
	// as often, so that random loss does not look like silence.
	pollsPerTimeout, retriesPerPoll = 8, 4
	// armedFor is how long beyond its timeout a silence may lead to a takeover. VRRP's timer decides later.
	armedFor = 2500 * time.Millisecond
	// recheckAfter is the pause between two checks of the LAN in one silence.
	recheckAfter = time.Second
)

// Timeout returns how long after its last reply a holder is replaced, for a configured failover time.
//
// Invariant: it exceeds the speed's Tolerance by more than one PollEvery, so that a stall of that length
// moves nothing. It is at most the failover time, unless that is less than minTimeout.
func Timeout(failover time.Duration) time.Duration {
	aboveTolerance := failover * 5 / 8
	return max(minTimeout, aboveTolerance, failover-minTimeout).Truncate(time.Millisecond)
}

// PollEvery returns the time between two polls while the holder replies.
func PollEvery(timeout time.Duration) time.Duration { return timeout / pollsPerTimeout }

// HeartbeatAfter returns how long after the last poll a holder begins to send heartbeats.
//
// Invariant: it lies between one and two polls, and ends before the backup probes the LAN.
func HeartbeatAfter(timeout time.Duration) time.Duration { return PollEvery(timeout) * 3 / 2 }

// Nonce is the nonce of a poll and of its reply, which travel as a query and an answer of the veto.
// Its low 32 bits are the backup's timeout in milliseconds.
type Nonce uint64

// The flags of a Nonce.
const (
	isPoll Nonce = 1 << 62 // never set by the veto or an election
	// Agreed marks the reply of a holder that sends heartbeats when it misses polls.
	Agreed Nonce = 1 << 61
	// Unscheduled marks the reply of a holder without real-time scheduling, whose heartbeats may be late.
	Unscheduled Nonce = 1 << 60
	// Unasked marks a heartbeat.
	Unasked Nonce = 1 << 59
)

// IsPoll reports whether the message belongs to this package.
func (n Nonce) IsPoll() bool { return n&isPoll != 0 }

// Timeout returns the timeout of the backup that polls.
func (n Nonce) Timeout() time.Duration {
	return max(time.Duration(uint32(n))*time.Millisecond, minTimeout)
}

// Watch is the backup's side. It counts polls and not time, so its own stall is one missed poll.
type Watch struct {
	// Timeout is the result of the function Timeout.
	Timeout time.Duration

	next      vrrp.Instant // of the next poll; 0: stopped
	polledAt  vrrp.Instant
	misses    int // polls since the holder's last sign of life
	polls     int // since the last reply
	loss      lease.Loss
	reply     Nonce        // of the last reply
	repliedAt vrrp.Instant // 0: none since the start
	checkAt   vrrp.Instant // the LAN is not checked again before this
}

// Start begins to poll, unless the Watch already does.
func (w *Watch) Start(now vrrp.Instant) { w.next = cmp.Or(w.next, now) }

// Stop ends the polls.
func (w *Watch) Stop() { *w = Watch{Timeout: w.Timeout} }

// Deadline returns when Poll must be called, or 0.
func (w *Watch) Deadline() vrrp.Instant { return w.next }

func (w *Watch) interval() time.Duration { return PollEvery(w.Timeout) }

func (w *Watch) retry() time.Duration { return min(w.interval()/retriesPerPoll, ProbeTime/10) }

// Poll returns the nonce of the poll that is due.
func (w *Watch) Poll(now vrrp.Instant) Nonce {
	w.misses++
	w.polls++
	w.polledAt = now
	w.next = now.Add(w.interval())
	if w.Brake(now) == "" {
		w.next = now.Add(w.retry())
	}
	return isPoll | Nonce(w.Timeout.Milliseconds())
}

// Replied records the reply to a poll.
func (w *Watch) Replied(now vrrp.Instant, reply Nonce) {
	w.Heard()
	w.loss.Replied(w.polls)
	w.polls = 0
	w.reply, w.repliedAt = reply, now
	if w.next != 0 {
		w.next = max(w.polledAt.Add(w.interval()), now)
	}
}

// Heard records a sign of life other than a reply.
func (w *Watch) Heard() { w.misses, w.checkAt = 0, 0 }

// Brake returns why the holder's silence would not lead to a takeover, or "".
func (w *Watch) Brake(now vrrp.Instant) timing.Brake {
	switch {
	case w.repliedAt == 0 || now.Sub(w.repliedAt) > w.Timeout+armedFor:
		return timing.BrakeNoReply
	case w.reply&Unscheduled != 0:
		return timing.BrakeUnscheduled
	case w.reply&Agreed == 0:
		return timing.BrakePeer
	}
	return ""
}

// IsLossy reports whether so many packets are lost that a check of the LAN may fail.
func (w *Watch) IsLossy() bool { return w.loss.IsHigh() }

// Suspects reports whether the holder has been silent for so long that the LAN has to be checked.
func (w *Watch) Suspects(now vrrp.Instant) bool {
	silence := w.interval() + time.Duration(w.misses)*w.retry()
	return silence >= w.Timeout-ProbeTime && now >= w.checkAt && w.Brake(now) == ""
}

// Checked records the end of a check of the LAN.
func (w *Watch) Checked(now vrrp.Instant) { w.checkAt = now.Add(recheckAfter) }

// Heartbeat is the holder's side. The zero value is idle.
type Heartbeat struct {
	next     vrrp.Instant  // 0: idle
	until    vrrp.Instant  // when the backup has stopped acting on a silence
	interval time.Duration // of the fastest polls
	polledAt vrrp.Instant  // the last of those
	reported bool          // LostBackup has returned true since
}

// Polled records a poll. The backup may have several timeouts, of which the shortest sets the rate.
func (h *Heartbeat) Polled(now vrrp.Instant, poll Nonce) {
	interval := PollEvery(poll.Timeout())
	h.until = max(h.until, now.Add(2*poll.Timeout()+armedFor))
	if at := now.Add(HeartbeatAfter(poll.Timeout())); h.next == 0 || interval <= h.interval {
		h.next, h.interval = at, interval
		h.polledAt, h.reported = now, false
	} else if now.Sub(h.polledAt) > poll.Timeout()+armedFor { // the faster polls have ended
		h.interval = interval
	}
}

// Deadline returns when Beat must be called, or 0.
func (h *Heartbeat) Deadline() vrrp.Instant { return h.next }

// LostBackup reports, once for each silence, that the backup may be about to probe the LAN and take over.
func (h *Heartbeat) LostBackup(now vrrp.Instant) bool {
	timeout := h.interval * pollsPerTimeout
	if h.next == 0 || h.reported || now.Sub(h.polledAt) < timeout-ProbeTime {
		return false
	}
	h.reported = true
	return true
}

// Beat returns the nonce of the heartbeat that is due.
func (h *Heartbeat) Beat(now vrrp.Instant) Nonce {
	h.next = now.Add(h.interval / 2)
	if now > h.until {
		*h = Heartbeat{}
	}
	return isPoll | Unasked
}
