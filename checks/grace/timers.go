package grace

import "time"

const (
	// settleTime is how long after the end of a script a failure may begin and still be its effect.
	// Invariant: it is below a second, so that a service that dies then is left at once.
	settleTime = 700 * time.Millisecond
	// earlyTime is how soon after a takeover, or after its scripts, a failure counts towards damping.
	// It replaces settleTime while a check is damped.
	earlyTime = 2 * time.Second
	// BackgroundTime is how long the processes that a script has left behind count as that script.
	BackgroundTime = 5 * time.Second

	// runGrace is the grace from the start of a script, and from the start of a failure.
	runGrace = 10 * time.Second
	// tailGrace is the grace from the end of a script, for a restart that it has not waited for.
	tailGrace = 6 * time.Second
	// shortTailGrace replaces tailGrace on a backup, and after a script that has failed.
	shortTailGrace = 1500 * time.Millisecond
	// MaxGrace limits a grace that damping has doubled.
	MaxGrace = 30 * time.Second

	// earlyLimit is the number of early failures that starts damping.
	earlyLimit = 3
	// CalmTime is how long after the last early failure damping ends.
	// Invariant: it exceeds MaxGrace, so that a node is still damped when its peer's grace ends.
	CalmTime = time.Minute
)

// doubled returns a grace that has been doubled n times, up to MaxGrace.
func doubled(grace time.Duration, n int) time.Duration {
	for ; n > 0 && grace < MaxGrace; n-- {
		grace *= 2
	}
	return min(grace, MaxGrace)
}

// earliest returns the earlier of two times, of which a zero one means never.
func earliest(a, b time.Time) time.Time {
	if a.IsZero() || (!b.IsZero() && b.Before(a)) {
		return b
	}
	return a
}
