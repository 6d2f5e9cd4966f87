package script

import (
	"slices"
	"time"
)

// hungAfter is how long a script without a timeout, such as a notify script, waits for the
// execve of the one before it.
const hungAfter = 100 * time.Millisecond

// loading is a program whose last execve has not returned. Each program has at most one
// process in execve, so that a hung one gets one process however many runs are queued.
type loading struct {
	run   *Run      // the run that is in execve; nil if the last one was killed there
	since time.Time // of the first fork that the file system has not answered
}

func (e *Executor) enqueueLocked(r *Run) {
	e.queue = append(e.queue, r)
	e.wakeUp()
}

func (e *Executor) wakeUp() {
	e.wake.Ring()
}

// dispatch forks the queued runs until the Executor is closed and idle.
func (e *Executor) dispatch(f *forker) {
	defer f.close()
	for {
		r, wait := e.next()
		if r != nil {
			r.fork(f)
			continue
		}
		var retry <-chan time.Time
		if wait > 0 {
			retry = time.After(wait)
		}
		select {
		case <-e.idle:
			return
		case <-e.wake:
		case <-retry:
		}
	}
}

// next takes the oldest run that may start. If there is none, wait is the time after which
// one may start without any other event, or 0.
func (e *Executor) next() (next *Run, wait time.Duration) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if len(e.queue) == 0 {
		return nil, 0
	}
	for _, l := range e.loading {
		if l.run != nil && l.run.ordered() {
			wait = max(wait, hungAfter-time.Since(l.since))
		}
	}
	for i, r := range e.queue {
		l := e.loading[r.cmd.Path]
		busy := l != nil && l.run != nil
		switch {
		case r.ordered() && busy:
			wait = max(wait, hungAfter-time.Since(l.since))
		case r.ordered() && wait > 0, busy:
		default:
			if l == nil {
				l = &loading{since: time.Now()}
				e.loading[r.cmd.Path] = l
			}
			l.run = r
			e.queue = slices.Delete(e.queue, i, i+1)
			return r, 0
		}
	}
	return nil, wait
}

// ordered reports whether the run must start in the order of submission. Checks need not.
func (r *Run) ordered() bool { return r.timeout == 0 }

// doneLoading lets the next run of r's program start. responded is false if nothing was
// learned about the file system, because r was killed or never forked.
func (e *Executor) doneLoading(r *Run, responded bool) {
	e.mu.Lock()
	defer e.mu.Unlock()
	l := e.loading[r.cmd.Path]
	if l == nil || l.run != r {
		return
	}
	l.run = nil
	waiting := slices.ContainsFunc(e.queue, func(queued *Run) bool { return queued.cmd.Path == r.cmd.Path })
	if responded || !waiting {
		delete(e.loading, r.cmd.Path)
	}
	e.wakeUp()
}

// stalledFor returns how long the program has been failing to load.
func (e *Executor) stalledFor(path string) time.Duration {
	e.mu.Lock()
	defer e.mu.Unlock()
	if l := e.loading[path]; l != nil {
		return time.Since(l.since)
	}
	return 0
}
