package guardian

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"os/signal"
	"runtime/debug"
	"sync"
	"syscall"
	"time"

	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/internal/restart"
	"github.com/keepmesh/keepmesh/internal/util/memory"
	"github.com/keepmesh/keepmesh/internal/util/realtime"
	"github.com/keepmesh/keepmesh/reasoncode"
)

// prepareTime is how long the guardian waits for a reply to Prepare or Commit before it checks
// whether the child is making progress. A child that is gets up to busyTime.
const (
	prepareTime = 5 * time.Second
	busyTime    = 2 * time.Minute
)

// buildingSpace is how many bytes the vrrp process allocates at startup for each byte of
// configuration.
const buildingSpace = 75

// keepalived's real-time signals. glibc's SIGRTMIN+2 dumps JSON, and SIGRTMAX-1 dumps and resets
// the counters.
const (
	signalJSON       = syscall.Signal(36)
	signalStatsClear = syscall.Signal(63)
)

// ErrChildEnded means that a child exited while respawning is disabled (-R).
var ErrChildEnded = errors.New("a child process exited and must not be restarted")

// ErrRefused means that a child process rejected the initial configuration.
var ErrRefused = errors.New("cannot start")

// ErrContradiction is ErrRefused from the vrrp process, which only rejects instances that
// contradict each other.
var ErrContradiction = fmt.Errorf("the configuration contradicts itself: %w", ErrRefused)

// Guardian is the state of the first process. Only Run's goroutine touches it.
type Guardian struct {
	opt      Options
	log      *slog.Logger
	vrrp     *child
	control  *child
	messages chan fromChild
	respawn  chan *child
	version  *Version
	leaving  *Version // the previous version, during a reload
	gen      int      // the active generation
	lastGen  int      // the highest generation ever offered
	stopping bool
	ready    bool
	verdict  string // the control process's latest; empty until it has one
	crashed  bool   // a vrrp process of this daemon or the previous one has crashed
	pidLock  *pidFile
	planned  *scheduledReload
	name     realtime.Name
	fatal    error           // an error during a reload that ends the daemon
	early    []fromChild     // replies that arrived while waiting for the other child
	asked    bool            // another reload was requested during this one
	told     <-chan struct{} // closed when the daemon is told to stop
	requests []uint64        // IDs of the reload requests that await a reply
	outcome  *ipc.Reloaded
	tidier   *time.Timer

	subnets        subnetWatch
	subnetWarnings []string // of the last poll

	// See restart.go and resume.go.
	tried        chan *restartPlan // the result of a trial
	restartPlan  *restartPlan      // of the last successful trial; nil if there is none
	restartID    uint64            // of the plan to carry out when the loop is idle; 0: none
	voteHandedOn *ipc.VoteHandedOn // the reply to Stopping; nil until it arrives
	awaitsVote   bool              // the control process has announced that voteHandedOn takes a while
	silentFor    time.Duration     // how long the stop has waited in vain for a late reply to Stopping
	signalled    chan fromChild    // the messages Signalled, after signalSpread
	startsAgain  bool              // the daemon is stopping for a restart that is not seamless
	predecessors *predecessors     // nil unless this guardian has taken over running children
	// restartProblems lists what has gone wrong in the restart that began this guardian.
	restartProblems []error
}

// Run starts both processes and returns when the daemon is told to stop. It returns an error if the
// daemon cannot start. It does not return from a restart.
func Run(opt Options) error {
	realtime.SetTimerSlack(10 * time.Millisecond) // the children inherit it
	told, forget := opt.Signals.untilStop(!opt.NoInterrupt)
	defer forget()
	// Generations start at 1, because a new process has generation 0.
	g := &Guardian{opt: opt, log: opt.Log, messages: make(chan fromChild, 16), respawn: make(chan *child, 2), tried: make(chan *restartPlan), gen: 1, lastGen: 1}
	g.signalled = make(chan fromChild, 2)
	defer g.subnets.stop()
	err := g.run(told)
	if errors.Is(err, errStopAndStart) {
		return g.startAfterStop()
	}
	return err
}

// newChild describes a child that has not been started.
func (g *Guardian) newChild(role string, events *os.File, pidFile string) *child {
	opt := &g.opt
	return &child{role: role, events: events, pidFile: pidFile, program: opt.Program, args: opt.Args, mute: opt.Mute, env: opt.Env, log: g.log, out: g.messages}
}

func (g *Guardian) run(told context.Context) error {
	opt := &g.opt
	a, b, err := ipc.Pair()
	if err != nil {
		return err
	}
	defer a.Close()
	defer b.Close()
	if state := opt.Inherited; state != nil && !state.Stopped {
		// A stop follows the handover, which it must not cut in half. So g.told stays nil until then.
		if g.predecessors, err = adoptPredecessors(state); err != nil {
			return err
		}
		defer g.predecessors.dismiss()
	} else {
		g.told = told.Done()
	}
	g.vrrp, g.control = g.newChild("vrrp", a, opt.VRRPPIDFile), g.newChild("cluster", b, opt.ControlPIDFile)
	// Launch the vrrp process early, so that it initializes while the configuration is read.
	// Starting it later reuses this process or reports the error.
	g.vrrp.spare, _ = g.vrrp.launch(memory.Environ(opt.TextSize * buildingSpace))
	defer g.vrrp.dismiss()
	// Until then, the addresses in the kernel belong to the other daemon, although they look like
	// leftovers.
	if opt.Inherited == nil && !opt.Turn(g.told) {
		return nil
	}

	debug.SetGCPercent(readingGC)
	first := func() (*Version, error) { return g.load(g.opt.Load) }
	if opt.Inherited != nil {
		first = g.resume
	}
	version, err := first()
	g.tidyLater()
	if errors.Is(err, errTold) {
		return nil
	}
	if err != nil {
		return err
	}
	g.version = version
	seamless := g.predecessors != nil
	if version.Reload.File != "" {
		removeReloadFile(version.Reload.File) // left by a run that was killed while reading
	}
	err = g.claimHost(seamless)
	if g.pidLock != nil {
		defer g.pidLock.release()
	}
	if err != nil {
		return err
	}
	g.crashed = opt.Record.Left()
	clean := sync.OnceFunc(func() {
		if seamless {
			return // nothing is a leftover
		}
		const when = "before startup"
		n, err := opt.Record.Purge() // leftovers of a killed daemon that had another configuration
		g.removed(when, n, err)
		g.purge(when, g.crashed, nothing)
	})
	if version.Startup != nil {
		clean() // clean up first, because the script may be slow
	}
	if !seamless && !g.startupScript(told) {
		g.leave()
		return nil
	}
	defer g.shutdownScript()
	defer g.leave()
	if err := g.vrrp.start(g.environment(g.vrrp)); err != nil {
		clean()
		return err
	}
	if err := g.begin(clean); err != nil {
		g.stop()
		return err
	}
	if seamless && told.Err() != nil {
		g.bringUp(g.control) // it hands cloud addresses over before the stop
	}
	g.told = told.Done()
	return g.loop(told, opt.Signals.requests)
}

// claimHost locks the pid file, and fails if another daemon is running. After a restart, only another
// daemon that has started while this one was stopped is a reason to fail.
func (g *Guardian) claimHost(seamless bool) (err error) {
	restarted := g.opt.Inherited != nil
	for end := time.Now().Add(pidLockTime); g.opt.PIDFile != ""; time.Sleep(time.Millisecond) {
		g.pidLock, err = lockPIDFile(g.opt.PIDFile, seamless, g.opt.Alone)
		if !restarted || !errors.Is(err, ErrRunning) || time.Now().After(end) {
			break
		}
	}
	switch {
	case err == nil && !restarted:
		return g.opt.Alone()
	case err == nil, !restarted, !seamless && errors.Is(err, ErrRunning):
		return err
	}
	g.log.Error("continuing without the pid file", "err", err)
	return nil
}

// begin sends both processes their configuration. The control process starts only after the vrrp
// process has applied it, so that it does not compete for the processors. clean removes the
// leftovers of an earlier run while the vrrp process prepares; that process adds nothing before
// Commit.
func (g *Guardian) begin(clean func()) error {
	g.configure(g.vrrp)
	clean()
	g.writeRecord() // before Commit lets the process add an address
	var forControl restart.Files
	takeOver := sync.OnceFunc(func() {
		if g.predecessors != nil {
			forControl = g.takeOver()
		}
	})
	for _, want := range []func(*ipc.Message) bool{
		func(m *ipc.Message) bool { return m.Prepared != nil && m.Prepared.Gen == g.gen },
		func(m *ipc.Message) bool { return m.Committed != nil && m.Committed.Gen == g.gen },
	} {
		answer, err := g.await(g.vrrp, want)
		if g.fatal != nil {
			return g.fatal
		}
		if err != nil && !errors.Is(err, errTold) {
			g.log.Warn("the vrrp process is slow to start", "err", err)
		}
		if answer == nil {
			break
		}
		if answer.Prepared != nil && answer.Prepared.Err == "" {
			takeOver()
		}
		if err := g.handle(fromChild{child: g.vrrp, life: g.vrrp.life, msg: answer}); err != nil {
			return err
		}
	}
	takeOver()
	g.predecessors.dismiss() // they have exited, and their ports and files are free
	if err := g.control.start(g.environment(g.control)); err != nil {
		return err
	}
	if g.opt.Inherited != nil {
		g.passToControl(forControl)
	}
	g.configure(g.control)
	return nil
}

func (g *Guardian) loop(told context.Context, signals chan os.Signal) error {
	g.adopt()
	defer func() { g.planned.close() }()
	var ended chan os.Signal
	if os.Getpid() == 1 { // as process 1 of a container, it must reap what scripts leave running
		ended = make(chan os.Signal, 1)
		signal.Notify(ended, syscall.SIGCHLD)
		defer signal.Stop(ended)
	}
	for {
		if g.fatal != nil {
			g.stop()
			return g.fatal
		}
		if told.Err() != nil {
			g.log.Info("Stopping", "signal", signalOf(told))
			g.stop()
			return nil
		}
		if g.asked && g.canReload() {
			g.asked = false
			g.reload()
			continue
		}
		if id := g.restartID; id != 0 {
			g.restartID = 0
			if err := g.restart(id); err != nil {
				return err
			}
		}
		select {
		case plan := <-g.tried:
			g.trialEnded(plan)
		case <-ended:
			g.reapOrphans()
		case <-told.Done():
		case <-g.opt.Again:
			g.asked = true
		case result := <-g.subnets.results:
			g.subnetsChecked(result)
		case <-g.planned.changed:
			g.planned.read()
		case <-g.planned.timer.C:
			if g.planned.due() {
				g.log.Info("starting the scheduled reload")
				g.reload()
			}
		case s := <-signals:
			if dump, ok := dumps[s]; ok {
				g.control.send(&ipc.Message{Dump: &dump}, nil)
			} else {
				g.asked = true
			}
		case m := <-g.messages:
			if err := g.handle(m); err != nil {
				g.stop()
				return err
			}
		case c := <-g.respawn:
			g.startAgain(c)
		case m := <-g.signalled:
			g.replyToSignalled(m)
		}
	}
}

// handle processes one message or exit outside a reload.
func (g *Guardian) handle(m fromChild) error {
	if m.life != m.child.life || !m.child.running() {
		return nil
	}
	if m.msg == nil {
		err := g.died(m.child, m.err)
		if os.Getpid() == 1 {
			g.reapOrphans()
		}
		return err
	}
	switch {
	case m.msg.Prepared != nil && m.msg.Prepared.Gen == g.gen && m.msg.Prepared.Whole:
		g.configure(m.child) // it restarted during a reload that sent only the changes
	case m.msg.Prepared != nil && m.msg.Prepared.Gen == g.gen:
		if e := m.msg.Prepared.Err; e != "" {
			return g.refused(m.child, e)
		}
		m.child.send(&ipc.Message{Commit: &ipc.Commit{Gen: g.gen}}, nil)
	case m.msg.Committed != nil && m.msg.Committed.Gen == g.gen:
		m.child.ready = true
		g.announceReady()
		if m.child == g.control {
			g.tellOutcome()
			if len(g.subnetWarnings) > 0 {
				g.sendSubnetWarnings()
			}
		}
	case m.msg.Committed != nil && m.msg.Committed.Gen > g.gen:
		// It was paused during the reload, and continued after the guardian gave up.
		g.log.Warn("process applied an aborted configuration, resending the current one", "process", m.child.role)
		g.configure(m.child)
	case m.msg.Reload != nil:
		g.requests = append(g.requests, m.msg.Reload.ID)
		g.reload()
	case m.msg.Signalled != nil:
		time.AfterFunc(signalSpread, func() { g.signalled <- m })
	case m.msg.Verdict != nil:
		g.showVerdict(m.msg.Verdict.Text)
	case m.msg.RestartTrial != nil:
		g.beginTrial(m.msg.RestartTrial)
	case m.msg.Restart != nil:
		g.restartID = m.msg.Restart.ID
	}
	return nil
}

// refused handles a child that rejects its configuration. At startup that ends the daemon. Later,
// when a restarted child rejects what its predecessor accepted, it is retried after a delay while
// the other process keeps running.
func (g *Guardian) refused(c *child, reason string) error {
	afterRestart := g.opt.Inherited != nil && c == g.control // the vrrp process keeps serving
	if !g.ready && !afterRestart || g.stopping {
		if c == g.vrrp {
			return fmt.Errorf("%s: %w", reason, ErrContradiction)
		}
		return fmt.Errorf("the %s process: %s: %w", c.role, reason, ErrRefused)
	}
	g.log.Error("process rejected the configuration, will retry", "process", c.role, "err", reason)
	time.AfterFunc(prepareTime, func() { g.respawn <- c })
	return nil
}

func (g *Guardian) announceReady() {
	if g.ready || g.stopping || !g.vrrp.ready || !g.control.ready {
		return
	}
	g.ready = true
	if g.pidLock != nil {
		if err := g.pidLock.write(os.Getpid()); err != nil {
			g.log.Warn("cannot write the pid file", "err", err)
		}
	}
	g.tellReady()
	g.log.Info("Startup complete", "config", g.version.Summary)
	if g.opt.Ready != nil {
		g.opt.Ready()
	}
}

// tellReady notifies the service manager after startup and after each reload.
func (g *Guardian) tellReady() {
	if err := errors.Join(g.opt.Manager.Status(g.statusLine()), g.opt.Manager.Ready()); err != nil {
		g.log.Warn("cannot notify the service manager", "err", err)
	}
}

// statusLine returns the text for `systemctl status`.
func (g *Guardian) statusLine() string { return cmp.Or(g.verdict, "running: "+g.version.Summary) }

// showVerdict updates the status line. An empty text withdraws the verdict.
func (g *Guardian) showVerdict(text string) {
	isNew := text != g.verdict
	g.verdict = text
	if !isNew || !g.ready {
		return
	}
	if err := g.opt.Manager.Status(g.statusLine()); err != nil {
		g.log.Warn("cannot notify the service manager", "err", err)
	}
}

// died cleans up after a child and schedules its restart.
func (g *Guardian) died(c *child, err error) error {
	pid, delay := c.pid(), c.ended()
	how := cmp.Or(err, errors.New("exit 0")).Error()
	if c == g.control {
		g.showVerdict("")
	}
	if c == g.vrrp && !g.predecessors.holdAddresses() {
		tell := func(released bool) {
			g.control.send(&ipc.Message{Notice: &ipc.Notice{Level: "error", Code: reasoncode.ProcessExited, Text: "the vrrp process ended (" + how + ")", Released: released}}, nil)
		}
		told := false
		if err != nil {
			g.purge("after the vrrp process died", true, func() { // other nodes are waiting for the addresses
				told = true
				tell(true)
			})
		}
		if !told {
			tell(false)
		}
	}
	if g.opt.NoRespawn {
		return fmt.Errorf("%s process: %s: %w", c.role, how, ErrChildEnded)
	}
	// keepalived's wording (log_child_died in lib/scheduler.c).
	name := map[*child]string{g.vrrp: "VRRP", g.control: "Healthcheck"}[c]
	g.log.Error(fmt.Sprintf("%s child process(%d) died: Respawning", name, pid), "process", c.role, "how", how, "delay", delay)
	if delay == 0 {
		g.startAgain(c)
		return nil
	}
	time.AfterFunc(delay, func() { g.respawn <- c })
	return nil
}

func (g *Guardian) startAgain(c *child) {
	if g.stopping || c.running() && c.ready {
		return
	}
	if c.running() {
		g.configure(c)
		return
	}
	if err := c.start(g.environment(c)); err != nil {
		g.log.Error("cannot start a process", "process", c.role, "err", err)
		time.AfterFunc(maxDelay, func() { g.respawn <- c })
		return
	}
	g.configure(c)
}

// environment returns a child's variables. They tell the vrrp process its scheduling policy before
// its runtime creates any thread.
func (g *Guardian) environment(c *child) []string {
	if c != g.vrrp {
		return nil
	}
	v := &g.version.VRRP
	return realtime.Request{Priority: v.RTPriority, TimeMicros: v.RTTimeMicros, NoSwap: v.NoSwap, Nice: v.Nice}.Environ()
}

// configure offers the configuration to a child that has just started. Errors are only logged, as
// there is nothing to roll back to.
func (g *Guardian) configure(c *child) {
	if err := g.offer(c); err != nil {
		g.log.Error("cannot send the configuration to a process", "err", err)
	}
}

func (g *Guardian) offer(c *child) error {
	f, err := g.memfile(c, nil)
	if err != nil {
		return err
	}
	defer f.Close()
	c.send(&ipc.Message{Prepare: &ipc.Prepare{Gen: g.gen}}, f)
	return nil
}

// memfile serializes the current generation for a child. If an active version is given, the vrrp
// process gets only the differences.
func (g *Guardian) memfile(c *child, active *Version) (*os.File, error) {
	var f *os.File
	var err error
	if c == g.vrrp {
		next := &g.version.VRRP
		next.Gen = g.gen
		if active != nil {
			next = next.Since(&active.VRRP)
		}
		f, err = ipc.Memfile("keepmesh-vrrp", next)
	} else {
		g.version.Control.Gen = g.gen
		f, err = ipc.Memfile("keepmesh-control", &g.version.Control)
	}
	if err != nil {
		return nil, fmt.Errorf("handing the configuration to the %s process: %w", c.role, err)
	}
	return f, nil
}

func (g *Guardian) wasTold() bool {
	select {
	case <-g.told:
		return true
	default:
		return g.startsAgain
	}
}

func (g *Guardian) writeRecord() {
	if g.opt.Record == nil {
		return
	}
	if err := g.opt.Record.Write(&g.version.VRRP); err != nil {
		g.log.Warn("cannot record this daemon's changes to the kernel; if it is killed, a successor with another "+
			"configuration cannot clean them up", "err", err)
	}
}
