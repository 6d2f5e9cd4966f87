package lab

import (
	"context"
	"fmt"
	"os"
	"path"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/keepmesh/keepmesh/lab/script"
)

// Process is an entry of a host's process table.
type Process struct {
	PID, PPID int // as seen inside the host
	Comm      string
	State     byte // R, S, D, T, Z as in proc(5)
}

// Processes lists what runs inside the host, without its init.
func (h *Host) Processes() ([]Process, error) {
	root, err := h.root()
	if err != nil {
		return nil, err
	}
	entries, err := os.ReadDir(path.Join(root, "proc"))
	if err != nil {
		return nil, fmt.Errorf("host %s: listing processes: %w", h.name, err)
	}
	var list []Process
	for _, e := range entries {
		pid, err := strconv.Atoi(e.Name())
		if err != nil || pid == 1 {
			continue
		}
		if p, err := readProcess(root, pid); err == nil { // otherwise it has exited in the meantime
			list = append(list, p)
		}
	}
	return list, nil
}

func readProcess(root string, pid int) (Process, error) {
	data, err := os.ReadFile(path.Join(root, "proc", strconv.Itoa(pid), "stat"))
	if err != nil {
		return Process{}, err
	}
	// The name is in parentheses and may contain any of them.
	line := string(data)
	open, end := strings.IndexByte(line, '('), strings.LastIndexByte(line, ')')
	if open < 0 || end < open {
		return Process{}, fmt.Errorf("pid %d: malformed stat", pid)
	}
	fields := strings.Fields(line[end+1:])
	if len(fields) < 2 {
		return Process{}, fmt.Errorf("pid %d: short stat", pid)
	}
	ppid, err := strconv.Atoi(fields[1])
	return Process{PID: pid, PPID: ppid, Comm: line[open+1 : end], State: fields[0][0]}, err
}

// Tree lists the process and all its descendants, by their pids inside.
func (p *Proc) Tree() ([]int, error) {
	all, err := p.host.Processes()
	if err != nil {
		return nil, err
	}
	tree := []int{p.inside}
	for i := 0; i < len(tree); i++ {
		for _, q := range all {
			if q.PPID == tree[i] {
				tree = append(tree, q.PID)
			}
		}
	}
	return tree, nil
}

// Crash kills the process and all its descendants at once. They are stopped first, because a
// surviving daemon process would notice, and resign or respawn its sibling. The addresses stay in
// place.
func (p *Proc) Crash(ctx context.Context) error {
	return script.Attempt(func() {
		var frozen []int
		for tree := script.Must(p.Tree()); !slices.Equal(tree, frozen); tree = script.Must(p.Tree()) {
			err := p.host.signalAndWait(ctx, unix.SIGSTOP, tree, isStoppedOrExited)
			if err != nil && !slices.Equal(tree, script.Must(p.Tree())) {
				continue // a script has exited meanwhile
			}
			script.Checkf(err, "before the crash")
			frozen = tree
		}
		// Kill the leaves first. The kernel would wake the children of a dead parent, and they
		// could still resign.
		slices.Reverse(frozen)
		script.Check(p.host.Signal(unix.SIGKILL, frozen...))
		script.Check(poll(ctx, func() (bool, error) {
			all, err := p.host.Processes()
			return !slices.ContainsFunc(all, func(q Process) bool { return slices.Contains(frozen, q.PID) }), err
		}, func() string {
			return fmt.Sprintf("host %s: some of the processes %v are still running", p.host.name, frozen)
		}))
	})
}

// signal sends a signal to a process by its pid inside the host. The process's /proc directory
// serves as a pidfd.
func (r *incarnation) signal(pid int, sig syscall.Signal) error {
	if pid <= 1 {
		return fmt.Errorf("pid %d is not a process of the host", pid)
	}
	f, err := os.Open(fmt.Sprintf("/proc/%d/root/proc/%d", r.init.Pid, pid))
	if err == nil {
		defer f.Close()
		err = unix.PidfdSendSignal(int(f.Fd()), sig, nil, 0)
	}
	if err != nil {
		return fmt.Errorf("sending %s to pid %d: %w", unix.SignalName(sig), pid, err)
	}
	return nil
}

// Signal sends a signal to processes by their pids inside the host.
func (h *Host) Signal(sig syscall.Signal, pids ...int) error {
	run, err := h.running()
	if err != nil {
		return err
	}
	for _, pid := range pids {
		if err := run.signal(pid, sig); err != nil {
			return fmt.Errorf("host %s: %w", h.name, err)
		}
	}
	return nil
}

// Freeze stops processes by their pids inside the host, and returns when all are stopped.
func (h *Host) Freeze(ctx context.Context, pids ...int) error {
	return h.signalAndWait(ctx, unix.SIGSTOP, pids, isStopped)
}

// stoppedByTracer is the state of a frozen process under strace.
const stoppedByTracer = 't'

// maxFreezeWait bounds the wait of freezeAll. A process that waits in the kernel for a frozen one, as in
// vfork, never stops.
const maxFreezeWait = time.Second

// freezeAll stops all processes of the host, including those that are forked meanwhile.
func (h *Host) freezeAll() error {
	for began := time.Now(); time.Since(began) < maxFreezeWait; time.Sleep(time.Millisecond) {
		all, err := h.Processes()
		if err != nil {
			return err
		}
		running := slices.DeleteFunc(all, func(p Process) bool { return isStoppedOrExited(p) || p.State == stoppedByTracer })
		if len(running) == 0 {
			break
		}
		for _, p := range running {
			_ = h.Signal(unix.SIGSTOP, p.PID) // it may have exited
		}
	}
	return nil
}

// Thaw resumes frozen processes, and returns when all are running.
func (h *Host) Thaw(ctx context.Context, pids ...int) error {
	return h.signalAndWait(ctx, unix.SIGCONT, pids, func(p Process) bool { return !isStopped(p) })
}

func isStopped(p Process) bool { return p.State == 'T' }

// isStoppedOrExited also accepts a zombie, which a frozen parent cannot reap.
func isStoppedOrExited(p Process) bool { return isStopped(p) || p.State == 'Z' }

// signalAndWait sends a signal to processes, and returns when each satisfies isDone.
func (h *Host) signalAndWait(ctx context.Context, sig syscall.Signal, pids []int, isDone func(Process) bool) error {
	return script.Attempt(func() {
		script.Check(h.Signal(sig, pids...))
		root := script.Must(h.root())
		for _, pid := range pids {
			var last Process
			script.Check(poll(ctx, func() (done bool, err error) {
				last, err = readProcess(root, pid)
				return isDone(last), err
			}, func() string { return fmt.Sprintf("host %s: pid %d is in state %c", h.name, pid, last.State) }))
		}
	})
}
