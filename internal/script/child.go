package script

import (
	"os"
	"os/signal"
	"runtime"
	"sync"
	"syscall"
	"unsafe"

	"golang.org/x/sys/unix"
)

// This file replaces syscall.ForkExec, which uses vfork without releasing the goroutine's
// processor. While an execve waits for a hung file system, that blocks the next garbage
// collection and, with GOMAXPROCS=1, the whole process. Here the parent never waits for the
// child. The child has no Go runtime, so it only runs a list of system calls that the parent
// has prepared.

// step is one system call of the child.
type step struct {
	trap uintptr
	args [4]uintptr
	want uintptr // the result that lets the child continue, or anyResult
}

const anyResult = ^uintptr(0)

// child is what a new process does up to and including its execve. If a step fails, the
// child writes the errno to the status descriptor and exits.
type child struct {
	steps  []step
	errno  uintptr // the child's buffer for that write
	pinner runtime.Pinner

	hasLifeline bool
}

// exitNotStarted is the exit code of a child whose execve was not reached or has failed.
const exitNotStarted = 127

func (c *child) add(want, trap uintptr, args ...uintptr) {
	s := step{trap: trap, want: want}
	copy(s.args[:], args)
	c.steps = append(c.steps, s)
}

// address returns the address of *p, which stays valid until release.
func address[T any](c *child, p *T) uintptr {
	c.pinner.Pin(p)
	return uintptr(unsafe.Pointer(p))
}

// release frees the memory of the steps, which the child may share. The child must have
// finished its execve or exited.
func (c *child) release() { c.pinner.Unpin() }

// newChild prepares all steps except those for the descriptors. The caller
// must call release.
func newChild(cmd Command, extra, env []string, umask int, setgroups, deathSignal bool) (*child, error) {
	path, args := cmd.execArgs(extra)
	file, err := syscall.BytePtrFromString(path)
	if err != nil {
		return nil, err
	}
	argv, err := syscall.SlicePtrFromStrings(args)
	if err != nil {
		return nil, err
	}
	envp, err := syscall.SlicePtrFromStrings(env)
	if err != nil {
		return nil, err
	}
	c := &child{steps: make([]step, 0, lastSignal+16), hasLifeline: !deathSignal}
	c.add(0, unix.SYS_SETPGID, 0, 0)
	c.add(anyResult, unix.SYS_UMASK, uintptr(umask))
	// All zeros are both the default action of a signal and an empty signal mask.
	zeros := address(c, new([8]uint64))
	for sig := syscall.Signal(1); sig <= lastSignal; sig++ {
		if sig != unix.SIGKILL && sig != unix.SIGSTOP && !signal.Ignored(sig) {
			c.add(0, unix.SYS_RT_SIGACTION, uintptr(sig), zeros, 0, sigsetSize)
		}
	}
	c.add(0, unix.SYS_RT_SIGPROCMASK, unix.SIG_SETMASK, zeros, 0, sigsetSize)
	if limit := originalFileLimit(); limit != nil {
		c.add(anyResult, unix.SYS_PRLIMIT64, 0, unix.RLIMIT_NOFILE, address(c, limit), 0)
	}
	if os.Geteuid() == 0 {
		if setgroups {
			// Without CAP_SETGID, as in a container, root's scripts keep the daemon's groups.
			var want uintptr
			if cmd.UID == 0 {
				want = anyResult
			}
			c.add(want, sysSetgroups, uintptr(len(cmd.Groups)), address(c, unsafe.SliceData(cmd.Groups)))
		}
		c.add(0, sysSetgid, uintptr(cmd.GID))
		c.add(0, sysSetuid, uintptr(cmd.UID))
	}
	// A change of user clears the parent-death signal, and the parent may have died before it was set.
	c.add(0, unix.SYS_PRCTL, unix.PR_SET_PDEATHSIG, uintptr(unix.SIGTERM))
	c.add(uintptr(os.Getpid()), unix.SYS_GETPPID)
	c.add(0, unix.SYS_EXECVE, address(c, file), address(c, &argv[0]), address(c, &envp[0]))
	return c, nil
}

// The kernel's signals, on every architecture but MIPS.
const (
	lastSignal = 64
	sigsetSize = lastSignal / 8
)

// originalFileLimit is the RLIMIT_NOFILE that the process had before the Go runtime raised it,
// or nil. Scripts get it back, because some programs fail with a high limit. The runtime
// reveals it only by restoring it ahead of an execve, so this makes one that fails.
var originalFileLimit = sync.OnceValue(func() *unix.Rlimit {
	var raised, original unix.Rlimit
	if unix.Getrlimit(unix.RLIMIT_NOFILE, &raised) != nil {
		return nil
	}
	_ = syscall.Exec("", nil, nil)
	if unix.Prlimit(0, unix.RLIMIT_NOFILE, &raised, &original) != nil || original == raised {
		return nil
	}
	return &original
})

// RestoreFileLimit gives the process the RLIMIT_NOFILE that it was started with. After New,
// os/exec no longer restores that limit in children, so a process that starts its own calls this.
func RestoreFileLimit() {
	if limit := originalFileLimit(); limit != nil {
		_ = unix.Setrlimit(unix.RLIMIT_NOFILE, limit) // lowering a soft limit cannot fail
	}
}

// cloneFast is replaced by tests of cloneCopy.
var cloneFast = cloneShared

// start creates the process, with the given standard input, output and error. It must run on a
// locked thread. A child with a lifeline keeps the parent-death signal until the eventfd tied says
// that the lifeline has taken over.
func (c *child) start(in, out, stderr, status, tied int) (pid int, err error) {
	exec := c.steps[len(c.steps)-1]
	c.steps = c.steps[:len(c.steps)-1]
	if c.hasLifeline {
		const counterSize = 8
		c.add(counterSize, unix.SYS_READ, uintptr(tied), address(c, new([counterSize]byte)), counterSize)
		c.add(0, unix.SYS_PRCTL, unix.PR_SET_PDEATHSIG, 0)
	}
	for to, from := range []int{in, out, stderr} {
		c.add(uintptr(to), unix.SYS_DUP3, uintptr(from), uintptr(to))
	}
	c.steps = append(c.steps, exec)

	// No signal handler of the runtime may run in the child.
	var all, before unix.Sigset_t
	for i := range all.Val {
		all.Val[i] = ^all.Val[i]
	}
	if err := unix.PthreadSigmask(unix.SIG_SETMASK, &all, &before); err != nil {
		return 0, err
	}
	defer func() { _ = unix.PthreadSigmask(unix.SIG_SETMASK, &before, nil) }()
	created, errno := cloneFast(&c.steps[0], uintptr(status), &c.errno)
	if errno == uintptr(unix.EINVAL) { // another architecture, or an emulator
		created, errno = cloneCopy(&c.steps[0], uintptr(status), &c.errno)
	}
	if errno != 0 {
		return 0, syscall.Errno(errno)
	}
	// The child does this too. Whichever is first, the group exists when a signal is sent to it.
	_ = unix.Setpgid(int(created), int(created))
	return int(created), nil
}
