// Package realtime gives the vrrp process the configured scheduling policy or, if none is
// configured, real-time priority within a Budget.
//
// The Go runtime creates threads at will, and a single SCHED_RR thread would wait for the normal
// ones whenever the garbage collector stops the world. So the policy is set on the first thread and
// the program re-executes itself, after which every thread inherits it. The keywords are
// vrrp_rt_priority and vrrp_rlimit_rttime.
package realtime

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"runtime"
	"strconv"
	"strings"
	"sync"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

// The environment variables between guardian and vrrp process.
const (
	wanted = "KEEPMESH_REALTIME" // PRIORITY:MICROSECONDS:NOSWAP:NICE
	done   = "KEEPMESH_REALTIME_SET"
)

const rlimitRTTime = 15

// leastRTTime is the lowest RLIMIT_RTTIME that is set, in microseconds. Taking over a thousand
// addresses runs for 15 ms without blocking, so keepalived's default of 10 ms would kill the
// process. A runaway loop is still killed within a second.
const leastRTTime = 1_000_000

// Request is the scheduling that a process wants. The zero value is normal scheduling.
type Request struct {
	Priority   int  // SCHED_RR, 1 to 99; 0: none
	TimeMicros uint // RLIMIT_RTTIME; 0: none
	NoSwap     bool // lock memory as it is touched
	Nice       int  // -20 to 19
}

// Environ returns the environment variables that carry the request.
func (r Request) Environ() []string {
	if r == (Request{}) || r == (Request{TimeMicros: r.TimeMicros}) {
		return nil
	}
	return []string{fmt.Sprintf("%s=%d:%d:%t:%d", wanted, r.Priority, r.TimeMicros, r.NoSwap, r.Nice)}
}

func parse(text string) (r Request, ok bool) {
	_, err := fmt.Sscanf(text, "%d:%d:%t:%d", &r.Priority, &r.TimeMicros, &r.NoSwap, &r.Nice)
	return r, err == nil
}

// Enter applies the Request in the environment. If that has a real-time priority, the first call
// re-executes the program and does not return. If the kernel refuses, for lack of a capability or
// of a real-time quota, Enter returns the error and the process continues with normal scheduling.
func Enter() error {
	r, ok := parse(os.Getenv(wanted))
	if !ok {
		return nil
	}
	if os.Getenv(done) == "" {
		if r.Nice != 0 {
			// setpriority(2) affects one thread, and the runtime has started several.
			if err := EachThread(func(tid int) error { return unix.Setpriority(unix.PRIO_PROCESS, tid, r.Nice) }); err != nil {
				return fmt.Errorf("setting nice %d: %w", r.Nice, err)
			}
		}
		if r.Priority == 0 {
			return lock(r)
		}
		runtime.LockOSThread()
		if err := schedule(0, unix.SCHED_RR, r.Priority); err != nil {
			return fmt.Errorf("real-time priority %d: %w", r.Priority, explainRefusal(err, r.Priority))
		}
		// Do not use the program's path, where an upgrade may have installed another binary.
		return unix.Exec("/proc/self/exe", os.Args, append(os.Environ(), done+"=1"))
	}
	current.priority = r.Priority
	if err := LimitTime(r.TimeMicros); err != nil {
		return err
	}
	return lock(r)
}

// LimitTime limits how long a real-time thread may run without blocking, in microseconds. 0 sets no
// limit.
func LimitTime(asked uint) error {
	if asked == 0 {
		return nil
	}
	micros := max(uint64(asked), leastRTTime)
	if err := unix.Setrlimit(rlimitRTTime, &unix.Rlimit{Cur: micros, Max: micros}); err != nil {
		return fmt.Errorf("limiting real-time use to %d us: %w", asked, err)
	}
	return nil
}

// lock applies vrrp_no_swap.
func lock(r Request) error {
	if !r.NoSwap {
		return nil
	}
	return LockUsedMemory()
}

// current is the scheduling that all threads have now.
var current struct {
	sync.Mutex
	priority int // SCHED_RR priority; 0 for normal scheduling
	// timer slack to restore; since Linux 6.12 a thread loses it while it is real-time
	slack time.Duration
}

// SetTimerSlack lets the process's threads oversleep by up to slack. After any activity, the Go
// runtime's monitor (sysmon) polls every few tens of microseconds. That is a quarter of the CPU
// time of many backup instances, and half of that of an idle mesh. With slack it polls only once or
// twice. Kernel timers (timerfd) are not affected. Without CAP_SYS_NICE nothing changes.
func SetTimerSlack(slack time.Duration) {
	current.Lock()
	defer current.Unlock()
	current.slack = slack
	loosen()
}

func loosen() {
	slack := current.slack
	if slack == 0 {
		return
	}
	_ = EachThread(func(tid int) error {
		return os.WriteFile(fmt.Sprintf("/proc/%d/timerslack_ns", tid), strconv.AppendInt(nil, slack.Nanoseconds(), 10), 0)
	})
}

// BoostTakeover gives the calling goroutine real-time priority until done is called. Otherwise the
// processes that a takeover wakes would preempt it repeatedly, for tens of milliseconds. It does
// nothing without CAP_SYS_NICE, or if the process is already real-time.
func BoostTakeover() (done func()) {
	current.Lock()
	defer current.Unlock()
	if current.priority > 0 {
		return func() {}
	}
	usual := ordinary()
	// The runtime never clones a locked thread, so no other thread inherits the priority.
	runtime.LockOSThread()
	if schedule(0, unix.SCHED_FIFO, 1) != nil {
		runtime.UnlockOSThread()
		return func() {}
	}
	return func() {
		current.Lock()
		defer current.Unlock()
		if current.priority > 0 { // the process became real-time meanwhile
			_ = schedule(0, unix.SCHED_RR, current.priority)
		} else {
			_ = schedule(0, usual, 0) // the nice value is kept
			_, _, _ = unix.RawSyscall(unix.SYS_PRCTL, unix.PR_SET_TIMERSLACK, uintptr(current.slack), 0)
		}
		runtime.UnlockOSThread()
	}
}

// ordinary returns the policy with which the process started, which may be SCHED_BATCH or
// SCHED_IDLE.
var ordinary = sync.OnceValue(func() int {
	policy, _, errno := unix.RawSyscall(unix.SYS_SCHED_GETSCHEDULER, 0, 0, 0)
	if errno == 0 && (policy == unix.SCHED_BATCH || policy == unix.SCHED_IDLE) {
		return int(policy)
	}
	return unix.SCHED_NORMAL
})

// schedule calls sched_setscheduler for a thread, or for the calling one if tid is 0. It uses a raw
// system call, so that the runtime does not hand the processor to another thread.
func schedule(tid, policy, priority int) error {
	param := struct{ priority int32 }{int32(priority)}
	_, _, errno := unix.RawSyscall(unix.SYS_SCHED_SETSCHEDULER, uintptr(tid), uintptr(policy), uintptr(unsafe.Pointer(&param)))
	if errno != 0 {
		return errno
	}
	return nil
}

// everyThread puts all threads under SCHED_RR. Priority 0 restores their normal policy and nice
// value.
func everyThread(priority int) error {
	current.Lock()
	defer current.Unlock()
	kind := ordinary()
	if priority > 0 {
		kind = unix.SCHED_RR
	}
	err := EachThread(func(tid int) error { return schedule(tid, kind, priority) })
	if err == nil {
		current.priority = priority
	}
	if priority == 0 {
		loosen()
	}
	return err
}

// EachThread calls f for every thread of the process, until no new one appears. Later threads
// inherit the setting from their creator.
func EachThread(f func(tid int) error) error {
	seen := map[int]bool{}
	for {
		entries, err := os.ReadDir("/proc/self/task")
		if err != nil {
			return fmt.Errorf("listing the threads: %w", err)
		}
		found := false
		for _, e := range entries {
			tid, err := strconv.Atoi(e.Name())
			if err != nil || seen[tid] {
				continue
			}
			seen[tid], found = true, true
			if err := f(tid); err != nil && !errors.Is(err, unix.ESRCH) {
				return err
			}
		}
		if !found {
			return nil
		}
	}
}

// Pin restricts the process to the given processors. An empty list removes the restriction.
func Pin(cpus []int) error {
	var set unix.CPUSet
	for _, cpu := range cpus {
		set.Set(cpu)
	}
	if len(cpus) == 0 {
		set.Fill()
	}
	if err := EachThread(func(tid int) error { return unix.SchedSetaffinity(tid, &set) }); err != nil {
		return fmt.Errorf("binding the process to the processors %v: %w", cpus, err)
	}
	return nil
}

// Name is the name of the process in lists such as that of ps.
type Name struct{ own string }

// Set changes the name, or restores the original one if name is empty. The kernel keeps 15 bytes.
func (n *Name) Set(name string) error {
	const file = "/proc/self/comm"
	if name == "" && n.own == "" {
		return nil
	}
	if n.own == "" {
		own, err := os.ReadFile(file)
		if err != nil {
			return fmt.Errorf("naming the process: %w", err)
		}
		n.own = strings.TrimSuffix(string(own), "\n")
	}
	name = cmp.Or(name, n.own)
	if err := os.WriteFile(file, []byte(name), 0); err != nil {
		return fmt.Errorf("naming the process: %w", err)
	}
	return nil
}

// SetPriority puts every thread of a running process under SCHED_RR, with the same time limit as
// Enter.
func SetPriority(priority int, micros uint) error {
	if err := LimitTime(micros); err != nil {
		return err
	}
	return explainRefusal(everyThread(priority), priority)
}
