package balance

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"maps"
	"math/rand/v2"
	"net/netip"
	"sync"
	"time"

	"github.com/keepmesh/keepmesh/checks"
	"github.com/keepmesh/keepmesh/checks/probe"
	"github.com/keepmesh/keepmesh/checks/share"
	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/internal/notify"
	"github.com/keepmesh/keepmesh/internal/notify/mail"
	"github.com/keepmesh/keepmesh/internal/restart"
	"github.com/keepmesh/keepmesh/internal/script"
	"github.com/keepmesh/keepmesh/internal/util/clock"
	"github.com/keepmesh/keepmesh/internal/util/wakeup"
	"github.com/keepmesh/keepmesh/lvs"
	"github.com/keepmesh/keepmesh/lvs/ipvs"
	"github.com/keepmesh/keepmesh/reasoncode"
)

// Options are the Balancer's dependencies. The loop calls the functions, so they must not block.
type Options struct {
	Log      *slog.Logger
	Kernel   func(*config.Global) (ipvs.Kernel, error)         // opens the IPVS table as global_defs says
	Executor *script.Executor                                  // runs MISC_CHECKs
	Resolve  func(*config.ScriptSpec) (*script.Command, error) // looks up the program and the user
	Tell     func(notify.Server)                               // runs a script and writes to the FIFOs
	Mail     func(mail.Message)                                // sends an alert; its subject begins with RouterID of the Setup
	// Event records an event. name is keepalived's name for the server.
	Event   func(code reasoncode.Code, name, text string)
	Trouble func([]Trouble) // receives all problems that affect clients, whenever they change
	// Publish, Propose and Outvoted share results in a mesh. Publish gossips this node's results,
	// Propose writes the failed checks to the log, and Outvoted reports how many checks fail on
	// this node alone. done may be called from any goroutine.
	Publish  func(map[uint8][]byte)
	Propose  func(down []share.ID, done func(error))
	Outvoted func(checks int)
	Beat     func(data []byte) // sends a datagram to every other node of the mesh (check_sharding)
	// Applied is called after each batch of operations, with the time at which it began. It runs
	// outside the loop, and may be nil.
	Applied func(ops []lvs.Op, began time.Time)
	// Compare is the minimum time between two comparisons of the kernel's table with the desired
	// one; 0 means 5 s.
	Compare   time.Duration
	Clock     func() clock.Time // the clocks for the expiry of drains
	StateFile string            // state that survives a restart; empty for none
	// DrainFile returns the file in which drains survive a reboot, or "". It may be nil.
	DrainFile func() string
	// Inherited is the state from HandOver, which applies to the first plan; nil for a cold start.
	Inherited *restart.Balancer
}

// Balancer runs the health checks and keeps the IPVS table in line with their results. Its methods
// are safe for concurrent use; they hand their work to one goroutine.
type Balancer struct {
	opt     Options
	log     *slog.Logger
	began   time.Time // checks.Instant 0
	jobs    chan func()
	ended   chan struct{}
	stopped sync.Once
	flows   flowCache

	// Only the loop uses the remaining fields.
	machine  *checks.Machine
	planner  *lvs.Planner
	prober   *probe.Prober
	inbox    inbox
	timer    *time.Timer
	plan     *Plan // active; nil before the first
	previous *Plan // for the names of servers that a reload removed
	started  bool

	slots   []slot // by checks.Number
	request []probe.Request
	cause   cause

	table   *table
	syncer  *syncer
	marks   marks
	drains  drains
	sysctls drainSysctls
	saver   saver
	local   *addresses
	here    map[netip.Addr]bool // this host's addresses; nil before they are known

	files    map[string]int       // last value of a tracked file, by tracker
	sessions map[string]sessionUp // BFD sessions, by name
	master   map[string]bool      // state of VRRP instances
	share    sharing
	repairs  uint64
	removals []removal // by reloads, as long as their connections may hang
	moved    bool      // the planner or the kernel has changed since the last call of trouble
	troubles []Trouble // as last reported
	ending   bool      // the shutdown has begun
	quit     bool
}

// slot is the loop's state for one active checker.
type slot struct {
	id        string
	sharedID  string // see translate.Balancing.SharedIDs
	target    probe.Target
	owner     owner
	elsewhere bool // other nodes of the mesh run it (check_sharding)
}

// owner is a checker's position in the active plan.
type owner struct{ vs, real, check int32 }

// cause is the check result that the planner is processing.
type cause struct {
	active bool
	number checks.Number
	reason string
}

type sessionUp struct {
	up    bool
	cause string
}

// New starts a Balancer without any virtual servers.
func New(opt Options) (*Balancer, error) {
	opt.Log = cmp.Or(opt.Log, slog.New(slog.DiscardHandler))
	if opt.Clock == nil {
		opt.Clock = clock.Now
	}
	opt.Compare = cmp.Or(opt.Compare, readPause)
	b := &Balancer{
		opt: opt, log: opt.Log, began: time.Now(), jobs: make(chan func(), 64), ended: make(chan struct{}),
		machine: checks.New(rand.New(rand.NewPCG(rand.Uint64(), rand.Uint64()))), planner: lvs.New(),
		files: map[string]int{}, sessions: map[string]sessionUp{}, master: map[string]bool{},
		timer: time.NewTimer(time.Hour),
	}
	b.inbox.wake = wakeup.New()
	var err error
	b.prober, err = probe.New(probe.Options{Done: b.inbox.put, Alarm: b.alarm})
	if err != nil {
		return nil, err
	}
	b.table = &table{b: b}
	b.syncer = newSyncer(b)
	b.saver = saver{path: opt.StateFile, disk: drainFile{path: opt.DrainFile}, log: b.log}
	kept := b.saver.load()
	b.drains.list, b.drains.agreed, b.drains.changes = kept.Drains, kept.Agreed, kept.Changes
	b.sysctls.original = map[ipvs.Sysctl]string{}
	maps.Copy(b.sysctls.original, kept.Sysctls)
	go b.loop()
	return b, nil
}

// inbox collects the prober's results, which may come from any goroutine.
type inbox struct {
	mu     sync.Mutex
	events []checks.Event
	spare  []checks.Event
	wake   wakeup.Bell
}

func (i *inbox) put(events []checks.Event) {
	i.mu.Lock()
	i.events = append(i.events, events...)
	i.mu.Unlock()
	i.wake.Ring()
}

// take returns the collected results. The slice is valid until the next take.
func (i *inbox) take() []checks.Event {
	i.mu.Lock()
	defer i.mu.Unlock()
	clear(i.spare)
	i.events, i.spare = i.spare[:0], i.events
	return i.spare
}

// alarm is the prober's callback, and may run on any goroutine.
func (b *Balancer) alarm(err error) {
	b.later(func() {
		if err == nil {
			b.log.Info("all health checks run again")
			b.opt.Event(reasoncode.ChecksResumed, "", "all health checks run again")
			return
		}
		b.log.Error("health checks skipped because this host is out of resources; the servers keep their states", "err", err)
		b.opt.Event(reasoncode.ChecksSkipped, "", "health checks skipped because this host is out of resources; the servers keep their states: "+err.Error())
	})
}

func (b *Balancer) now() checks.Instant { return checks.Instant(time.Since(b.began)) }

func (b *Balancer) when(t checks.Instant) time.Time { return b.began.Add(time.Duration(t)) }

// later queues a function for the loop. It is dropped if the loop has ended.
func (b *Balancer) later(f func()) {
	select {
	case b.jobs <- f:
	case <-b.ended:
	}
}

// do runs a function in the loop and waits for it. It returns false if the loop has ended.
func (b *Balancer) do(f func()) bool {
	done := make(chan struct{})
	b.later(func() { f(); close(done) })
	select {
	case <-done:
		return true
	case <-b.ended:
		return false
	}
}

func (b *Balancer) loop() {
	defer close(b.ended)
	for !b.quit {
		b.arm()
		select {
		case f := <-b.jobs:
			f()
		case <-b.inbox.wake:
			b.results(b.inbox.take())
		case <-b.timer.C:
			b.tick()
		}
		b.trouble()
	}
}

// arm sets the timer to the earliest deadline.
func (b *Balancer) arm() {
	wait := time.Hour
	if at, ok := b.machine.Deadline(); ok && b.started {
		wait = time.Duration(at - b.now())
	}
	now := time.Now()
	for _, at := range []time.Time{b.table.nextRead, b.saver.due, b.shareDeadline()} {
		if !at.IsZero() {
			wait = min(wait, at.Sub(now))
		}
	}
	if left, ok := b.drains.nextEnd(b.opt.Clock()); ok {
		wait = min(wait, left)
	}
	b.timer.Reset(max(wait, 0))
}

func (b *Balancer) tick() {
	if !b.started {
		return
	}
	b.carryOut(b.machine.Step(b.now(), &checks.Tick{}))
	now := time.Now()
	if b.drains.expire(b.opt.Clock()) {
		b.log.Info("drain expired")
		b.applyDrains()
	}
	b.table.poll(now)
	b.saver.poll(now, b)
	if b.share.board != nil {
		b.shared(b.share.board.Step(b.shareNow(), &share.Tick{}))
	}
}

func (b *Balancer) results(events []checks.Event) {
	now := b.now()
	for _, ev := range events {
		b.carryOut(b.machine.Step(now, ev))
		// A check that another node ran before can get its first local result without a change.
		switch ev := ev.(type) {
		case *checks.Finished:
			b.found(ev.Checker)
		case *checks.Skipped:
			b.found(ev.Checker)
		}
	}
}

func (b *Balancer) carryOut(actions []checks.Action) {
	b.request = b.request[:0]
	for _, a := range actions {
		switch a := a.(type) {
		case *checks.Start:
			b.request = append(b.request, probe.Request{Checker: a.Checker, Run: a.Run, Part: a.Part, Target: b.slots[a.Checker].target})
		case *checks.Failed:
			b.attemptFailed(a)
		case *checks.Blind:
			b.blind(a)
		case *checks.Changed:
			b.changed(a)
		}
	}
	if len(b.request) > 0 {
		b.prober.Start(b.request)
	}
}

func (b *Balancer) attemptFailed(a *checks.Failed) {
	vs, real := b.names(b.slots[a.Checker].owner)
	level := slog.LevelDebug
	if a.Log {
		level = slog.LevelInfo
	}
	b.log.Log(context.Background(), level, "check failed", "vs", vs, "rs", real, "check", b.kind(a.Checker), "attempt", a.Attempt, "of", a.Of, "reason", a.Reason)
}

// blind reports that a check cannot run, or can again.
func (b *Balancer) blind(a *checks.Blind) {
	vs, real := b.names(b.slots[a.Checker].owner)
	if !a.On {
		b.log.Info("check runs again", "vs", vs, "rs", real, "check", b.kind(a.Checker))
		b.opt.Event(reasoncode.CheckRunsAgain, real, fmt.Sprintf("%s of %s runs again", b.kind(a.Checker), vs))
		return
	}
	b.log.Warn("check cannot run, keeping its last result", "vs", vs, "rs", real, "check", b.kind(a.Checker), "err", a.Reason)
	b.opt.Event(reasoncode.CheckCannotRun, real, fmt.Sprintf("%s of %s cannot run, keeping its last result: %s", b.kind(a.Checker), vs, a.Reason))
}

// Close stops load balancing. With keep, the kernel's table stays. It returns once the kernel has
// been updated and the resulting scripts and mails are queued, or ctx ends.
func (b *Balancer) Close(ctx context.Context, keep bool) {
	b.stopped.Do(func() {
		drained := make(chan struct{})
		b.do(func() {
			b.ending = true
			b.act(b.planner.Step(time.Now(), lvs.Stop{Keep: keep}))
			b.unmark(keep)
			if !keep {
				b.updateSysctls(nil)
			}
			b.saver.check(b.saver.save(b))
			b.saver.check(MarkStopped(b.opt.StateFile))
			b.table.after(func() { close(drained) })
		})
		select {
		case <-drained:
		case <-ctx.Done():
			b.log.Warn("the IPVS table was not cleaned up in time")
		case <-b.ended:
		}
		b.do(func() { b.quit = true })
		b.local.close()
		b.prober.Close()
		b.syncer.close(ctx)
		b.table.close(ctx)
	})
}
