package script

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"strconv"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/keepmesh/keepmesh/internal/util/fsguard"
)

// Result is how a run ended. The zero value is a success.
type Result struct {
	Code     int            // the exit status, 0 to 255, when no other field is set
	Signal   syscall.Signal // what killed the script, or 0
	TimedOut bool           // it was running after the time limit, however it then ended
	Stopped  bool           // the daemon itself ended it, by Terminate or Close
	Err      error          // why it could not be started
}

// OK reports whether the script ran, finished in time, and exited with 0.
func (r Result) OK() bool { return r == Result{} }

// Interrupted reports whether another program ended the script with SIGTERM. systemd signals the
// processes of a stopping unit until it finds no new one, so it can hit a script that the stop itself
// has started.
func (r Result) Interrupted() bool { return r == Result{Signal: syscall.SIGTERM} }

// String is the cause in a few words, such as "exit 1" or "timed out".
func (r Result) String() string {
	switch {
	case r.Err != nil:
		return "cannot run: " + r.Err.Error()
	case r.TimedOut:
		return "timed out"
	case r.Stopped:
		return "stopped"
	case r.Signal != 0:
		return fmt.Sprintf("killed by signal %d (%s)", int(r.Signal), unix.SignalName(r.Signal))
	}
	return "exit " + strconv.Itoa(r.Code)
}

// Run is one script that was given to Start.
type Run struct {
	output *os.File // the read end of the pipe for Command.Capture; set before started is closed
	exec   *Executor
	cmd    Command
	extra  []string
	done   func(Result)

	started  chan struct{}
	ended    chan struct{}
	result   Result // valid once ended is closed
	lastLine string // likewise

	timeout time.Duration

	mu       sync.Mutex // taken before the Executor's
	pid      int        // 0 before the fork and from the moment of reaping
	group    int        // the ID of its process group, also after the reaping; 0 if it is unknown
	loaded   bool       // the execve has succeeded
	over     bool       // the result has been decided
	timer    *time.Timer
	deadline time.Time      // of the timer
	signaled syscall.Signal // the last signal of the escalation, or 0
	timedOut bool
	stopped  bool
	unstick  func()    // ends the run's count as stuck; nil unless it has survived SIGKILL
	lifeline *Lifeline // of a process without a timeout; otherwise nil
}

// Started is closed when the script's program has been loaded and runs. It stays open
// for a script that never starts, so wait for Ended too.
func (r *Run) Started() <-chan struct{} { return r.started }

// Ended is closed when the script has ended and has been reaped, or has been
// given up.
func (r *Run) Ended() <-chan struct{} { return r.ended }

// Result is how it ended; only valid once Ended is closed.
func (r *Run) Result() Result { return r.result }

// LastLine is the last non-blank line that a script with Command.Capture printed, shortened and
// with unprintable characters escaped. It is only valid once Ended is closed.
func (r *Run) LastLine() string { return r.lastLine }

// HasBackground reports whether a script that has ended has left processes in its group. Call it
// only shortly after the end, since the group's ID may be reused later.
func (r *Run) HasBackground() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.group != 0 && !errors.Is(syscall.Kill(-r.group, 0), syscall.ESRCH)
}

// finish delivers the result. The goroutine that sets over calls it, once.
func (r *Run) finish(res Result) {
	r.result = res
	r.exec.forget(r)
	close(r.ended)
	if r.done != nil {
		r.done(res)
	}
}

// giveUpLocked ends the run without waiting for a process.
func (r *Run) giveUpLocked(res Result) {
	r.over = true
	r.stopTimer()
	go r.finish(res)
}

// limit is the time from the fork until the end or, without a timeout, until the execve.
func (r *Run) limit() time.Duration { return cmp.Or(r.timeout, r.exec.startTimeout) }

// resolveRetry is how often a deferred command is looked up while its file system hangs.
const resolveRetry = 250 * time.Millisecond

// resolve queues a deferred command as soon as its file system responds.
func (r *Run) resolve() {
	cmd, err := r.cmd.resolveDeferred()
	for errors.Is(err, fsguard.ErrHung) {
		select {
		case <-r.ended:
			return
		case <-time.After(resolveRetry):
			cmd, err = r.cmd.resolveDeferred()
		}
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	switch {
	case r.over:
	case err != nil:
		r.giveUpLocked(Result{Err: err})
	default:
		r.cmd = cmd
		r.exec.mu.Lock()
		defer r.exec.mu.Unlock()
		r.exec.enqueueLocked(r)
	}
}

// fork creates the run's process, unless the run has ended in the queue.
func (r *Run) fork(f *forker) {
	r.mu.Lock()
	defer r.mu.Unlock()
	e := r.exec
	if r.over {
		e.doneLoading(r, false)
		return
	}
	var lifeline *Lifeline
	if r.timeout == 0 {
		lifeline, _ = newLifeline() // without one, the script ends at a restart
	}
	p, err := f.fork(r.cmd, r.extra, r.cmd.environment(e.env), int(e.umask.Load()), lifeline)
	if err != nil {
		lifeline.close()
		e.doneLoading(r, true)
		r.giveUpLocked(Result{Err: err})
		return
	}
	r.pid, r.lifeline = p.pid, lifeline
	r.group = p.pid
	r.armLocked(r.limit())
	var captured chan string
	switch {
	case p.output == nil:
	case r.cmd.Capture:
		captured = make(chan string, 1)
		r.output = p.output
		go r.capture(captured)
	default:
		go e.copyOutput(r.cmd.Line, p.output)
	}
	go r.supervise(p, captured)
}

// supervise follows the process until it has been reaped, also after the run was given up.
// captured delivers the last line of its output, and is nil without Command.Capture.
func (r *Run) supervise(p process, captured <-chan string) {
	execErr := p.awaitExec()
	r.mu.Lock()
	// After a signal, the status pipe was probably closed by the child's death.
	responded := r.signaled == 0
	if r.loaded = responded && execErr == nil; r.loaded {
		close(r.started)
		if r.timeout == 0 {
			r.stopTimer()
		}
	}
	r.mu.Unlock()
	r.exec.doneLoading(r, responded)
	if responded && execErr == nil {
		offer(p.pid, r.exec.oomScore, r.timeout > 0)
	}
	p.awaitExit()
	res, report := r.reap(p)
	// A process in the background may keep the pipe open for ever.
	if captured != nil {
		_ = p.output.SetReadDeadline(time.Now())
		if line := <-captured; report {
			r.lastLine = line
		}
	} else if p.output != nil {
		_ = p.output.SetReadDeadline(time.Now().Add(time.Second))
	}
	if execErr != nil {
		path, _ := r.cmd.execArgs(nil)
		res = Result{Err: fmt.Errorf("%s: %w", path, execErr)}
	}
	if report {
		r.finish(res)
	}
	if res.TimedOut || res.Stopped {
		r.exec.watchGroup(r.cmd, p.pid)
	}
}

func (r *Run) stopTimer() {
	if r.timer != nil {
		r.timer.Stop()
	}
}

// armLocked schedules the next call of timeUp.
func (r *Run) armLocked(d time.Duration) {
	r.stopTimer()
	r.deadline = time.Now().Add(d)
	r.timer = time.AfterFunc(d, r.timeUp)
}

// Terminate sends SIGTERM to the script's process group, and SIGKILL later as
// after a timeout. A script that has not started never will. It does nothing
// for one that has ended.
func (r *Run) Terminate() {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.over || r.stopped || r.timedOut {
		return
	}
	r.stopped = true
	if r.pid == 0 {
		r.giveUpLocked(Result{Stopped: true})
		return
	}
	r.escalateLocked()
}

// Kill ends the script's process group at once.
func (r *Run) Kill() {
	r.Terminate()
	r.mu.Lock()
	defer r.mu.Unlock()
	if !r.over && r.signaled == syscall.SIGTERM {
		r.escalateLocked()
	}
}

// timeUp is the timer's callback. A queued script times out only if its own program hangs, because
// a late start on a busy host says nothing about the service that it checks.
func (r *Run) timeUp() {
	r.mu.Lock()
	defer r.mu.Unlock()
	stale := time.Now().Before(r.deadline) || r.loaded && r.timeout == 0 && !r.stopped
	if r.over || stale {
		return
	}
	if r.pid == 0 {
		if left := r.limit() - r.exec.stalledFor(r.cmd.Path); left > 0 && r.cmd.deferred == nil {
			r.armLocked(left)
		} else {
			r.giveUpLocked(Result{TimedOut: true, Err: ErrNotStarted})
		}
		return
	}
	if r.signaled == 0 && exited(r.pid, unix.WNOHANG) {
		return // the daemon was stalled and has yet to reap it, so its own result counts
	}
	r.timedOut = !r.stopped
	if r.signaled == syscall.SIGTERM {
		r.exec.log.Warn("script does not stop, killing it", "script", r.cmd.Line, "pid", r.pid)
	}
	r.escalateLocked()
}

// escalateLocked takes the next step: SIGTERM, SIGKILL, and reporting the result although
// the process is still there.
func (r *Run) escalateLocked() {
	switch r.signaled {
	case 0:
		r.signaled = syscall.SIGTERM
		r.armLocked(r.exec.killAfter)
	case syscall.SIGTERM:
		r.signaled = syscall.SIGKILL
		r.armLocked(killGrace)
	default:
		r.unstick = r.exec.addStuck(r.cmd, r.pid)
		r.exec.doneLoading(r, false)
		r.giveUpLocked(r.outcomeLocked())
		return
	}
	_ = syscall.Kill(-r.pid, r.signaled)
}

// outcomeLocked is the part of the result that does not depend on the exit status.
func (r *Run) outcomeLocked() Result {
	res := Result{TimedOut: r.timedOut, Stopped: r.stopped}
	if r.timedOut && r.timeout == 0 {
		res.Err = ErrNotStarted
	}
	return res
}

// reap cleans up the group of a process that has exited, and collects its status.
// report is false for a run that was given up before.
func (r *Run) reap(p process) (res Result, report bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.stopTimer()
	if r.timedOut || r.stopped || r.cmd.Whole {
		// The leader is still a zombie, so the group's id is still its own.
		_ = syscall.Kill(-p.pid, syscall.SIGKILL)
	}
	if r.unstick != nil {
		r.unstick()
	}
	r.lifeline.close()
	report = !r.over
	r.pid, r.over, r.lifeline = 0, true, nil
	var ws syscall.WaitStatus
	for {
		_, err := syscall.Wait4(p.pid, &ws, 0, nil)
		if err == nil {
			break
		}
		if err != syscall.EINTR {
			return Result{Err: fmt.Errorf("waiting for pid %d: %w", p.pid, err)}, report
		}
	}
	res = r.outcomeLocked()
	if ws.Signaled() {
		res.Signal = ws.Signal()
	} else {
		res.Code = ws.ExitStatus()
	}
	return res, report
}
