package realtime

import (
	"fmt"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

// kernelTimer is a POSIX timer that sends a signal to the process.
type kernelTimer int32

// startTimer starts a timer on a clock. An interval of 0 makes it fire once.
func startTimer(clock int, signal unix.Signal, first, interval time.Duration) (kernelTimer, error) {
	// struct sigevent, with room for what the kernel reads of it.
	event := struct {
		value          uintptr
		signal, notify int32
		_              [52]byte
	}{signal: int32(signal)}
	var t kernelTimer
	if _, _, errno := unix.Syscall(unix.SYS_TIMER_CREATE, uintptr(clock), uintptr(unsafe.Pointer(&event)), uintptr(unsafe.Pointer(&t))); errno != 0 {
		return 0, errno
	}
	spec := unix.ItimerSpec{Interval: unix.NsecToTimespec(interval.Nanoseconds()), Value: unix.NsecToTimespec(first.Nanoseconds())}
	if _, _, errno := unix.Syscall6(unix.SYS_TIMER_SETTIME, uintptr(t), 0, uintptr(unsafe.Pointer(&spec)), 0, 0, 0); errno != 0 {
		t.stop()
		return 0, errno
	}
	return t, nil
}

func (t kernelTimer) stop() { _, _, _ = unix.Syscall(unix.SYS_TIMER_DELETE, uintptr(t), 0, 0) }

// KillAfter has the kernel kill the process after d. Unlike a timer of the runtime, that also
// works while a goroutine holds the only processor, as it does in a page fault on a hung disk.
func KillAfter(d time.Duration) error {
	if _, err := startTimer(unix.CLOCK_MONOTONIC, unix.SIGKILL, d, 0); err != nil {
		return fmt.Errorf("starting a timer: %w", err)
	}
	return nil
}
