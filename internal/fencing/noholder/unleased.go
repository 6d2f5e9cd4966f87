package noholder

import (
	"slices"
	"time"

	"github.com/keepmesh/keepmesh/internal/fencing/pair"
	"github.com/keepmesh/keepmesh/vrrp"
)

// goneAfter is how long a member must have been silent to count as gone where probes are impossible.
//
// Invariant: it exceeds the time between two pings of a holder, plus their retries.
const goneAfter = 5 * time.Second

// Unleased is what a backup without a lease knows about one instance.
type Unleased struct {
	History
	// ListeningSince is since when the instance has been able to receive adverts without a break; 0: it is not.
	ListeningSince vrrp.Instant
	// HasOutsider is set if a router outside the cluster uses the VRID. It cannot be asked.
	HasOutsider bool
}

// hasListened reports whether a working holder would have been heard.
func (u *Unleased) hasListened(now vrrp.Instant) bool {
	return u.ListeningSince != 0 && now.Sub(u.ListeningSince) >= silentIntervals*u.Interval
}

// MayBeFree reports whether an election is worth starting.
func (u *Unleased) MayBeFree(now vrrp.Instant) bool {
	isNew := u.isEmpty() && !u.hasListened(now)
	return !u.HasOutsider && !u.showsHolder(now) && !isNew
}

const (
	// missedPolls is a silence that the backup of a timed pair does not keep.
	missedPolls = time.Second
	// findingLifetime is how long the probes at the start of a fault count.
	findingLifetime = 2 * time.Second
)

// ProbesAhead reports whether the holder of a pair probes the LAN when it enters FAULT, given when it last
// heard its peer.
func ProbesAhead(now, lastHeard vrrp.Instant) bool { return now.Sub(lastHeard) >= missedPolls }

// EarlierFinding returns the result of those probes if it still shows the address free, or pair.Pending.
func (u *Unleased) EarlierFinding(now vrrp.Instant, found pair.Finding, at vrrp.Instant) pair.Finding {
	isCurrent := u.HeldLast() && at > u.HeldUntil && now.Sub(at) < findingLifetime && u.hasListened(now)
	if isCurrent && found.IsGone() {
		return found
	}
	return pair.Pending
}

// Silence says which members have not replied in an election.
type Silence uint8

// The kinds of silence.
const (
	// AllReplied means that every member has said that it does not hold.
	AllReplied Silence = iota
	// LongGone means that the others have sent nothing for goneAfter.
	LongGone
	// Recent means that a member which was heard lately has not replied.
	Recent
)

// SilenceOf returns the Silence of the members that have not replied, given when each was last heard.
func SilenceOf(now vrrp.Instant, lastHeard []vrrp.Instant) Silence {
	switch {
	case len(lastHeard) == 0:
		return AllReplied
	case now.Sub(slices.Max(lastHeard)) >= goneAfter:
		return LongGone
	}
	return Recent
}

// Step is what the winner of an election does next. The values are ordered, and the greatest among the
// instances of a sync group counts.
type Step uint8

// The steps.
const (
	// TakeOver takes the addresses.
	TakeOver Step = iota
	// Probe probes the LAN, and calls Decide again with the result.
	Probe
	// Wait leaves the takeover to VRRP's timer.
	Wait
)

// Decide returns what the winner of an election does. found is pair.Pending until the LAN has been probed.
func (u *Unleased) Decide(now vrrp.Instant, silence Silence, found pair.Finding) Step {
	listened := u.hasListened(now)
	// One address is probed for each port, which says little about a holder that may have others.
	mayHaveMissedHolder := u.presumesHolder() && silence != AllReplied && !listened
	switch {
	case !u.MayBeFree(now) || mayHaveMissedHolder || found == pair.Alive:
		return Wait
	case listened && silence == AllReplied:
		return TakeOver
	case found == pair.Pending:
		return Probe
	case found.IsGone(), found == pair.Unknown && listened && silence == LongGone:
		return TakeOver
	}
	return Wait
}
