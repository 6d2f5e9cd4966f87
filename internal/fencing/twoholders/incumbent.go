package twoholders

import (
	"time"

	"github.com/keepmesh/keepmesh/vrrp"
)

const (
	// Restraint is how long a holder that may have been replaced waits for a Notice before it announces
	// its addresses. An announcement would draw the successor's clients to it, and it would reset them.
	//
	// Invariant: it exceeds a round trip and one noticeRetry.
	Restraint = 50 * time.Millisecond
	// MinStall is the shortest delay of a holder's timers that counts as an absence.
	MinStall = 100 * time.Millisecond
	// meetingGap is how many advert intervals without another holder's advert end a meeting.
	meetingGap = 3
)

// Incumbent is the state of a holder that other nodes may have replaced. The zero value is not MASTER.
type Incumbent struct {
	promotedAt vrrp.Instant // when its MASTER scripts were last requested
	metAt      vrrp.Instant // the last advert of a member with a lower priority
	rejectAt   vrrp.Instant // when the first of them is rejected; 0: none is waiting
	refused    uint64       // the advert that the last refused Notice has named
}

// TookOver starts a term as MASTER.
func (i *Incumbent) TookOver(now vrrp.Instant) { *i = Incumbent{promotedAt: now} }

// Defers reports whether the rejection of a member's advert with a lower priority has to wait for
// Deadline. first is set for the advert that begins the wait.
func (i *Incumbent) Defers(now vrrp.Instant, interval time.Duration) (waits, first bool) {
	first = i.metAt == 0 || now.Sub(i.metAt) > meetingGap*interval
	i.metAt = now
	if first {
		i.rejectAt = now.Add(Restraint)
	}
	return i.rejectAt != 0, first
}

// Deadline returns when the deferred advert is rejected, or 0.
func (i *Incumbent) Deadline() vrrp.Instant { return i.rejectAt }

// EndWait reports whether an advert was deferred, and has to be rejected now.
func (i *Incumbent) EndWait() bool {
	waited := i.rejectAt != 0
	i.rejectAt = 0
	return waited
}

// Outlasted takes the message that another node has released the addresses, and ran its MASTER scripts
// age ago; 0: it does not say. It reports whether they ran after this node's, which
// then have to run again.
func (i *Incumbent) Outlasted(now vrrp.Instant, age time.Duration) bool {
	if age <= 0 || now.Add(-age) <= i.promotedAt {
		return false
	}
	i.promotedAt = now
	return true
}
