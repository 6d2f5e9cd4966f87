package silentholder

import (
	"time"

	"github.com/keepmesh/keepmesh/internal/fencing/lease"
)

// The timers of an heir. internal/fencing/timing/DESIGN.md lists them, and TestTimersKeepTheirOrder in package timing
// checks each invariant at every failover speed.

const (
	// missedRenewals in a row make a holder a suspect.
	missedRenewals = 2
	// vacancySpread is the number of retries by which the lowest priority claims a free lease later
	// than the highest.
	vacancySpread = 5
)

// SuspectAfter returns how long after the last renewal of a lease of duration d a backup becomes an heir.
//
// Invariant: it exceeds lease.MayBeDeafAfter, so that one lost renewal starts nothing.
func SuspectAfter(d time.Duration) time.Duration { return d * missedRenewals / lease.Renewals }

// SilentAfter returns how long after the last renewal of a lease of duration d an heir probes the LAN.
//
// Invariant: it exceeds SuspectAfter, and leaves several retries for the probes before the lease ends.
func SilentAfter(d time.Duration) time.Duration { return d / 2 }

// MajorityHeardFor returns how long an heir must have heard a majority of the voters without a gap,
// given the lease.Retry of the lease. A holder that was cut off by the same outage renews in that time.
//
// Invariant: it exceeds lease.MaxAnswerGap. Added to SuspectAfter it is less than the lease, so that
// all heirs are in the voters' queue before the promises end.
func MajorityHeardFor(retry time.Duration) time.Duration { return retry * 15 / 2 }

// VacancyDelay returns how long a backup must have seen a lease free, and heard a majority, before it
// claims. That leaves time for an election, and then lets higher priorities go first.
//
// Invariant: it is at least MajorityHeardFor, and less than the lease at every priority.
func VacancyDelay(retry time.Duration, priority uint8) time.Duration {
	return MajorityHeardFor(retry) + vacancySpread*retry*time.Duration(255-priority)/255
}
