package realtime

import (
	"fmt"
	"os"
	"os/signal"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"
)

// A process that uses real-time scheduling without being configured to must not starve the machine.
// The kernel reserves only 5 % of each processor for others (sched_rt_runtime_us), and
// RLIMIT_RTTIME catches only threads that never block. So a kernel timer signals the process each
// time it has used cpuSlice of CPU time. If two signals arrive within minSliceInterval, the process
// drops to normal scheduling until it has stayed within the budget for cooldown. An idle process
// pays nothing for this.
const (
	cpuSlice         = 250 * time.Millisecond // CPU time between two signals
	minSliceInterval = time.Second            // limits the process to a quarter of a processor
	cooldown         = 10 * time.Second       // time within the budget after which real-time scheduling resumes
)

// lastResort is the process's RLIMIT_RTTIME in microseconds. It catches a loop so tight that the
// signal is never handled: the kernel kills the process, and the guardian restarts it.
const lastResort = 5_000_000

const ownPriority = 1 // the lowest: above normal threads, below all other real-time threads

// Budget is real-time scheduling with a limit on CPU use, for a process that has no configured
// priority. The zero value is inactive.
type Budget struct {
	// OnChange is called with false when the process exceeds the budget, and with true when it is
	// real-time again.
	OnChange func(realtime bool)

	spent chan os.Signal
	timer kernelTimer
	end   chan struct{}
	on    atomic.Bool
}

// Now reports whether the budget currently gives the process real-time scheduling.
func (b *Budget) Now() bool { return b.on.Load() }

// Begun reports whether the budget is active, even if the process has exceeded it for now.
func (b *Budget) Begun() bool { return b.end != nil }

// Begin gives every thread real-time priority. If that is not permitted, nothing changes.
func (b *Budget) Begin(micros uint) error {
	if b.end != nil {
		return nil
	}
	if b.spent == nil {
		b.spent = make(chan os.Signal, 1)
		// never stopped, since an unhandled SIGXCPU kills the process
		signal.Notify(b.spent, unix.SIGXCPU)
	}
	if err := LimitTime(max(micros, lastResort)); err != nil {
		return err
	}
	var err error // the kernel sends a signal for each cpuSlice of CPU time
	if b.timer, err = startTimer(unix.CLOCK_PROCESS_CPUTIME_ID, unix.SIGXCPU, cpuSlice, cpuSlice); err != nil {
		return fmt.Errorf("counting the processor time of a real-time process: %w", err)
	}
	if err := everyThread(ownPriority); err != nil {
		b.timer.stop()
		return explainRefusal(err, ownPriority)
	}
	b.on.Store(true)
	b.end = make(chan struct{})
	go b.watch(b.end)
	return nil
}

// End stops the accounting and returns all threads to normal scheduling.
func (b *Budget) End() error {
	if b.end == nil {
		return nil
	}
	b.end <- struct{}{} // from here on, watch makes no more changes
	b.end = nil
	b.timer.stop()
	b.on.Store(false)
	return everyThread(0)
}

// watch enforces the budget until end receives.
func (b *Budget) watch(end <-chan struct{}) {
	var again <-chan time.Time
	for last := time.Now().Add(-minSliceInterval); ; {
		select {
		case <-end:
			return
		case <-b.spent:
			now := time.Now()
			overBudget := now.Sub(last) < minSliceInterval
			last = now
			if !overBudget {
				continue
			}
			again = time.After(cooldown)
			if b.on.Load() {
				b.turn(false)
			}
		case <-again:
			again = nil
			b.turn(true)
		}
	}
}

func (b *Budget) turn(on bool) {
	priority := 0
	if on {
		priority = ownPriority
	}
	if err := everyThread(priority); err != nil { // the privilege has been lost
		_, on = everyThread(0), false
	}
	b.on.Store(on)
	b.OnChange(on)
}
