package clock

import (
	"runtime"
	"time"

	"golang.org/x/sys/unix"
)

// ProcessorTime runs work, and returns the CPU time that it took on the calling goroutine.
//
// Use it where a pause is a multiple of a cost. Elapsed time includes the waits of a busy or stalled
// machine, and the multiple would turn a short wait into a long pause.
func ProcessorTime(work func()) time.Duration {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	began := time.Now()
	before := threadTime()
	work()
	// In tests with virtual time, the minimum keeps the result independent of the real CPU.
	return min(threadTime()-before, time.Since(began))
}

func threadTime() time.Duration {
	var ts unix.Timespec
	_ = unix.ClockGettime(unix.CLOCK_THREAD_CPUTIME_ID, &ts) // always exists
	return time.Duration(ts.Nano())
}
