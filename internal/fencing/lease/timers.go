package lease

import "time"

// The timers of a lease of duration d. internal/fencing/timing/DESIGN.md lists them, and TestTimersKeepTheirOrder in
// package timing checks each invariant at every failover speed.

// RenewEvery returns the time between two renewals.
func RenewEvery(d time.Duration) time.Duration { return d / Renewals }

// MayBeDeafAfter returns how long a request may be unanswered before the holder stops asking for
// longer leases.
//
// Invariant: it lies between one and two renewals. One lost datagram changes nothing, and the holder
// has stopped before its heirs suspect it.
func MayBeDeafAfter(d time.Duration) time.Duration { return RenewEvery(d) * 3 / 2 }

// DeafAfter returns how long a request may be unanswered before the holder stops renewing.
//
// Invariant: it lies between three and four renewals. The holder sends four renewals after the last
// one that was answered, and stops before half of the lease has passed.
func DeafAfter(d time.Duration) time.Duration { return d * 13 / 32 }

// GiveBackTo returns the duration to which a deaf holder shortens an expired lease.
//
// Invariant: it exceeds two retries, so that the heirs can join the voters' queue, and is less than
// DeafAfter, so that the promises end sooner than the unanswered renewals would let them.
func GiveBackTo(d time.Duration) time.Duration { return d / 3 }

// OverdueAfter returns how long a voter may be silent before the holder stops counting on it for a
// short lease.
//
// Invariant: more than one renewal fits between it and the end of the lease, so that the other
// voters can grant a long lease in time.
func OverdueAfter(d time.Duration) time.Duration { return d / 2 }

// MaxAnswerGap returns the longest time between two answers of a voter that counts as answering
// continuously, given the Retry of the lease.
//
// Invariant: it lies between five and six retries, which allows for four lost requests in a row. It
// is less than silentholder.MajorityHeardFor, so that two answers alone never count as a reachable voter.
func MaxAnswerGap(retry time.Duration) time.Duration { return retry * 11 / 2 }
