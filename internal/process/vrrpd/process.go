package vrrpd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/netip"
	"os"
	"os/signal"
	"runtime"
	"runtime/debug"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/internal/fencing"
	"github.com/keepmesh/keepmesh/internal/process/vrrpd/offload"
	"github.com/keepmesh/keepmesh/internal/settings"
	"github.com/keepmesh/keepmesh/internal/util/memory"
	"github.com/keepmesh/keepmesh/internal/util/realtime"
	"github.com/keepmesh/keepmesh/netif"
	"github.com/keepmesh/keepmesh/netif/plan"
	"github.com/keepmesh/keepmesh/reasoncode"
	"github.com/keepmesh/keepmesh/vrrp"
	"github.com/keepmesh/keepmesh/vrrp/speaker"
)

// process is the state of the vrrp process. Only the loop's goroutine touches it, except for
// heap.tidied. It wires its parts together and decides in which order they run.
type process struct {
	ctx  context.Context
	log  *slog.Logger
	boot uint64
	exit func(code int)

	loop            *speaker.Loop
	speaker         *fencing.Speaker
	tasks           offload.Queue // everything that may wait for a lock in the kernel
	kernel          kernelCalls
	monitor         *netif.Monitor
	control, events *ipc.Conn

	announcements announceRound
	backoff       repairBackoff
	bfd           sessions
	claims        claims
	debounce      *debounce
	firewall      firewall
	gates         gates
	heap          heap
	backlog       backlog
	logBuffer     logBuffer
	linkbeat      *linkbeat
	neighbours    neighbours
	limiters      garpLimiters
	ports         ports
	probers       probers
	bursts        bursts
	scheduling    scheduling
	states        states
	statics       statics
	timers        *timers
	virtuals      *virtuals
	votes         votes
	stalls        stallWatch

	cfg        settings.VRRP
	packets    []*fencing.Settings // parallel to cfg.Instances
	prepared   *preparedConfig
	overridden map[string]ipc.Override // by instance, since the last reload
	instances  []*instance             // by InstanceID
	vips       map[netip.Addr]bool     // the addresses of all instances, which are never chosen as a source
	sources    map[netip.Addr]bool     // configured source addresses, and those of address owners
	watched    map[string]bool         // interfaces that the configuration tracks or creates
	owners     []plan.ID               // reused
	started    bool
	stopping   bool
	resigned   bool // the instances have stopped for good
	// stopAnnounced is set once the guardian has announced that it will order the stop.
	stopAnnounced bool

	planner       *plan.Planner       // the wanted and the actual addresses, routes and rules
	links         map[int]*netif.Link // the planner's interfaces, by index
	applied       uint64              // changes sent to the kernel so far
	linksUp       []string            // interfaces that appeared or came up in this turn of the loop
	macChanged    []string            // interfaces whose MAC address has changed
	sourcesMoved  bool                // a source address has changed, and its notification is no news
	foreignAdds   map[netip.Addr]foreignEntry
	watchesRoutes bool // the monitor has been subscribed to route changes

	peers     map[[16]byte]fencing.Member // of the peer link
	wire      *ipc.Wire                   // the last one; nil before that
	wireError string
	standing  *ipc.ConfigStanding // the last one; nil before that
	inherited inheritance
	// knowsConfirmation is set once the control process has said whether a quorum confirms the configuration.
	knowsConfirmation bool

	// lateBy is the longest stall that announceAfterStall has not handled yet. It does not announce
	// again before lateUntil.
	lateBy         time.Duration
	lateUntil      vrrp.Instant
	lateTimers     uint64       // how many timers were served later than lateTimer
	silenceCheckAt vrrp.Instant // from when on reviewSilences is due, without a wake-up of its own; 0: never
	defenceAt      vrrp.Instant // no instance's defence is due earlier; 0: there is no conflict
	rerunAt        vrrp.Instant // the earliest rerun.at of the instances; 0: none
	sourceGraceEnd vrrp.Instant // when the first sourceGrace ends; 0: none is running
	overlapEnd     vrrp.Instant // when the first overlap ends; 0: there is none
	refusedAt      vrrp.Instant // when the control process was last told of a rejected advert
	extraAt        vrrp.Instant // when garp_extra_if is due next; 0: never
}

// Run runs the vrrp process until it is stopped. control and events are the inherited sockets to
// the guardian and to the control process. exit ends the process at once, without any cleanup.
func Run(control, events int, log *slog.Logger, exit func(code int)) error {
	// Nothing runs beside the loop for long. With a single P the runtime has no thread to wake when
	// the loop sleeps or resumes, which halves the idle cost.
	runtime.GOMAXPROCS(1)
	debug.SetGCPercent(reloadGCPercent)
	p := &process{
		ctx: context.Background(), exit: exit, boot: uint64(time.Now().UnixNano()),
		planner: plan.New(), foreignAdds: map[netip.Addr]foreignEntry{}, peers: map[[16]byte]fencing.Member{},
	}
	p.links, p.log = p.planner.Links, slog.New(bufferedHandler{log.Handler(), &p.logBuffer})
	if err := p.open(control, events); err != nil {
		return err
	}
	p.readLinks()
	memory.Ready(memory.Expected(), p.control.Waits) // use the time until the configuration arrives
	realtime.SetTimerSlack(10 * time.Millisecond)    // the loop's timerfd is not affected
	err := p.loop.Run(&loopTimers{timers: p.timers, bfd: &p.bfd})
	p.backlog.lines = p.logBuffer.setBuffering(false)
	p.catchUp(0, false)
	p.closePackets()
	return err
}

// closePackets closes the packet sockets in parallel. Each close takes about ten milliseconds in
// the kernel, even at exit.
func (p *process) closePackets() {
	sockets := []io.Closer{p.announcements.Announcer}
	for _, c := range p.claims.open {
		sockets = append(sockets, c)
	}
	for _, pr := range p.probers.open {
		sockets = append(sockets, pr)
	}
	runtime.GOMAXPROCS(len(sockets) + 1)
	var all sync.WaitGroup
	for _, s := range sockets {
		all.Go(func() { _ = s.Close() })
	}
	all.Wait()
	p.gates.ended.Wait()
	p.tasks.Await(func() {}) // an abandoned task's call must not be cut short
}

func (p *process) open(control, events int) (err error) {
	if p.control, err = ipc.New(control, true); err != nil {
		return err
	}
	if p.events, err = ipc.New(events, true); err != nil {
		return err
	}
	if err := p.states.open(); err != nil {
		return err
	}
	p.drainStale()
	if p.kernel.netlink, err = netif.New(p.log); err != nil {
		return err
	}
	if p.monitor, err = netif.NewMonitor(p.log); err != nil {
		return err
	}
	announcer, err := netif.NewAnnouncer(p.log)
	if err != nil {
		return err
	}
	if p.loop, err = speaker.NewLoop(); err != nil {
		return err
	}
	p.speaker = fencing.New(p.loop, p, p.log)
	p.assemble(announcer)
	if err := p.startWorkers(); err != nil {
		return err
	}
	p.loop.Watch(p.control.FD(), p.readControl)
	p.loop.Watch(p.events.FD(), p.readEvents)
	p.pauseMonitor(false)
	return p.watchSignals()
}

// assemble creates and connects the parts of the process.
func (p *process) assemble(announcer *netif.Announcer) {
	p.timers = &timers{p: p, asleep: asleep, slept: asleep()}
	p.limiters.byKey = map[limiterKey]*garpLimiter{}
	p.announcements = announceRound{Announcer: announcer, log: p.log, byDev: map[string]*batch{}}
	p.backoff.alarm = func(text string) {
		p.log.Warn(text)
		p.event(reasoncode.RepairsThrottled, "", text)
	}
	p.kernel.sysctls = netif.NewSysctls(p.log)
	p.virtuals = newVirtuals(&p.kernel)
	p.virtuals.log, p.virtuals.event, p.virtuals.planner = p.log, p.event, p.planner
	p.virtuals.backoff, p.virtuals.retry = &p.backoff, p.publishLinks
	p.neighbours = neighbours{log: p.log, cache: map[string]lanHosts{}}
	p.scheduling.log = p.log
	p.firewall = firewall{log: p.log, event: p.event, kernel: &p.kernel, backoff: &p.backoff}
	p.ports = ports{log: p.log, event: p.event, loop: p.loop, lookup: p.lookup}
	p.gates = gates{log: p.log, event: p.event, send: p.send, backoff: &p.backoff, shared: gateDeadlines{ports: &p.ports}}
	p.gates.keeper.Slept = p.timers.slept
	p.statics = statics{log: p.log, event: p.event}
	p.debounce, p.linkbeat = newDebounce(p.log), newLinkbeat(p.kernel.carrier)
	p.stalls.send = p.send
	p.votes = votes{log: p.log, speaker: p.speaker}
	p.probers = probers{log: p.log, loop: p.loop, seen: p.neighbourPacket, open: map[lan]*prober{}}
	p.claims = claims{log: p.log, event: p.event, loop: p.loop, heard: p.handleConflict, open: map[lan]*claimWatch{}}
	p.bfd = sessions{
		log: p.log, event: p.event, send: p.send, loop: p.loop, speaker: p.speaker,
		listeners: map[port]*listener{}, senders: map[path]*sender{},
	}
}

// startWorkers gives each independent kind of blocking call its own worker.
func (p *process) startWorkers() error {
	var forTasks *offload.Worker
	for _, into := range []**offload.Worker{&forTasks, &p.gates.worker, &p.neighbours.worker} {
		w, err := offload.NewWorker()
		if err != nil {
			return err
		}
		p.loop.Watch(w.FD(), w.Finish)
		*into = w
	}
	p.tasks = *offload.NewQueue(forTasks, p.pauseMonitor)
	p.kernel.tasks = &p.tasks
	return nil
}

// drainStale discards the messages that were meant for the previous vrrp process. The Hello asks
// the control process to resend its state.
func (p *process) drainStale() {
	for {
		_, f, err := p.events.Receive()
		if f != nil {
			f.Close()
		}
		if err != nil {
			break
		}
	}
	p.shareStates()
	p.send(&ipc.Message{Hello: &ipc.Hello{Boot: p.boot}})
}

// watchSignals turns SIGTERM into an orderly stop on the loop's thread.
func (p *process) watchSignals() error {
	fd, err := unix.Eventfd(0, unix.EFD_CLOEXEC|unix.EFD_NONBLOCK)
	if err != nil {
		return fmt.Errorf("creating the eventfd for signals: %w", err)
	}
	signals := make(chan os.Signal, 1)
	signal.Notify(signals, syscall.SIGTERM, syscall.SIGINT)
	go func() {
		<-signals
		one := [8]byte{7: 1}
		_, _ = unix.Write(fd, one[:])
	}()
	p.loop.Watch(fd, func() {
		p.loop.Unwatch(fd)
		p.leaveAtSignal()
	})
	return nil
}

func (p *process) readControl() {
	for {
		m, file, err := p.control.Receive()
		switch {
		case errors.Is(err, unix.EAGAIN):
			return
		case errors.Is(err, io.EOF), errors.Is(err, unix.ECONNRESET):
			p.log.Warn("the guardian has died: stopping")
			p.leave()
			return
		case err != nil:
			p.log.Error("cannot read from the guardian, stopping", "err", err)
			p.leave()
			return
		}
		switch {
		case m.NotStopping != nil, m.Stop != nil && m.Stop.Followed:
			p.leave()
			return
		case m.Stop != nil && m.Stop.IsUnserved:
			p.stop()
			return
		case m.Stop != nil:
			p.stopWhenSafe()
			return
		case m.Stopping != nil:
			p.stopAnnounced = true
			continue
		case m.Resign != nil:
			p.resign()
			continue
		case m.HandOver != nil:
			p.beginHandOver()
			continue
		case m.HandedOver != nil && file != nil:
			if err := p.inherited.receive(m.HandedOver.Name, file); err != nil {
				p.log.Error("exiting, so that the guardian cleans up after the previous vrrp process", "err", err)
				p.exit(1)
			}
			continue
		}
		// A reload waits its turn behind a suspended task, and is never suspended itself.
		p.tasks.Do(func() { p.tasks.Inline(func() { p.reload(m, file) }) })
	}
}

func (p *process) lookup(id vrrp.InstanceID) *instance {
	if id < 0 || int(id) >= len(p.instances) {
		return nil
	}
	return p.instances[id]
}
