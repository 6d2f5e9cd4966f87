package script

import (
	"errors"
	"os"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// Lifeline is both ends of a pipe that carries no data. When the last process that holds them
// closes them or dies, the kernel sends SIGTERM to a script. Unlike the parent-death signal, it can
// be passed to another process, so the script survives `keepmesh restart` but not a crash.
//
// The kernel signals the owner of one end when the other is released (pipe_release in fs/pipe.c).
// It releases a dead process's files in no promised order, so both ends are armed. The owner is a
// reference to the process, so a recycled pid is never signalled.
type Lifeline [2]int

func newLifeline() (*Lifeline, error) {
	var l Lifeline
	if err := unix.Pipe2(l[:], unix.O_CLOEXEC); err != nil {
		return nil, err
	}
	for _, fd := range l {
		_, noSignal := unix.FcntlInt(uintptr(fd), unix.F_SETSIG, int(syscall.SIGTERM))
		_, noAsync := unix.FcntlInt(uintptr(fd), unix.F_SETFL, unix.O_ASYNC)
		if err := errors.Join(noSignal, noAsync); err != nil {
			l.close()
			return nil, err
		}
	}
	return &l, nil
}

// tie makes a process the one that is signalled. It does nothing on nil.
func (l *Lifeline) tie(pid int) {
	if l == nil {
		return
	}
	for _, fd := range l {
		_, _ = unix.FcntlInt(uintptr(fd), unix.F_SETOWN, pid) // cannot fail for a child that is not reaped
	}
}

// owner returns the pid of the tied process, or 0 if the kernel knows that it is gone.
func (l *Lifeline) owner() int {
	pid, err := unix.FcntlInt(uintptr(l[0]), unix.F_GETOWN, 0)
	if err != nil {
		return 0
	}
	return max(pid, 0)
}

// close closes both ends. It does nothing on nil.
func (l *Lifeline) close() {
	if l != nil {
		unix.Close(l[0])
		unix.Close(l[1])
	}
}

// Release gives up a running script that has no timeout, so that another process can Adopt it. The
// caller owns the Lifeline, and the run reports no result. It returns false if the script has not
// started, has ended or is being terminated.
func (r *Run) Release() (Lifeline, bool) {
	l, isRunning := r.release()
	if isRunning && r.output != nil && !r.detachOutput() {
		r.exec.log.Warn("cannot start cat, so a script gets SIGPIPE if it prints after the restart", "script", r.cmd.Line)
	}
	return l, isRunning
}

func (r *Run) release() (Lifeline, bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.over || r.stopped || !r.loaded || r.lifeline == nil {
		return Lifeline{}, false
	}
	l := *r.lifeline
	r.over, r.lifeline = true, nil
	r.exec.forget(r)
	return l, true
}

// Adopt continues a run that another process has released, and takes ownership of its Lifeline. The
// script is not a child of this process, so its exit status is unknown and counts as 0.
func (e *Executor) Adopt(line string, l Lifeline, done func(Result)) *Run {
	r := &Run{
		exec: e, cmd: Command{Line: line}, done: done, started: make(chan struct{}), ended: make(chan struct{}),
		lifeline: &l, pid: l.owner(), loaded: true,
	}
	close(r.started)
	e.mu.Lock()
	e.running[r] = struct{}{}
	e.mu.Unlock()
	go r.follow(r.pid)
	return r
}

// follow is supervise for an adopted run.
func (r *Run) follow(pid int) {
	if pid != 0 {
		awaitOther(pid)
	}
	r.mu.Lock()
	r.stopTimer()
	r.lifeline.close()
	report, result := !r.over, r.outcomeLocked()
	r.pid, r.over, r.lifeline = 0, true, nil
	r.mu.Unlock()
	if report {
		r.finish(result)
	}
}

// pollOther is how often a process is checked without a pidfd, which needs Linux 5.3.
const pollOther = 200 * time.Millisecond

// awaitOther returns when a process that is not a child has exited.
func awaitOther(pid int) {
	hasExited := func(pidfd uintptr) bool {
		ready, _ := unix.Poll([]unix.PollFd{{Fd: int32(pidfd), Events: unix.POLLIN}}, 0)
		return ready > 0
	}
	if !awaitPidfd(pid, hasExited) {
		for unix.Kill(pid, 0) != unix.ESRCH {
			time.Sleep(pollOther)
		}
	}
}

// awaitPidfd waits until hasExited is true, without blocking a thread. It returns false if there is
// no pidfd for the process.
func awaitPidfd(pid int, hasExited func(pidfd uintptr) bool) bool {
	fd, err := unix.PidfdOpen(pid, 0)
	if err != nil {
		return false
	}
	_ = unix.SetNonblock(fd, true) // otherwise Read fails below
	pidfd := os.NewFile(uintptr(fd), "pidfd")
	defer pidfd.Close()
	conn, err := pidfd.SyscallConn()
	return err == nil && conn.Read(hasExited) == nil
}
