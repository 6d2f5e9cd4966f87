package twoholders

import (
	"time"

	"github.com/keepmesh/keepmesh/vrrp"
)

const (
	// firstRepeat is the pause before an unconfirmed release is sent again. It doubles with each repeat.
	firstRepeat = 50 * time.Millisecond
	// maxRepeats covers VRRP's default timer.
	maxRepeats = 6
	// rivalRepeats is how often a node that may have held meanwhile is told of the release.
	rivalRepeats = 3
)

// Release is the message that this node has released an instance's addresses. An outage that caused
// the release may also drop the message, so it is repeated. The zero value has nothing to send.
type Release struct {
	promotedAt vrrp.Instant
	next       vrrp.Instant // 0: no timed repeat is due
	repeats    int
	owed       int // how many more signs of life of a member get a repeat
}

// Promoted records that this node is MASTER, and runs its scripts for that state.
func (r *Release) Promoted(now vrrp.Instant) { *r = Release{promotedAt: now} }

// Age returns the time since the last such run, which the message carries, or 0.
func (r *Release) Age(now vrrp.Instant) time.Duration {
	if r.promotedAt == 0 {
		return 0
	}
	return max(now.Sub(r.promotedAt), 1)
}

// Left ends the term. With urgent, the message is repeated until a successor is heard. With disputed,
// another holder may not have noticed this term, and is told when it is heard again.
func (r *Release) Left(now vrrp.Instant, urgent, disputed bool) {
	if urgent {
		r.next = now.Add(firstRepeat)
	}
	if disputed {
		r.owed = rivalRepeats
	}
}

// Succeeded records that another router holds the addresses.
func (r *Release) Succeeded() { r.next = 0 }

// Deadline returns when Repeat must be called, or 0.
func (r *Release) Deadline() vrrp.Instant { return r.next }

// Repeat records that the message is sent again at its Deadline.
func (r *Release) Repeat(now vrrp.Instant) {
	r.repeats++
	r.next = now.Add(firstRepeat << r.repeats)
	if r.repeats == maxRepeats {
		r.next = 0
	}
}

// IsOwed reports whether Settle would return true.
func (r *Release) IsOwed() bool { return r.owed > 0 }

// Settle reports whether a member that has shown a sign of life has to get the message, and counts that.
func (r *Release) Settle() bool {
	if r.owed == 0 {
		return false
	}
	r.owed--
	return true
}
