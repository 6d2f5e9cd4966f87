package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/keepmesh/keepmesh/lab"
)

// tick is the unit of /proc/stat, USER_HZ, which is 100 on all architectures that Go supports.
const tick = 10 * time.Millisecond

// verdict says what else the machine did while a sample was taken.
type verdict struct {
	span  time.Duration // of the window
	steal time.Duration
	load  float64
}

// spoiled reports whether the hypervisor stole more than a fiftieth of the window. It always steals
// a little from a busy machine.
func (w verdict) spoiled() bool { return w.steal > w.span/50 }

// watch begins a window; the function it returns ends it.
func watch() func() verdict {
	from, before := lab.Now(), stolen()
	return func() verdict { return verdict{span: lab.Now() - from, steal: stolen() - before, load: load()} }
}

// stolen is the time that the hypervisor gave to others, over all cores. A
// machine that does not say has none.
func stolen() time.Duration { return time.Duration(field("/proc/stat", "cpu ", 7)) * tick }

func load() float64 {
	data, err := os.ReadFile("/proc/loadavg")
	if err != nil {
		return 0
	}
	first, _, _ := strings.Cut(string(data), " ")
	v, _ := strconv.ParseFloat(first, 64)
	return v
}

// warm takes memory and gives it back. A hypervisor takes away what was free for a while, and pages
// that it has to give again cost ten times as much as others: many processes that start at once may
// take twice the time.
func warm() {
	size := min(4<<30, field("/proc/meminfo", "MemAvailable:", 0)<<10/2)
	b := must(unix.Mmap(-1, 0, size, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_PRIVATE|unix.MAP_ANONYMOUS))
	check(unix.Madvise(b, unix.MADV_POPULATE_WRITE))
	check(unix.Munmap(b))
}

// tree lists a process and its descendants by the pids of this process's namespace.
func tree(pid int) []int {
	all := []int{pid}
	for i := 0; i < len(all); i++ {
		lists, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/children", all[i]))
		for _, name := range lists {
			data, err := os.ReadFile(name)
			if err != nil {
				continue // the thread ended
			}
			for _, f := range strings.Fields(string(data)) {
				if child, err := strconv.Atoi(f); err == nil {
					all = append(all, child)
				}
			}
		}
	}
	return all
}

// cpu is the processor time that processes have used so far, by the kernel's
// clock of each: exact, and threads that ended are in it.
func cpu(pids []int) (sum time.Duration) {
	for _, pid := range pids {
		var ts unix.Timespec
		// MAKE_PROCESS_CPUCLOCK(pid, CPUCLOCK_SCHED) of the kernel's posix-timers.h.
		checkf(unix.ClockGettime(int32(^pid)<<3|2, &ts), "the processor time of pid %d", pid)
		sum += time.Duration(ts.Nano())
	}
	return sum
}

// wakes is how often the threads of processes went to sleep so far.
func wakes(pids []int) int {
	sum := 0
	for _, pid := range pids {
		files, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/status", pid))
		for _, name := range files {
			sum += field(name, "voluntary_ctxt_switches:", 0)
		}
	}
	return sum
}

// memory is the proportional set size and the private memory of processes, in KiB.
func memory(pids []int) (pss, private int) {
	for _, pid := range pids {
		name := fmt.Sprintf("/proc/%d/smaps_rollup", pid)
		pss += field(name, "Pss:", 0)
		private += field(name, "Private_Clean:", 0) + field(name, "Private_Dirty:", 0)
	}
	return pss, private
}

// field reads the n-th number behind a name that begins a line of a file.
func field(name, key string, n int) int {
	data, err := os.ReadFile(name)
	if err != nil {
		return 0
	}
	for line := range bytes.Lines(data) {
		if rest, ok := strings.CutPrefix(string(line), key); ok {
			if f := strings.Fields(rest); len(f) > n {
				v, _ := strconv.Atoi(f[n])
				return v
			}
		}
	}
	return 0
}

// terminate sends SIGTERM to a daemon, and says when, and when its last process had ended. That is
// seen by descriptors: a pid may be used again.
func (n *node) terminate(ctx context.Context) (asked, ended time.Duration) {
	var fds []int
	defer func() {
		for _, fd := range fds {
			unix.Close(fd)
		}
	}()
	for _, pid := range n.pids() {
		fd, err := unix.PidfdOpen(pid, 0)
		if !errors.Is(err, unix.ESRCH) {
			checkf(err, "watching pid %d", pid)
			fds = append(fds, fd)
		}
	}
	asked = lab.Now()
	check(n.proc.Signal(unix.SIGTERM))
	for _, fd := range fds {
		poll := []unix.PollFd{{Fd: int32(fd), Events: unix.POLLIN}}
		for {
			gone, err := unix.Poll(poll, 100)
			if gone > 0 {
				break
			}
			if !errors.Is(err, unix.EINTR) {
				check(err)
			}
			checkf(ctx.Err(), "waiting for the end of a process")
		}
	}
	return asked, lab.Now()
}
