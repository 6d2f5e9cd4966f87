package script

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"os"
	"strconv"
	"syscall"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/keepmesh/keepmesh/internal/util/fsguard"
)

// process is a child that has been forked.
type process struct {
	pid    int
	child  *child
	status *os.File // closed by the child's execve; has an errno if that failed
	output *os.File // the reading end of its output, or nil
}

// forker makes all forks on one thread, whose attributes the children inherit. The thread
// must not end while a script runs, because the kernel would send that script its
// parent-death signal.
type forker struct {
	thread *fsguard.Thread
	// The thread has its own descriptors, and gets those for a child through a socket pair.
	send, receive int
	null          int  // /dev/null, valid on the thread too
	setgroups     bool // the user namespace allows setgroups
}

func newForker(log *slog.Logger) (*forker, error) {
	null, err := unix.Open(os.DevNull, unix.O_RDWR|unix.O_CLOEXEC, 0)
	if err != nil {
		return nil, fmt.Errorf("opening %s: %w", os.DevNull, err)
	}
	pair, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		_ = unix.Close(null)
		return nil, fmt.Errorf("creating a socket pair for scripts: %w", err)
	}
	originalFileLimit() // lowers the limit for a moment, so do it while few files are open
	f := &forker{send: pair[0], receive: pair[1], null: null, setgroups: mayCallSetgroups()}
	if f.thread, err = fsguard.NewThread(null, f.receive); err != nil {
		log.Warn("an open file on a hung file system can block all scripts", "err", err)
	}
	private := err == nil
	f.thread.Do(func() {
		const usualSlack = 50_000 // nanoseconds; the daemon's threads may oversleep by more
		_ = unix.Prctl(unix.PR_SET_TIMERSLACK, usualSlack, 0, 0, 0)
		if private { // the daemon's output may be redirected to a file on a hung mount
			_ = unix.Dup3(null, unix.Stdout, 0)
			_ = unix.Dup3(null, unix.Stderr, 0)
		}
	})
	return f, nil
}

func (f *forker) close() {
	f.thread.Close()
	for _, fd := range []int{f.send, f.receive, f.null} {
		_ = unix.Close(fd)
	}
}

// mayCallSetgroups is false in a user namespace made without privilege, where
// scripts keep the daemon's groups.
func mayCallSetgroups() bool {
	b, err := os.ReadFile("/proc/self/setgroups")
	return err != nil || string(trimNewline(b)) != "deny"
}

// beOrdinary puts the thread under SCHED_OTHER at nice 0, which scripts inherit. It runs before
// each fork, because the process may have changed all its threads meanwhile. If a call fails, the
// daemon's own setting stays.
func beOrdinary() {
	_ = unix.SchedSetAttr(0, &unix.SchedAttr{Size: unix.SizeofSchedAttr, Policy: unix.SCHED_NORMAL}, 0)
	_ = unix.Setpriority(unix.PRIO_PROCESS, unix.Gettid(), 0)
}

// offer sets a script's oom_score_adj. A check is the first to be killed when memory runs out,
// since it simply runs again. Other scripts may start long-lived services, so they get an ordinary
// score without the daemon's protection.
func offer(pid, score int, check bool) {
	if check {
		score = min(score+500, 1000)
	}
	// Raising the score needs no privilege, and an error means that the script has exited.
	_ = os.WriteFile(fmt.Sprintf("/proc/%d/oom_score_adj", pid), strconv.AppendInt(nil, int64(score), 10), 0)
}

// ownScore returns the daemon's oom_score_adj, or 0 if it cannot be read.
func ownScore() int {
	b, err := os.ReadFile("/proc/self/oom_score_adj")
	if err != nil {
		return 0
	}
	n, _ := strconv.Atoi(string(trimNewline(b)))
	return n
}

// fork creates the process for a command. It does not wait for the execve. Without a lifeline, the
// process gets the parent-death signal.
func (f *forker) fork(c Command, extra, env []string, umask int, lifeline *Lifeline) (p process, err error) {
	if c.Path == "" {
		return p, errors.New("it has not been resolved")
	}
	if uid := os.Geteuid(); uid != 0 && c.UID != uint32(uid) {
		return p, fmt.Errorf("only root can run it as uid %d; run the daemon as root or remove the user", c.UID)
	}
	if p.child, err = newChild(c, extra, env, umask, f.setgroups, lifeline == nil); err != nil {
		return p, fmt.Errorf("%s: %w", c.Path, err)
	}
	defer func() {
		if err != nil {
			p.child.release()
			p.status.Close()
			p.output.Close()
		}
	}()
	var status *os.File
	if p.status, status, err = os.Pipe(); err != nil {
		return p, fmt.Errorf("creating a pipe: %w", err)
	}
	defer status.Close()
	tied, err := unix.Eventfd(0, unix.EFD_CLOEXEC)
	if err != nil {
		return p, fmt.Errorf("creating an eventfd: %w", err)
	}
	defer unix.Close(tied)
	fds, out := []int{int(status.Fd()), tied}, c.Output
	if out == nil && (c.Log || c.Capture) {
		if p.output, out, err = os.Pipe(); err != nil {
			return p, fmt.Errorf("creating a pipe for its output: %w", err)
		}
		defer out.Close()
		_ = out.Chmod(0o666) // lets a script under another user open /dev/stderr
	}
	if out != nil {
		fds = append(fds, int(out.Fd()))
		if c.Stderr != nil {
			fds = append(fds, int(c.Stderr.Fd()))
		}
	}
	if c.Input != nil {
		input, err := inputFile(c.Input)
		if err != nil {
			return p, fmt.Errorf("preparing its input: %w", err)
		}
		defer input.Close()
		fds = append(fds, int(input.Fd()))
	}
	if err = unix.Sendmsg(f.send, []byte{0}, unix.UnixRights(fds...), nil, 0); err == nil {
		f.thread.Do(func() { p.pid, err = f.forkOnThread(p.child, len(fds), c.Input != nil) })
	}
	if err != nil {
		return p, fmt.Errorf("creating a process: %w", err)
	}
	lifeline.tie(p.pid)
	_, _ = unix.Write(tied, binary.NativeEndian.AppendUint64(nil, 1)) // fails only on overflow
	return p, nil
}

// inputFile returns a file in memory with the given content. Unlike a pipe, it needs no writer that
// a script could block.
func inputFile(content []byte) (*os.File, error) {
	fd, err := unix.MemfdCreate("input", unix.MFD_CLOEXEC)
	if err != nil {
		return nil, err
	}
	file := os.NewFile(uintptr(fd), "input")
	if _, err := file.WriteAt(content, 0); err != nil {
		file.Close()
		return nil, err
	}
	return file, nil
}

// forkOnThread receives count descriptors, and starts the child with them. They are the status pipe,
// an eventfd, and optionally the outputs and the input.
func (f *forker) forkOnThread(c *child, count int, hasInput bool) (pid int, err error) {
	control := make([]byte, unix.CmsgSpace(4*count))
	_, n, _, _, err := unix.Recvmsg(f.receive, make([]byte, 1), control, unix.MSG_CMSG_CLOEXEC|unix.MSG_DONTWAIT)
	if err != nil {
		return 0, err
	}
	var fds []int
	if messages, _ := unix.ParseSocketControlMessage(control[:n]); len(messages) == 1 {
		fds, _ = unix.ParseUnixRights(&messages[0])
	}
	for _, fd := range fds {
		defer unix.Close(fd)
	}
	if len(fds) != count {
		return 0, unix.EMFILE // the kernel drops descriptors that it cannot install
	}
	in := f.null
	if hasInput {
		count--
		in = fds[count]
	}
	out, stderr := f.null, f.null
	if count > 2 {
		out, stderr = fds[2], fds[count-1]
	}
	beOrdinary()
	// If the thread shares the process's table, that may have descriptors without O_CLOEXEC.
	_ = unix.CloseRange(3, math.MaxUint32, unix.CLOSE_RANGE_CLOEXEC)
	return c.start(in, out, stderr, fds[0], fds[1])
}

// awaitExec returns when the child has called execve or has died. The error says why the
// program could not be started.
func (p process) awaitExec() error {
	defer p.child.release()
	defer p.status.Close()
	var errno uintptr
	if n, _ := p.status.Read(unsafe.Slice((*byte)(unsafe.Pointer(&errno)), unsafe.Sizeof(errno))); n == 0 {
		return nil
	}
	return syscall.Errno(errno)
}

// awaitExit returns when the process has ended, leaving it a zombie. Through
// a pidfd (Linux 5.3) the wait costs no thread.
func (p process) awaitExit() {
	if !awaitPidfd(p.pid, func(uintptr) bool { return exited(p.pid, unix.WNOHANG) }) {
		exited(p.pid, 0)
	}
}

// exited reports whether the child has exited; with flag 0 it waits for that. A child that cannot
// be waited for counts as exited.
func exited(pid, flag int) bool {
	for {
		var info unix.Siginfo
		err := unix.Waitid(unix.P_PID, pid, &info, unix.WEXITED|unix.WNOWAIT|flag, nil)
		if err == unix.EINTR {
			continue
		}
		return err != nil || info.Signo != 0
	}
}

// copyOutput writes a script's output to the log. Lines are cut at 4096 bytes
// and the rest of a run's output beyond 1000 lines is dropped.
func (e *Executor) copyOutput(line string, r *os.File) {
	defer r.Close()
	in := bufio.NewReaderSize(r, 4096)
	for n := 0; ; {
		text, err := in.ReadSlice('\n')
		if len(text) > 0 {
			if n++; n <= 1000 {
				e.log.Info("script output", "script", line, "text", string(trimNewline(text)))
			} else if n == 1001 {
				e.log.Warn("script output truncated", "script", line)
			}
		}
		if err != nil && !errors.Is(err, bufio.ErrBufferFull) {
			return
		}
	}
}

func trimNewline(b []byte) []byte { return bytes.TrimRight(b, "\r\n") }
