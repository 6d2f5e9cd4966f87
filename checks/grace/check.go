package grace

import (
	"slices"
	"time"
)

// run is one notification that may disturb a check: a script, a line on a FIFO, or the takeover
// itself while the check is damped.
type run struct {
	id      RunID
	started time.Time
	ended   time.Time // zero while the script runs
	outcome Outcome   // valid once ended is set
	probed  bool      // Advance has asked for a probe since ended was set
	sawFail bool      // the check has failed since started
}

// history is what a check has done recently. It is forgotten at calmAt.
type history struct {
	early          int // failures soon after a takeover that were not deferred
	overruns       int // failures on the holder that outlasted their grace
	backupOverruns int // the same while this node held nothing
	damped         bool
	calmAt         time.Time // zero if there is nothing to forget
}

// check is the state of one vrrp_script or tracked process.
type check struct {
	holders int   // how many of the instances that track it are MASTER here
	runs    []run // after which the check has not settled yet

	earlyUntil   time.Time // a failure that begins before this is early
	failingSince time.Time // the start of the first of the current failed results; zero while it passes
	deferred     bool      // the current failure would have taken the check down
	history
}

// settlesAt returns from when on a passing result shows that the script of r has done no harm.
func (c *check) settlesAt(r *run) time.Time {
	if c.damped {
		return r.ended.Add(earlyTime)
	}
	return r.ended.Add(settleTime)
}

// settles reports whether a passing result that began at the given time ends the grace of r.
func (c *check) settles(r *run, began time.Time) bool {
	// What is left in the background after a restart is the service itself.
	restartMayFollow := r.ended.IsZero() || (r.outcome == Background && !r.sawFail)
	return !restartMayFollow && !began.Before(c.settlesAt(r))
}

// doublings returns how often the graces of the check are doubled.
func (c *check) doublings() int {
	if c.holders > 0 {
		return c.overruns
	}
	return c.backupOverruns
}

// expiry returns when the grace of r ends.
func (c *check) expiry(r *run) time.Time {
	n := c.doublings()
	limit := r.started.Add(doubled(runGrace, n))
	if r.ended.IsZero() || r.outcome == Background {
		return limit
	}
	tail := doubled(tailGrace, n)
	switch isShort := c.holders == 0 || r.outcome == Failed; {
	case isShort && n == 0:
		tail = shortTailGrace
	case isShort:
		tail = doubled(tailGrace, n-1)
	}
	return earliest(limit, r.ended.Add(tail))
}

// graceEnd returns until when the current failure is deferred, or the zero time without any grace.
func (c *check) graceEnd() (end time.Time) {
	for n := range c.runs {
		if at := c.expiry(&c.runs[n]); at.After(end) {
			end = at
		}
	}
	if limit := c.failingSince.Add(doubled(runGrace, c.doublings())); limit.Before(end) {
		return limit
	}
	return end
}

// passed records a passing result.
func (c *check) passed(began time.Time) {
	c.failingSince = time.Time{}
	c.deferred = false
	c.runs = slices.DeleteFunc(c.runs, func(r run) bool { return c.settles(&r, began) })
}

// failed records a failed result.
func (c *check) failed(began time.Time) {
	if c.failingSince.IsZero() {
		c.failingSince = began
	}
	for n := range c.runs {
		c.runs[n].sawFail = true
	}
}

// deferFailure records that the current failure is deferred. On a holder with an overrun in its
// history, that is a repetition.
func (c *check) deferFailure(now time.Time) {
	c.deferred = true
	if c.holders > 0 && (c.damped || c.overruns > 0) {
		c.damped = true
		c.calmAt = now.Add(CalmTime)
	}
}

// goDown records that the current failure takes the check down.
func (c *check) goDown(now time.Time) {
	before := c.history
	switch holds := c.holders > 0; {
	case c.deferred && holds:
		c.overruns++
	case c.deferred:
		c.backupOverruns++
	case holds && c.failingSince.Before(c.earlyUntil):
		c.early++
	}
	if c.history != before {
		c.calmAt = now.Add(CalmTime)
	}
	c.damped = c.damped || c.early >= earlyLimit
	c.deferred = false
	c.runs = nil
	c.earlyUntil = time.Time{}
}

// probeAt returns when the check should run out of turn, so that a long interval does not widen the
// window in which a failure is put down to a script. It is zero for never.
func (c *check) probeAt(r *run) time.Time {
	if r.ended.IsZero() || r.probed {
		return time.Time{}
	}
	return c.settlesAt(r)
}
