package guardian

import (
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"os/exec"
	"strconv"
	"sync/atomic"
	"syscall"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/internal/restart"
	"github.com/keepmesh/keepmesh/internal/util/backoff"
	"github.com/keepmesh/keepmesh/internal/util/fsguard"
	"github.com/keepmesh/keepmesh/internal/util/safepath"
)

// keepalived's respawn delays. A child that ran for less than a minute is restarted at once, then
// after 1 s, doubling up to 60 s.
const (
	shortLife  = time.Minute
	firstDelay = time.Second
	maxDelay   = time.Minute
)

type fromChild struct {
	child *child
	life  int
	msg   *ipc.Message // nil if the process has exited, with err
	err   error
}

// roleVariable tells a child which process it is.
const roleVariable = "KEEPMESH_PROCESS"

// ForgetRole removes roleVariable, so that processes that a child starts do not inherit it.
func ForgetRole() { os.Unsetenv(roleVariable) }

// Role returns the role that this process was started in, or "" for the guardian.
func Role() string {
	role := os.Getenv(roleVariable)
	if role != "vrrp" && role != "cluster" {
		return ""
	}
	return role
}

// child is one of the two supervised processes, across its restarts.
type child struct {
	role    string // "vrrp" or "cluster", as in process lists and log file names
	program string
	args    []string // argv; if nil, the guardian's name and the role
	mute    bool     // its output is discarded
	env     []string
	events  *os.File // its end of the socket pair between the children
	pidFile string
	log     *slog.Logger
	out     chan<- fromChild

	spare   *launched // a process that was launched early, before its first start
	life    int
	cmd     *exec.Cmd
	control *ipc.Conn
	started time.Time
	delay   time.Duration
	ready   bool  // has committed a generation
	cause   error // why it died during shutdown
	// resolved is what a control process has sent while it stopped for a restart.
	resolved atomic.Pointer[restart.Resolved]
}

func (c *child) running() bool { return c.cmd != nil }

// isSettled reports whether the child is not in the middle of its startup.
func (c *child) isSettled() bool { return c.ready || !c.running() }

func (c *child) pid() int {
	if c.cmd == nil {
		return 0
	}
	return c.cmd.Process.Pid
}

// kill ends the process, if there is one. Its exit is reported as usual.
func (c *child) kill() {
	if c.running() {
		_ = c.cmd.Process.Kill()
	}
}

type launched struct {
	cmd     *exec.Cmd
	control *ipc.Conn
	at      time.Time
}

// launch starts the program with additional environment variables. Descriptor 3 is the control
// socket, and 4 the events socket.
func (c *child) launch(env []string) (*launched, error) {
	ours, theirs, err := ipc.Pair()
	if err != nil {
		return nil, err
	}
	defer theirs.Close()
	cmd := exec.Command(c.program)
	cmd.Args = c.args
	if c.args == nil {
		cmd.Args = []string{os.Args[0], c.role}
	}
	cmd.Env = append(append(append(os.Environ(), roleVariable+"="+c.role), c.env...), env...)
	if !c.mute {
		cmd.Stdout, cmd.Stderr = os.Stdout, os.Stderr
	}
	cmd.ExtraFiles = []*os.File{theirs, c.events}
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	if err := cmd.Start(); err != nil {
		ours.Close()
		return nil, fmt.Errorf("starting the %s process: %w", c.role, err)
	}
	l := &launched{cmd: cmd, at: time.Now()}
	fd, err := syscall.Dup(int(ours.Fd()))
	ours.Close()
	if err == nil {
		l.control, err = ipc.New(fd, false)
	}
	if err != nil {
		l.discard()
		return nil, fmt.Errorf("starting the %s process: %w", c.role, err)
	}
	return l, nil
}

func (l *launched) discard() {
	_ = l.cmd.Process.Kill()
	_ = l.cmd.Wait()
	if l.control != nil {
		_ = l.control.Close()
	}
}

func (c *child) dismiss() {
	if c.spare != nil {
		c.spare.discard()
		c.spare = nil
	}
}

func (c *child) start(env []string) (err error) {
	if len(env) > 0 {
		c.dismiss()
	}
	l := c.spare
	c.spare = nil
	if l == nil {
		if l, err = c.launch(env); err != nil {
			return err
		}
	}
	c.life++
	c.cmd, c.control, c.started, c.ready = l.cmd, l.control, l.at, false
	if c.pidFile != "" {
		if err := safepath.WriteFile(c.pidFile, []byte(strconv.Itoa(c.pid())+"\n"), 0o644); err != nil {
			c.log.Warn("cannot write a pid file", "file", c.pidFile, "err", err)
		}
	}
	c.log.Debug("process started", "process", c.role, "pid", c.pid())
	life, disconnected := c.life, make(chan struct{})
	go func() {
		defer close(disconnected)
		c.read(life, l.control)
	}()
	go func() {
		err := l.wait(disconnected)
		fsguard.Wait(disconnected, exitTime) // its last messages come first
		c.out <- fromChild{child: c, life: life, err: err}
	}()
	return nil
}

func (c *child) read(life int, control *ipc.Conn) {
	for {
		m, file, err := control.Receive()
		if file != nil {
			var state restart.Control
			if m != nil && m.HandedOver != nil && restart.Read(file, &state) == nil {
				c.resolved.Store(&state.Resolved)
			}
			file.Close()
		}
		if err != nil {
			if errors.Is(err, ipc.ErrUndecodable) {
				c.log.Error("dropping a message", "process", c.role, "err", err)
				continue
			}
			if !errors.Is(err, io.EOF) {
				c.log.Debug("control socket", "process", c.role, "err", err)
			}
			return
		}
		c.out <- fromChild{child: c, life: life, msg: m}
	}
}

// ended forgets the process and returns the delay before its restart.
func (c *child) ended() time.Duration {
	c.cmd = nil
	c.ready = false
	_ = c.control.Close()
	c.control = nil
	if c.pidFile != "" {
		_ = safepath.Remove(c.pidFile)
	}
	return c.nextDelay(time.Since(c.started))
}

// nextDelay returns 0 for a first exit or for a process that ran long. Otherwise the delay doubles.
func (c *child) nextDelay(lived time.Duration) time.Duration {
	if lived >= shortLife {
		c.delay = 0
	}
	delay := c.delay
	c.delay = backoff.Next(delay, firstDelay, maxDelay)
	return delay
}

// send writes to the control socket. If the child does not read, the message is dropped, and the
// caller notices the missing reply.
func (c *child) send(m *ipc.Message, file *os.File) {
	if c.control == nil {
		return
	}
	if err := c.control.Send(m, file); err != nil {
		c.log.Warn("cannot reach a process", "process", c.role, "err", err)
	}
}

// reapOrphans reaps exited processes until it meets one of the guardian's own children, which a
// goroutine waits for; another call follows that. It must run on the goroutine that starts
// processes, so that it knows all of them.
func (g *Guardian) reapOrphans() {
	for {
		var info unix.Siginfo
		err := unix.Waitid(unix.P_ALL, 0, &info, unix.WEXITED|unix.WNOHANG|unix.WNOWAIT, nil)
		pid := siginfoPID(&info)
		if err != nil || pid == 0 || pid == g.vrrp.pid() || pid == g.control.pid() {
			return
		}
		_, _ = unix.Wait4(pid, nil, unix.WNOHANG, nil)
	}
}

// siginfoPID reads si_pid, which package unix does not export. Its offset depends on the size of a
// pointer.
func siginfoPID(info *unix.Siginfo) int {
	const head, word = 3 * unsafe.Sizeof(int32(0)), unsafe.Sizeof(uintptr(0))
	return int(*(*int32)(unsafe.Add(unsafe.Pointer(info), (head+word-1)/word*word)))
}
