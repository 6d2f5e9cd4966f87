package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/keepmesh/keepmesh/lab"
)

// tick is the unit of /proc/stat, USER_HZ, which is 100 on all architectures that Go supports.
const tick = 10 * time.Millisecond

// verdict describes the machine's other activity while a sample was taken.
type verdict struct {
	span  time.Duration // of the window
	steal time.Duration
	load  float64
}

// spoiled reports whether the hypervisor stole more than a fiftieth of the window. It always steals
// a little from a busy machine.
func (w verdict) spoiled() bool { return w.steal > w.span/50 }

// watch starts a window, and returns a function that ends it.
func watch() func() verdict {
	from, before := lab.Now(), stolen()
	return func() verdict { return verdict{span: lab.Now() - from, steal: stolen() - before, load: load()} }
}

// stolen returns the time that the hypervisor gave to other guests, over all cores. It is 0 on a
// machine that does not report it.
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

// warm touches memory and frees it again. A hypervisor reclaims memory that was free for a while,
// and faulting those pages back in costs ten times as much as others. That can double the time that
// many processes take to start at once.
func warm() {
	size := min(4<<30, field("/proc/meminfo", "MemAvailable:", 0)<<10/2)
	b := must(unix.Mmap(-1, 0, size, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_PRIVATE|unix.MAP_ANONYMOUS))
	check(unix.Madvise(b, unix.MADV_POPULATE_WRITE))
	check(unix.Munmap(b))
}

// keepAwake runs a loop of the lowest priority on each processor, like the kernel's idle=poll. A busy
// hypervisor is slow to wake a halted processor, and reports that delay as stolen time.
func keepAwake(ctx context.Context) {
	const loop = `echo 19 >/proc/self/autogroup; exec chrt --idle 0 sh -c 'while [ -d /proc/$PPID ]; do :; done'`
	for range runtime.NumCPU() {
		cmd := exec.CommandContext(ctx, "sh", "-c", loop)
		cmd.SysProcAttr = &unix.SysProcAttr{Setsid: true}
		cmd.Stderr = os.Stderr
		check(cmd.Start())
	}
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
			for f := range strings.FieldsSeq(string(data)) {
				if child, err := strconv.Atoi(f); err == nil {
					all = append(all, child)
				}
			}
		}
	}
	return all
}

// cpu returns the CPU time that processes have used so far. It reads the kernel's per-process
// clocks, which are exact and include threads that have exited.
func cpu(pids []int) (sum time.Duration) {
	for _, pid := range pids {
		var ts unix.Timespec
		// MAKE_PROCESS_CPUCLOCK(pid, CPUCLOCK_SCHED) of the kernel's posix-timers.h.
		checkf(unix.ClockGettime(int32(^pid)<<3|2, &ts), "the processor time of pid %d", pid)
		sum += time.Duration(ts.Nano())
	}
	return sum
}

// wakes returns how often the threads of processes have gone to sleep so far.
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

// field returns the n-th number on the line of a file that starts with key.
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

// terminate sends SIGTERM to a daemon, and returns when it did so and when the last process exited.
// It watches pidfds, because a pid may be reused.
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
