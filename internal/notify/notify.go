package notify

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/internal/script"
	"github.com/keepmesh/keepmesh/internal/util/fsguard"
	"github.com/keepmesh/keepmesh/vrrp"
)

// The states that scripts and FIFO readers know.
const (
	Master  = string(ipc.Master)
	Backup  = string(ipc.Backup)
	Fault   = string(ipc.Fault)
	Stop    = string(ipc.Stopped)
	Deleted = string(ipc.Deleted)

	// MasterRxLowerPri runs notify_master_rx_lower_pri but not `notify`.
	MasterRxLowerPri = "MASTER_RX_LOWER_PRI"
	// MasterPriority and BackupPriority report a new effective priority in an unchanged state. They
	// only go to FIFOs; see Hooks.TellPriority.
	MasterPriority = "MASTER_PRIORITY"
	BackupPriority = "BACKUP_PRIORITY"
)

// Change is one event to report. As in keepalived, a group has priority 0. State is Deleted for
// anything that a reload removes, which is reported as FAULT without notify_deleted.
//
// The caller determines the order between objects. keepalived 2.2.7 reports a sync group after its
// members, except for the initial BACKUP.
type Change struct {
	Kind     ipc.ObjectKind
	Name     string
	State    string
	Priority int
}

// Line is the text on a FIFO, with its newline.
func (c Change) Line() string {
	return fmt.Sprintf("%s \"%s\" %s %d\n", c.Kind, c.Name, c.State, c.Priority)
}

// Object identifies an instance, group or server.
type Object struct {
	Kind ipc.ObjectKind
	Name string
}

// Hooks are the resolved scripts of one object. Each may be nil.
type Hooks struct {
	Master, Backup, Fault, Stop *script.Command
	Any                         *script.Command // `notify`
	MasterRxLowerPri, Deleted   *script.Command
	// TellDeleted is the keyword notify_deleted, with or without a script. Without it, a removed
	// object is reported as FAULT, but notify_fault does not run, as in keepalived 2.2.7. See
	// removal.go for objects under a lease.
	TellDeleted bool
	// TellPriority is notify_priority_changes, which enables MasterPriority and BackupPriority.
	TellPriority bool
	Mail         bool // smtp_alert: Config.Mail is called for transitions
	Leased       bool // the object is under fencing_policy quorum

	retired bool // a reload has removed the object
}

// demoted returns the state for a demotion that the vrrp process has not reported as such.
func (h *Hooks) demoted() string {
	if h.Backup == nil && h.Fault != nil {
		return Fault
	}
	return Backup
}

// script returns the script of a state, or nil.
func (h *Hooks) script(state string) *script.Command {
	return map[string]*script.Command{Master: h.Master, Backup: h.Backup, Fault: h.Fault, Stop: h.Stop, Deleted: h.Deleted}[state]
}

// generic returns the invocation of `notify`, if there is such a script.
func (h *Hooks) generic(c Change) []invocation {
	if h.Any == nil {
		return nil
	}
	return []invocation{{command: *h.Any, extra: []string{string(c.Kind), c.Name, h.reported(c).State, strconv.Itoa(c.Priority)}}}
}

// reported returns a change as scripts and FIFOs get it. Without notify_deleted, a deletion is a
// FAULT.
func (h *Hooks) reported(c Change) Change {
	if c.State == Deleted && !h.TellDeleted {
		c.State = Fault
	}
	return c
}

// invocations returns the scripts of a transition, in the order in which they are started.
func (h *Hooks) invocations(c Change) (list []invocation) {
	if own := h.script(c.State); own != nil {
		list = append(list, invocation{command: *own})
	}
	return append(list, h.generic(c)...)
}

// Config says which scripts, FIFOs and mails receive the transitions.
type Config struct {
	Hooks map[Object]Hooks
	// FIFOs in the order of writing: notify_fifo, then vrrp_notify_fifo and
	// lvs_notify_fifo.
	FIFOs []FIFOConfig
	// Mail is called, after scripts and FIFOs, for each transition of an object
	// with Hooks.Mail. It must not wait. Nil sends nothing.
	Mail func(Change)
	// Activity may be nil.
	Activity Activity
	// DemotionLimit is how long the demotion of a stop may run before it is killed. 0: no limit.
	DemotionLimit time.Duration
}

// Notifier reports changes. See the package comment.
type Notifier struct {
	exec     *script.Executor
	log      *slog.Logger
	observer Observer

	mu            sync.Mutex
	hooks         map[Object]Hooks
	demotionLimit time.Duration // see Config
	mail          func(Change)
	fifos         []*fifo
	closed        bool
	ending        bool
	running       map[*script.Run]started // notify scripts, not readers of FIFOs

	activity Activity // may be nil

	sequences map[Object]*sequence
	problems  map[Object]string // as reported to the observer

	table      *ipc.StateTable // of the running vrrp process; nil if it is unknown
	leaseTimer *time.Timer     // runs watchLeases; nil until a lease is watched
	nextCheck  vrrp.Instant    // the lease end for which leaseTimer is set; 0 if it is not

	pathCalls map[string]chan struct{} // by FIFO path, the last call of onPath
	inherited *inheritance             // nil after the first Apply, and without a restart
}

// started is a notify script that has not ended.
type started struct {
	line    string        // of the script, as configured
	last    bool          // it was started for the daemon's shutdown
	handled chan struct{} // closed when it has ended, and any repetition has been started
}

// New returns a Notifier that does nothing until Apply. log may be nil.
func New(exec *script.Executor, log *slog.Logger, observer Observer) *Notifier {
	return &Notifier{
		exec: exec, log: cmp.Or(log, slog.New(slog.DiscardHandler)), observer: observer,
		running: map[*script.Run]started{}, sequences: map[Object]*sequence{}, problems: map[Object]string{},
		pathCalls: map[string]chan struct{}{},
	}
}

// Apply replaces the configuration. Unchanged FIFOs stay open, and their readers are restarted if
// they have exited; keepalived recreates all of them on each reload. The error names each unusable
// FIFO, and the rest is applied anyway. A FIFO on a hung file system gets its lines when it opens.
//
// The hooks of removed objects stay until Reconcile finds that they have had their last change.
func (n *Notifier) Apply(cfg Config) error {
	pending, err := n.replace(cfg)
	awaitAll(pending)
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, f := range n.fifos {
		if f.file == nil && f.err == nil {
			f.late = true
			n.log.Warn("cannot open a notify FIFO yet, queueing its lines", "fifo", f.cfg.Path, "err", fsguard.ErrHung)
		}
		err = errors.Join(err, f.err)
	}
	return err
}

// awaitAll waits for calls of onPath, unless their file system hangs.
func awaitAll(calls []<-chan struct{}) {
	deadline := time.Now().Add(fsguard.Timeout)
	for _, done := range calls {
		fsguard.Wait(done, time.Until(deadline))
	}
}

func (n *Notifier) replace(cfg Config) (pending []<-chan struct{}, err error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.closed {
		return nil, errors.New("notifier is closed")
	}
	if n.hooks == nil {
		n.awaitVRRP()
	}
	n.hooks, n.mail = n.keepRetired(cfg.Hooks), cfg.Mail
	n.demotionLimit = cfg.DemotionLimit
	n.activity = cfg.Activity
	for o := range n.problems {
		n.report(o, "")
	}
	old := n.fifos
	n.fifos = make([]*fifo, len(cfg.FIFOs))
	for i, c := range cfg.FIFOs {
		if at := slices.IndexFunc(old, func(f *fifo) bool { return f.err == nil && reflect.DeepEqual(f.cfg, c) }); at >= 0 {
			n.fifos[i] = old[at]
			old = slices.Delete(old, at, at+1)
			n.startScript(n.fifos[i])
		}
	}
	for _, f := range old {
		pending = append(pending, n.close(f))
		f.stopScript()
	}
	for i, c := range cfg.FIFOs {
		if n.fifos[i] != nil {
			continue
		}
		n.fifos[i] = &fifo{cfg: c, log: n.log}
		if !n.inheritFIFO(n.fifos[i]) {
			pending = append(pending, n.open(n.fifos[i]))
		}
	}
	n.inheritScripts()
	n.inherited = nil
	return pending, nil
}

// Notify reports an event other than a transition: MasterRxLowerPri or a new priority.
func (n *Notifier) Notify(c Change) {
	n.mu.Lock()
	defer n.mu.Unlock()
	o := Object{c.Kind, c.Name}
	h := n.hooks[o]
	if n.closed || c.State != MasterRxLowerPri && !h.TellPriority {
		return
	}
	if c.State == MasterRxLowerPri && h.MasterRxLowerPri != nil {
		n.noteScript(o, Master, n.startReported(o, *h.MasterRxLowerPri))
	}
	n.write(c.Line(), false)
}

// publish writes a transition to the FIFOs and mails it; the mutex is held.
func (n *Notifier) publish(s *sequence, c Change) {
	h := n.hooks[s.object]
	c = h.reported(c)
	s.written, s.published = c.State, true
	n.write(c.Line(), false)
	n.noteLine(s.object, c.State)
	if h.Mail && n.mail != nil {
		n.mail(c)
	}
}

// write sends a line to the FIFOs for VRRP or for LVS. The mutex is held.
func (n *Notifier) write(line string, lvs bool) {
	for _, f := range n.fifos {
		if f.takes(lvs) {
			f.write(line)
		}
	}
}

// Repeat writes an unchanged state to the FIFOs only (fifo_write_vrrp_states_on_reload).
func (n *Notifier) Repeat(c Change) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.write(c.Line(), false)
	n.noteLine(Object{c.Kind, c.Name}, c.State)
}

// start runs one notify script as r.process; the mutex is held, also when ended is called. A script that
// belongs to the shutdown gets a second attempt if it is interrupted.
func (n *Notifier) start(r *run, cmd script.Command, extra []string, last bool, ended func(script.Result)) {
	last = last || n.ending
	r.process = n.attempt(cmd, extra, last, func(res script.Result) {
		if !last || !res.Interrupted() || n.closed {
			ended(res)
			return
		}
		n.log.Info("a script of the shutdown was interrupted, running it again", "script", cmd.Line)
		r.process = n.attempt(cmd, extra, last, ended)
	})
}

// attempt runs a script once, under the same rules for the mutex.
func (n *Notifier) attempt(cmd script.Command, extra []string, last bool, ended func(script.Result)) *script.Run {
	cmd.Capture = !last // the daemon does not stay to read the output of its last scripts
	return n.track(cmd.Line, last, ended, func(done func(script.Result)) *script.Run { return n.exec.Start(cmd, extra, 0, done) })
}

// track lists the script that begin returns as running until it ends. begin may return nil.
func (n *Notifier) track(line string, last bool, ended func(script.Result), begin func(done func(script.Result)) *script.Run) *script.Run {
	var r *script.Run
	handled := make(chan struct{})
	r = begin(func(res script.Result) {
		defer close(handled)
		n.mu.Lock()
		defer n.mu.Unlock()
		delete(n.running, r)
		ended(res)
	})
	if r != nil {
		n.running[r] = started{line, last, handled}
	}
	return r
}

// startReported runs a script that belongs to no sequence, and reports its failure.
func (n *Notifier) startReported(o Object, cmd script.Command) *script.Run {
	var r run
	n.start(&r, cmd, nil, false, func(res script.Result) {
		switch {
		case !res.OK() && !res.Stopped:
			n.reportFailure(o, fmt.Sprintf("The notify script %q of %s failed (%s)", cmd.Line, o.Name, res), r.process)
		case o.Kind == serverKind:
			n.report(o, "")
		}
	})
	return r.process
}

// serverKind is the Kind of an Object that stands for a virtual or real server.
const serverKind ipc.ObjectKind = "SERVER"

// Flush waits until every notify script started so far has ended, or ctx is
// done, whose error it then returns. It does not wait for scripts that read
// FIFOs.
func (n *Notifier) Flush(ctx context.Context) error { return n.wait(ctx, ctx) }

// earlierTime is how long a shutdown waits for the scripts of earlier changes, as in keepalived. A
// hung one must not keep the daemon running.
const earlierTime = time.Second

// Last announces the shutdown. Scripts that start from now on belong to it, as those of a STOP
// always do.
func (n *Notifier) Last() {
	n.mu.Lock()
	n.ending = true
	n.mu.Unlock()
}

// FlushLast is like Flush, but waits only a second for scripts that do not belong to the shutdown.
func (n *Notifier) FlushLast(ctx context.Context) error {
	earlier, cancel := context.WithTimeout(ctx, earlierTime)
	defer cancel()
	return n.wait(ctx, earlier)
}

// wait waits for each script once, also for those that are started meanwhile.
func (n *Notifier) wait(last, earlier context.Context) (err error) {
	waited := map[*script.Run]bool{}
	for {
		n.mu.Lock()
		runs := maps.Clone(n.running)
		queued := slices.ContainsFunc(slices.Collect(maps.Values(n.sequences)), func(s *sequence) bool { return s.waiting != nil })
		n.mu.Unlock()
		maps.DeleteFunc(runs, func(r *script.Run, _ started) bool { return waited[r] })
		switch {
		case queued:
			time.Sleep(time.Millisecond) // for predecessorWait at most
			continue
		case len(runs) == 0:
			return err
		}
		for r, s := range runs {
			ctx := earlier
			if waited[r] = true; s.last {
				ctx = last
			}
			select {
			case <-s.handled:
			case <-ctx.Done():
				err = ctx.Err()
			}
		}
	}
}

// Close stops all notifications. It closes the FIFOs, so that their readers get EOF, and removes
// those that it created. Readers that are still running when ctx ends get SIGTERM. Notify scripts
// are left to the Executor.
func (n *Notifier) Close(ctx context.Context) {
	n.mu.Lock()
	fifos := n.fifos
	n.fifos, n.closed = nil, true
	var pending []<-chan struct{}
	for _, f := range fifos {
		pending = append(pending, n.close(f))
	}
	n.mu.Unlock()
	awaitAll(pending)
	for _, f := range fifos {
		if f.run == nil {
			continue
		}
		select {
		case <-f.run.Ended():
		case <-ctx.Done():
			f.stopScript()
		}
	}
}

// Server is a change of a virtual server's quorum or of a real server, in
// keepalived's names: "[10.0.0.1]:tcp:80", "FWM 7", "[group]:0".
type Server struct {
	Real    string // empty when the virtual server itself has changed
	Virtual string
	Up      bool
	// Script is the resolved notify_up, notify_down, quorum_up or quorum_down, or nil. As in
	// keepalived, it gets no extra arguments.
	Script *script.Command
}

// Line is the text on a FIFO with its newline, as keepalived writes it up to 2.4.3. Its development
// branch adds a NUL byte.
func (s Server) Line() string {
	state := "DOWN"
	if s.Up {
		state = "UP"
	}
	if s.Real == "" {
		return "VS " + s.Virtual + " " + state + "\n"
	}
	return "RS " + s.Real + " " + s.Virtual + " " + state + "\n"
}

// NotifyServer starts the script of a change and writes its line to the FIFOs,
// in this order. It returns at once.
func (n *Notifier) NotifyServer(s Server) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.closed {
		return
	}
	if s.Script != nil {
		n.startReported(Object{serverKind, strings.TrimSpace(s.Real + " " + s.Virtual)}, *s.Script)
	}
	n.write(s.Line(), true)
}
