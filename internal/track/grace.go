package track

import (
	"time"

	"github.com/keepmesh/keepmesh/checks/grace"
)

// Deferrer is given each result of a check with its cause, and reports whether that result is a
// failure that must not count yet. It is called with a mutex held, and must not call back.
type Deferrer func(id string, r grace.Result, cause string) bool

// neverDefer is the Deferrer until another one is set.
func neverDefer(string, grace.Result, string) bool { return false }

const (
	// dueSoon is how near the next run of a script must be to make a probe needless.
	dueSoon = 250 * time.Millisecond
	// recountEvery is how often a tracked process is counted while its failure is deferred.
	recountEvery = 200 * time.Millisecond
)

// SetDeferrer lets defers hold back the failures of the scripts.
func (t *Tracker) SetDeferrer(defers Deferrer) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.defers = defers
}

// Probe brings the next run of a passing script forward to now. Its interval counts from there.
func (t *Tracker) Probe(id string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	s := t.scripts[id]
	if s == nil || s.isRunning() || time.Until(s.due) < dueSoon {
		return
	}
	if up, _ := s.machine.State(); !up {
		return
	}
	if s.timer != nil && !s.timer.Stop() {
		return // the run is starting
	}
	s.due = time.Now()
	t.startLocked(s)
}

func (s *tracked) isRunning() bool { return s.run != nil || (s.url != nil && s.url.running) }

// countLocked counts a result, unless it is a deferred failure. The counter then stays one failure
// above down.
func (t *Tracker) countLocked(s *tracked, o outcome) Transition {
	wasUp, _ := s.machine.State()
	next := s.machine
	tr := next.Result(o.ok)
	if t.defers(s.cfg.ID, grace.Result{Began: s.began, OK: o.ok, Decisive: wasUp && tr == Down}, o.text) {
		return None
	}
	s.machine = next
	return tr
}

// SetDeferrer lets defers hold back the loss of a process.
func (p *Processes) SetDeferrer(defers Deferrer) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.defers = defers
}

// Probe counts the processes now.
func (p *Processes) Probe() { p.poke() }

// stepLocked is process.step, except that a deferred loss leaves the process up.
func (p *Processes) stepLocked(proc *process, now time.Time, count int) (changed bool) {
	wasUp := proc.known && proc.up
	changed = proc.step(now, count)
	proc.deferred = p.defers(proc.ID, grace.Result{Began: now, OK: proc.good(count), Decisive: wasUp && changed}, proc.cause())
	if !proc.deferred {
		return changed
	}
	proc.up, proc.changing = true, true // the change stays due, so the next count asks again
	return false
}
