package speaker

import (
	"errors"
	"fmt"
	"os"
	"syscall"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/keepmesh/keepmesh/vrrp"
)

// shortWait is the longest wait that the loop makes in a raw system call, without yielding to the
// Go scheduler.
const shortWait = 2 * time.Millisecond

// A thread wakes up slowly from a long wait. A precise wait therefore ends settleTime early and
// continues as a short wait. The short wait ends spinTime early, which is what an idle processor
// needs to wake up, and the loop spins for the rest.
const (
	settleTime = 500 * time.Microsecond
	spinTime   = 60 * time.Microsecond
)

// firstPart returns when the first stage of a precise wait ends. It returns now if only spinning is
// left.
func firstPart(now, at vrrp.Instant) vrrp.Instant {
	if at.Sub(now) < shortWait {
		return max(at.Add(-spinTime), now)
	}
	return at.Add(-settleTime)
}

// At high packet rates, wake-ups cost more than the packets do. After burstLength wake-ups in a
// row, each within two rests of the end of the previous one, the loop sleeps for a rest and then
// reads the packets in a batch. A rest is the shortest advert interval divided by restShare,
// maxRest at most, and never passes a deadline.
const (
	maxRest     = time.Millisecond
	restShare   = 20
	burstLength = 2
)

// Special values of Loop.armed.
const (
	never   vrrp.Instant = 0
	expired vrrp.Instant = -1
)

// Loop waits for file descriptors and for one deadline, in one goroutine. All handlers run in that
// goroutine, and only they may call Stop.
//
// The descriptors and a timerfd are in the loop's own epoll set. For a long wait, the runtime's
// poller waits for that set, so that just one thread sleeps and wakes. A blocking system call would
// instead wake the runtime's monitor thread each time, to hand the processor off and back. The
// timerfd is needed because the timeouts of ppoll and epoll are late by 0.1 % of their length, and
// the runtime's timers by up to a millisecond.
type Loop struct {
	machine Machine // nil on a real host
	fds     []int   // buffer for Machine.Ready
	epoll   int
	sleeper syscall.RawConn // the epoll set as the runtime's poller knows it
	timer   int             // timerfd
	armed   vrrp.Instant    // what the timer is set to; never, or expired
	ready   [64]unix.EpollEvent
	found   int // the number of valid entries in ready
	// drained is set if no descriptor was ready at the last poll. Only then is the runtime's
	// edge-triggered poller sure to wake for the next one.
	drained     bool
	deadline    vrrp.Instant // the last result of Timers.Deadline
	hasDeadline bool
	handlers    map[int32]func()
	dirty       bool // the epoll set has changed since ready was filled
	failed      error
	wake        int // eventfd by which Stop ends a wait
	done        bool
	restTime    time.Duration
	servedAt    vrrp.Instant // the end of the last wake-up by a descriptor
	burst       int          // how many such wake-ups have followed each other closely
}

// NewLoop returns a Loop for the real host. Its descriptors stay open until the process exits.
func NewLoop() (*Loop, error) {
	l := &Loop{handlers: map[int32]func(){}, restTime: maxRest}
	var errs [3]error
	l.epoll, errs[0] = unix.EpollCreate1(unix.EPOLL_CLOEXEC)
	l.timer, errs[1] = unix.TimerfdCreate(unix.CLOCK_MONOTONIC, unix.TFD_CLOEXEC|unix.TFD_NONBLOCK)
	l.wake, errs[2] = unix.Eventfd(0, unix.EFD_CLOEXEC|unix.EFD_NONBLOCK)
	if err := errors.Join(errs[:]...); err != nil {
		return nil, fmt.Errorf("creating the event loop: %w", err)
	}
	err := unix.SetNonblock(l.epoll, true) // the runtime's poller accepts only non-blocking files
	if err == nil {
		l.sleeper, err = os.NewFile(uintptr(l.epoll), "loop").SyscallConn()
	}
	if err != nil {
		return nil, fmt.Errorf("registering the event loop with the runtime: %w", err)
	}
	l.Watch(l.timer, nil)
	l.Watch(l.wake, l.drainWake)
	return l, nil
}

func (l *Loop) drainWake() {
	var b [8]byte
	_, _ = unix.Read(l.wake, b[:])
}

// SetShortestInterval limits the loop's rests to a fraction of the shortest advert interval; 0:
// there is none.
func (l *Loop) SetShortestInterval(shortest time.Duration) {
	l.restTime = maxRest
	if shortest > 0 {
		l.restTime = min(l.restTime, shortest/restShare)
	}
}

// Watch calls fn whenever fd is readable or has an error.
func (l *Loop) Watch(fd int, fn func()) {
	l.handlers[int32(fd)] = fn
	l.dirty = true
	if l.machine != nil {
		return
	}
	ev := unix.EpollEvent{Events: unix.EPOLLIN, Fd: int32(fd)}
	if err := unix.EpollCtl(l.epoll, unix.EPOLL_CTL_ADD, fd, &ev); err != nil {
		l.failed = fmt.Errorf("watching a descriptor: %w", err) // no memory, or too many
	}
}

// Unwatch stops watching fd. Call it before closing the descriptor.
func (l *Loop) Unwatch(fd int) {
	if _, ok := l.handlers[int32(fd)]; ok {
		delete(l.handlers, int32(fd))
		l.dirty = true
		if l.machine == nil {
			_ = unix.EpollCtl(l.epoll, unix.EPOLL_CTL_DEL, fd, nil)
		}
	}
}

// CloseSocket stops watching a socket and closes it.
func (l *Loop) CloseSocket(fd int) {
	l.Unwatch(fd)
	l.release(fd)
}

// release closes a socket that is not watched. It may run on another goroutine.
func (l *Loop) release(fd int) {
	if l.machine != nil {
		l.machine.Close(fd)
		return
	}
	_ = unix.Close(fd)
}

// Quiet reports whether no descriptor was readable at the last poll.
func (l *Loop) Quiet() bool { return l.found == 0 }

// Overdue returns how long ago the timers should have been served, or 0 if none was due.
func (l *Loop) Overdue(now vrrp.Instant) time.Duration {
	if !l.hasDeadline {
		return 0
	}
	return max(now.Sub(l.deadline), 0)
}

// Stop makes Run return after the handlers of the current wake-up.
func (l *Loop) Stop() {
	l.done = true
	if l.machine != nil {
		return
	}
	one := [8]byte{7: 1}
	_, _ = unix.Write(l.wake, one[:])
}

// Timers is what Run serves.
type Timers interface {
	// Deadline is when Due is to be called; false means never.
	Deadline() (vrrp.Instant, bool)
	// Precise reports whether a fraction of a millisecond matters for the deadline, so that it is
	// worth an extra wake-up and some spinning.
	Precise() bool
	Due(now vrrp.Instant)
	// Spare is called once in each turn of the loop, after all urgent work.
	Spare()
}

// Run calls handlers and timers until Stop, or until an error makes waiting impossible.
func (l *Loop) Run(timers Timers) error {
	if l.machine != nil {
		return l.runOn(timers)
	}
	slept := false
	err := l.sleeper.Read(func(uintptr) (over bool) {
		if slept {
			l.poll(0)
			l.serve(timers)
		}
		for !l.done && l.failed == nil {
			if slept = l.turn(timers); slept {
				return false
			}
		}
		return true
	})
	if err != nil {
		l.failed = errors.Join(l.failed, fmt.Errorf("waiting for packets: %w", err))
	}
	return l.failed
}

// turn waits for a descriptor or the next deadline, and serves it. For a long wait it only sets the
// timer and returns true, and the caller sleeps.
func (l *Loop) turn(timers Timers) (sleep bool) {
	timers.Spare()
	now, until := l.Now(), never
	l.deadline, l.hasDeadline = timers.Deadline()
	if l.hasDeadline {
		until = max(l.deadline, now)
		if timers.Precise() {
			until = firstPart(now, until)
			if until == now {
				l.spinUntil(l.deadline)
			}
		}
	}
	switch {
	case until == now:
		l.poll(0)
	case l.burst >= burstLength:
		l.Rest(now, until)
		l.poll(0)
		if l.found == 0 {
			l.burst = 0 // the burst is over
		}
	case until != never && until.Sub(now) < shortWait:
		l.arm(until)
		l.poll(-1)
	default:
		l.arm(until)
		if l.drained || l.machine != nil {
			return true // any newer packet wakes the poller; a simulated machine checks before it waits
		}
		l.poll(0)
	}
	l.serve(timers)
	return false
}

// serve handles the result of a poll. Timers come first, so that a storm of notifications cannot
// delay an advert.
func (l *Loop) serve(timers Timers) {
	l.due(timers)
	if l.found > 0 {
		l.countWakeUp(l.Now())
		l.dispatch()
		l.servedAt = l.Now()
		l.deadline, l.hasDeadline = timers.Deadline()
		l.due(timers)
	}
}

func (l *Loop) due(timers Timers) {
	if l.hasDeadline {
		if now := l.Now(); now >= l.deadline {
			timers.Due(now)
		}
	}
}

func (l *Loop) spinUntil(at vrrp.Instant) {
	if l.machine != nil {
		l.machine.Wait(at, false)
		return
	}
	for Now() < at {
		continue
	}
}

// countWakeUp extends or ends the current burst of wake-ups.
func (l *Loop) countWakeUp(now vrrp.Instant) {
	if now.Sub(l.servedAt) < 2*l.restTime {
		l.burst++
	} else {
		l.burst = 0
	}
}

// Rest sleeps for one rest (a millisecond at most) without serving anything. It returns earlier at
// until, unless that is 0, or on a signal.
func (l *Loop) Rest(now, until vrrp.Instant) {
	end := now.Add(l.restTime)
	if until != never {
		end = min(end, until)
	}
	if l.machine != nil {
		l.machine.Wait(end, false)
		return
	}
	l.arm(end)
	timer := unix.PollFd{Fd: int32(l.timer), Events: unix.POLLIN}
	_, _, _ = unix.RawSyscall6(unix.SYS_PPOLL, uintptr(unsafe.Pointer(&timer)), 1, 0, 0, 0, 0)
}

// dispatch calls the handlers of the ready descriptors. It stops if a handler changes the epoll
// set; the next poll reports what is still ready.
func (l *Loop) dispatch() {
	for _, ev := range l.ready[:l.found] {
		if l.dirty || l.done {
			return
		}
		l.handlers[ev.Fd]()
	}
}

// arm sets the timer, which also clears a previous expiry.
func (l *Loop) arm(at vrrp.Instant) {
	if at == l.armed {
		return
	}
	l.armed = at
	if l.machine != nil {
		return
	}
	spec := unix.ItimerSpec{Value: unix.NsecToTimespec(int64(at))}
	_, _, errno := unix.RawSyscall6(unix.SYS_TIMERFD_SETTIME, uintptr(l.timer), unix.TFD_TIMER_ABSTIME,
		uintptr(unsafe.Pointer(&spec)), 0, 0, 0)
	if errno != 0 {
		l.failed = fmt.Errorf("setting the loop's timer: %w", errno)
	}
}

// poll fills l.ready. With timeout 0 it returns at once, and with -1 it blocks until something is
// ready.
func (l *Loop) poll(timeout int) {
	l.dirty = false
	if l.machine != nil {
		l.pollOn(timeout)
		return
	}
	l.found, l.drained = 0, false
	n, _, errno := unix.RawSyscall6(unix.SYS_EPOLL_PWAIT, uintptr(l.epoll), uintptr(unsafe.Pointer(&l.ready[0])),
		uintptr(len(l.ready)), uintptr(timeout), 0, 0)
	if errno != 0 && errno != unix.EINTR {
		l.failed = fmt.Errorf("waiting for packets: %w", errno)
	}
	if errno != 0 {
		return
	}
	for _, ev := range l.ready[:n] {
		if ev.Fd == int32(l.timer) {
			l.armed = expired
			continue
		}
		l.ready[l.found] = ev
		l.found++
	}
	l.drained = l.found == 0
}
