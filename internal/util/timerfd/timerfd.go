// Package timerfd provides timers that the kernel runs. In the control process they have two
// advantages over those of the Go runtime. The process's timer slack, up to 10 ms, does not delay
// them. And an expiry wakes one thread once, whereas a timer of the runtime also wakes the runtime's
// monitor thread twice.
package timerfd

import (
	"os"
	"syscall"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

// Timer calls a function when it expires. As with [time.Timer], a Stop that comes too late does not
// prevent the call. The nil Timer is stopped.
type Timer struct {
	file *os.File
	raw  syscall.RawConn // of file
	// fallback replaces file if the process has run out of descriptors.
	fallback *time.Timer
}

// AfterFunc calls f on another goroutine after d. The caller must call Stop, even after the timer has
// expired.
func AfterFunc(d time.Duration, f func()) *Timer {
	t, err := open()
	if err != nil {
		return &Timer{fallback: time.AfterFunc(d, f)}
	}
	t.Reset(d)
	go func() {
		for t.raw.Read(hasExpired) == nil { // it fails once the file is closed
			f()
		}
	}()
	return t
}

func open() (*Timer, error) {
	fd, err := unix.TimerfdCreate(unix.CLOCK_MONOTONIC, unix.TFD_CLOEXEC|unix.TFD_NONBLOCK)
	if err != nil {
		return nil, err
	}
	t := &Timer{file: os.NewFile(uintptr(fd), "timer")}
	// Setting a deadline fails unless the runtime's poller has accepted the file.
	if err = t.file.SetDeadline(time.Time{}); err == nil {
		t.raw, err = t.file.SyscallConn()
	}
	if err != nil {
		t.file.Close()
		return nil, err
	}
	return t, nil
}

// hasExpired consumes the expiry of a timerfd, if there is one. The system calls here are raw, because
// ordinary ones would wake the monitor thread.
func hasExpired(fd uintptr) bool {
	var count uint64
	_, _, errno := unix.RawSyscall(unix.SYS_READ, fd, uintptr(unsafe.Pointer(&count)), unsafe.Sizeof(count))
	return errno == 0
}

// Reset makes the timer expire once more, after d. It must not follow Stop.
func (t *Timer) Reset(d time.Duration) {
	if t.fallback != nil {
		t.fallback.Reset(d)
		return
	}
	spec := unix.ItimerSpec{Value: unix.NsecToTimespec(int64(max(d, time.Nanosecond)))} // 0 would disarm it
	// Neither call can fail with an open timerfd and a positive time.
	_ = t.raw.Control(func(fd uintptr) {
		_, _, _ = unix.RawSyscall6(unix.SYS_TIMERFD_SETTIME, fd, 0, uintptr(unsafe.Pointer(&spec)), 0, 0, 0)
	})
}

// Stop ends the timer and releases its descriptor. It may be called more than once, and by the timer's
// function.
func (t *Timer) Stop() {
	switch {
	case t == nil:
	case t.fallback != nil:
		t.fallback.Stop()
	default:
		t.file.Close()
	}
}
