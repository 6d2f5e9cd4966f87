package lab

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/keepmesh/keepmesh/lab/script"
)

// answerTimeout is how long a host's init may take to reply. It only forks and signals, so a longer
// silence means that the host hangs.
const answerTimeout = 20 * time.Second

// drainTime is how long to wait for more output after a process exits, since a surviving child may
// still hold the pipe open.
const drainTime = 200 * time.Millisecond

// quietChecks is how many consecutive checks must find the pipes empty.
const quietChecks = 5

// Cmd describes a command to run on a host.
type Cmd struct {
	Argv   []string
	Stdin  io.Reader // default: empty. An *os.File is passed on as it is
	Stdout io.Writer // also written to, besides the capture. An *os.File is passed on as it is, without capture
	Stderr io.Writer // as Stdout
	Env    []string  // added to the environment, KEY=VALUE
	Dir    string    // default: /
	// ReadOnly lets the command write only to the host's /run, /etc and /var/lib. It guards against
	// accidents, not against a hostile program, and needs [HasReadOnly].
	ReadOnly bool
}

// Proc is a process inside a host, in a session of its own.
type Proc struct {
	host    *Host
	run     *incarnation
	argv    []string
	inside  int
	outside int
	log     string   // the file that both output streams are written to
	out     *capture // both streams, interleaved
	err     *capture // standard error alone
	copies  sync.WaitGroup
	pipes   []*os.File // read by the copies goroutines

	exited chan struct{} // closed when status is set
	status ExitStatus
}

// ExitStatus says how a process ended.
type ExitStatus struct {
	Code   int            // exit code, or -1
	Signal syscall.Signal // that killed it, or 0
	Killed bool           // it died with its host
}

// String describes the status in a few words.
func (s ExitStatus) String() string {
	switch {
	case s.Killed:
		return "host killed"
	case s.Signal != 0:
		return "signal " + s.Signal.String()
	default:
		return "exit status " + strconv.Itoa(s.Code)
	}
}

// Result is the output and exit status of a command that has ended.
type Result struct {
	Stdout, Stderr string
	Status         ExitStatus
}

// Run runs a command inside the host and waits for it to exit. A non-zero exit code is an error
// that quotes standard error, and the result is valid then too. If the context is done first, the
// command is killed.
func (h *Host) Run(ctx context.Context, argv ...string) (Result, error) {
	var stdout strings.Builder
	p, err := h.Start(Cmd{Argv: argv, Stdout: &stdout})
	if err != nil {
		return Result{}, err
	}
	status, err := p.Wait(ctx)
	if err != nil {
		_ = p.Signal(unix.SIGKILL)
		<-p.exited
		status = p.status
	}
	p.out.mu.Lock() // a child that outlived the command may still be writing
	res := Result{Stdout: stdout.String(), Stderr: p.err.String(), Status: status}
	p.out.mu.Unlock()
	if err != nil {
		return res, fmt.Errorf("host %s: %s: %w", h.name, strings.Join(argv, " "), err)
	}
	if status != (ExitStatus{}) {
		return res, fmt.Errorf("host %s: %s: %s: %s", h.name, strings.Join(argv, " "), status, strings.TrimSpace(res.Stderr))
	}
	return res, nil
}

// Start starts a command inside the host. Its output is kept in memory, for Output and WaitOutput,
// and in a file in Lab.Dir. It ends with the host at the latest.
func (h *Host) Start(cmd Cmd) (*Proc, error) {
	if len(cmd.Argv) == 0 {
		return nil, fmt.Errorf("host %s: no command given", h.name)
	}
	run, err := h.running()
	if err != nil {
		return nil, err
	}
	p := &Proc{host: h, run: run, argv: cmd.Argv, exited: make(chan struct{})}
	if err := script.Attempt(func() { p.start(cmd) }); err != nil {
		return nil, fmt.Errorf("host %s: starting %s: %w", h.name, cmd.Argv[0], err)
	}
	return p, nil
}

func (p *Proc) start(cmd Cmd) {
	name := fmt.Sprintf("%s.%s.*.log", p.host.name, filepath.Base(cmd.Argv[0]))
	log := script.Must(os.CreateTemp(p.host.lab.dir, name))
	p.log, p.out, p.err = log.Name(), newCapture(log), newCapture(nil)
	line, end := newLine()
	theirs := []*os.File{end} // closed in this process once the child has them
	defer func() {
		for _, f := range theirs {
			f.Close()
		}
		if p.inside == 0 {
			log.Close()
			line.Close()
		}
	}()
	stdin := p.inputEnd(cmd.Stdin, &theirs)
	stdout, stderr := p.outputEnd(cmd.Stdout, nil, &theirs), p.outputEnd(cmd.Stderr, p.err, &theirs)
	req := request{Argv: cmd.Argv, Env: hostEnviron(append([]string{p.host.raceOptions()}, cmd.Env...)), Dir: cmp.Or(cmd.Dir, "/"), ReadOnly: cmd.ReadOnly}
	err := transmit(p.run.conn, req, int(stdin.Fd()), int(stdout.Fd()), int(stderr.Fd()), int(end.Fd()))
	script.Checkf(err, "sending a request to the host's init")
	end.Close() // so that the line closes if the host dies
	_ = line.SetReadDeadline(time.Now().Add(answerTimeout))
	var res response
	files, err := receive(line, &res)
	script.Checkf(err, "waiting for the host's init")
	if res.Err != "" {
		script.Check(errors.New(res.Err))
	}
	p.inside, p.outside = res.PID, pidOf(files[0])
	closeAll(files)
	_ = line.SetReadDeadline(time.Time{})
	go func() {
		defer line.Close()
		status := ExitStatus{Code: -1, Signal: unix.SIGKILL, Killed: true}
		if _, err := receive(line, &res); err == nil {
			status = ExitStatus{Code: res.Status.ExitStatus()}
			if res.Status.Signaled() {
				status.Signal = res.Status.Signal()
			}
		}
		p.end(status)
	}()
}

// inputEnd returns the descriptor for the child's standard input.
func (p *Proc) inputEnd(from io.Reader, theirs *[]*os.File) *os.File {
	if f, ok := from.(*os.File); ok {
		return f
	}
	if from == nil {
		f := script.Must(os.Open(os.DevNull))
		*theirs = append(*theirs, f)
		return f
	}
	r, w, err := os.Pipe()
	script.Check(err)
	*theirs = append(*theirs, r)
	go func() {
		defer w.Close()
		_, _ = io.Copy(w, from) // ends when the reader does
	}()
	return r
}

// outputEnd returns the descriptor for one of the child's output streams. The output goes to the
// combined capture, to extra and to the caller's writer.
func (p *Proc) outputEnd(to io.Writer, extra *capture, theirs *[]*os.File) *os.File {
	if f, ok := to.(*os.File); ok {
		return f
	}
	r, w, err := os.Pipe()
	script.Check(err)
	*theirs = append(*theirs, w)
	p.pipes = append(p.pipes, r)
	p.copies.Go(func() {
		defer r.Close()
		buf := make([]byte, 32<<10)
		for {
			n, err := r.Read(buf)
			if extra != nil {
				extra.write(buf[:n], nil)
			}
			p.out.write(buf[:n], to)
			if err != nil {
				return
			}
		}
	})
	return w
}

// PID returns the process's pid as seen by this process, and as seen inside the host and in its pid
// files. The first is 0 for a process that had exited before Start returned.
func (p *Proc) PID() (outside, inside int) { return p.outside, p.inside }

// Output returns everything that the process has written so far, with both streams interleaved.
func (p *Proc) Output() string { return p.out.String() }

// Signal sends sig to the process. The error wraps os.ErrProcessDone if the process has exited.
func (p *Proc) Signal(sig syscall.Signal) error {
	select {
	case <-p.exited:
		return fmt.Errorf("host %s: %s: %w", p.host.name, p.argv[0], os.ErrProcessDone)
	default:
		return p.run.signal(p.inside, sig)
	}
}

// Exited returns a channel that is closed when the process has exited.
func (p *Proc) Exited() <-chan struct{} { return p.exited }

// Wait waits until the process has exited and its output is complete.
func (p *Proc) Wait(ctx context.Context) (ExitStatus, error) {
	select {
	case <-p.exited:
		return p.status, nil
	case <-ctx.Done():
		return ExitStatus{}, fmt.Errorf("waiting for it to exit: %w", ctx.Err())
	}
}

// Stop sends SIGTERM and waits for the process to exit.
func (p *Proc) Stop(ctx context.Context) (ExitStatus, error) {
	if err := p.Signal(unix.SIGTERM); err != nil && !errors.Is(err, os.ErrProcessDone) {
		return ExitStatus{}, err
	}
	return p.Wait(ctx)
}

// WaitOutput waits until the output matches, and returns the first match and its groups. If the
// process exits or the context is done first, the error quotes the end of the output.
func (p *Proc) WaitOutput(ctx context.Context, expr *regexp.Regexp) ([]string, error) {
	for {
		// Get the channel before matching, so that no output in between is missed.
		changed, text := p.out.snapshot()
		if m := expr.FindStringSubmatch(text); m != nil {
			return m, nil
		}
		select {
		case <-changed:
		case <-p.exited:
			if m := expr.FindStringSubmatch(p.out.String()); m != nil {
				return m, nil
			}
			return nil, fmt.Errorf("host %s: %s exited (%s) without output matching %q: %s", p.host.name, p.argv[0], p.status, expr, tail(p.Output()))
		case <-ctx.Done():
			return nil, fmt.Errorf("host %s: waiting for %s to print %q: %w; it printed: %s", p.host.name, p.argv[0], expr, ctx.Err(), tail(p.Output()))
		}
	}
}

func tail(text string) string {
	const most = 2000
	if len(text) > most {
		return "..." + text[len(text)-most:]
	}
	return text
}

// end drains the process's output, and then publishes its exit status.
func (p *Proc) end(status ExitStatus) {
	drained := make(chan struct{})
	go func() {
		p.copies.Wait()
		p.out.file.Close()
		close(drained)
	}()
	// Data that was read but not yet stored is invisible, and on a busy machine that can last a
	// while. One check of the pipes therefore proves nothing.
	for quiet := 0; quiet < quietChecks; {
		select {
		case <-drained:
			quiet = quietChecks
		case <-time.After(drainTime):
			if quiet++; p.unread() {
				quiet = 0
			}
		}
	}
	p.status = status
	close(p.exited)
}

// unread reports whether output is still waiting in a pipe, because this process is slower than
// drainTime.
func (p *Proc) unread() bool {
	waiting := 0
	for _, r := range p.pipes {
		if conn, err := r.SyscallConn(); err == nil {
			_ = conn.Control(func(fd uintptr) { // an error means that it was read to the end
				n, _ := unix.IoctlGetInt(int(fd), unix.TIOCINQ)
				waiting += n
			})
		}
	}
	return waiting > 0
}

// pidOf returns the pid of a pidfd as seen through this process's /proc, or 0.
func pidOf(pidfd int) int {
	data, err := os.ReadFile("/proc/self/fdinfo/" + strconv.Itoa(pidfd))
	if err != nil {
		return 0
	}
	for line := range strings.Lines(string(data)) {
		if v, ok := strings.CutPrefix(line, "Pid:"); ok {
			pid, _ := strconv.Atoi(strings.TrimSpace(v))
			return max(pid, 0)
		}
	}
	return 0
}

// capture stores output in memory and in a file, and wakes up waiters.
type capture struct {
	mu      sync.Mutex
	text    []byte
	file    *os.File
	changed chan struct{}
}

func newCapture(file *os.File) *capture { return &capture{file: file, changed: make(chan struct{})} }

func (c *capture) write(data []byte, tee io.Writer) {
	if len(data) == 0 {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.text = append(c.text, data...)
	if c.file != nil {
		_, _ = c.file.Write(data) // the copy in memory is the one that counts
	}
	if tee != nil {
		_, _ = tee.Write(data)
	}
	close(c.changed)
	c.changed = make(chan struct{})
}

func (c *capture) snapshot() (<-chan struct{}, string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.changed, string(c.text)
}

func (c *capture) String() string {
	_, text := c.snapshot()
	return text
}
