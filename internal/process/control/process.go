package control

import (
	"context"
	"log/slog"
	"net/http"
	"os"
	"os/signal"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/keepmesh/keepmesh/daemon/events"
	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/internal/api"
	"github.com/keepmesh/keepmesh/internal/cluster"
	"github.com/keepmesh/keepmesh/internal/moves"
	"github.com/keepmesh/keepmesh/internal/script"
	"github.com/keepmesh/keepmesh/internal/service/alarms"
	"github.com/keepmesh/keepmesh/internal/service/host"
	"github.com/keepmesh/keepmesh/internal/service/snapshot"
	"github.com/keepmesh/keepmesh/internal/settings"
	"github.com/keepmesh/keepmesh/internal/settings/facts"
	"github.com/keepmesh/keepmesh/reasoncode"
)

// process starts, wires and stops the services, and passes them what the other two processes report.
// The state of a feature belongs to its service.
type process struct {
	log           *slog.Logger
	version       string // of the program
	started       time.Time
	ctx           context.Context // ends when the loop stops
	cancel        context.CancelFunc
	guardian      *ipc.Conn
	vrrp          *ipc.Conn
	jobs          chan func()   // for the loop
	handingOver   chan struct{} // closed when the loop has to hand over to the next process
	onStopRequest func()        // called outside the loop at the first request to stop

	// The following may be used from any goroutine.
	services    []host.Service // see wire
	eventLog    *events.Log
	moves       *moves.Service // nil until the services are wired
	alarms      *alarms.Set
	snapshots   *snapshot.Cache
	overrides   *overrides
	exec        *script.Executor
	cluster     *cluster.Current
	statusCache *api.StatusCache
	localRoutes *http.ServeMux // the NodeRoutes, for Host.Call to this node
	runDir      string         // set before the API starts
	nodeName    atomic.Pointer[string]
	session     atomic.Pointer[meshSession] // the last one, which may have ended; see mesh
	active      atomic.Pointer[activeConfig]
	defects     atomic.Pointer[[]settings.Defect] // of the active configuration
	reloads     atomic.Int64                      // since startup
	refusals    atomic.Int64                      // refused reloads since startup
	stopTime    atomic.Int64                      // cfg.StopTime, for limitStop

	subnetWarnings atomic.Pointer[ipc.SubnetWarnings] // nil until the guardian has sent any

	// The following belong to the loop: first the configuration.
	cfg        settings.Control
	facts      *facts.Set    // what was read from the host for cfg
	parsed     *parsedConfig // of the active configuration; nil before the first one
	offered    *offer        // prepared and not yet committed
	reloading  reloading
	restarting restarting
	inherited  host.Bequest // from the previous process of a restart, until the first configuration is active

	// What is known about the vrrp process.
	vrrpBoot      uint64                     // of the process that said Hello last
	vrrpEnded     bool                       // no other one will follow
	states        map[object]ipc.RouterState // as the services were given them last
	snapshotPacer snapshot.Pacer             // see requestSnapshotSoon
}

// Run runs the control process until it is told to stop. control and eventsFD are the inherited
// sockets to the guardian and the vrrp process.
func Run(control, eventsFD int, version string, log *slog.Logger) error {
	p, err := newProcess(version, log)
	if err != nil {
		return err
	}
	p.onStopRequest = p.limitStop
	signals := make(chan os.Signal, 1)
	signal.Notify(signals, syscall.SIGTERM, syscall.SIGINT)
	signalled, _ := signal.NotifyContext(context.Background(), syscall.SIGTERM, syscall.SIGINT) // for the life of the process
	return p.run(signalled, signals, control, eventsFD)
}

// newProcess creates and connects the services. None of them does anything before run.
func newProcess(version string, log *slog.Logger) (*process, error) {
	alarmSet := alarms.NewSet()
	log = slog.New(alarmSet.LogHandler(log.Handler()))
	exec, err := script.New(log)
	if err != nil {
		return nil, err
	}
	p := &process{
		log: log, version: version, started: time.Now(), jobs: make(chan func(), 64), handingOver: make(chan struct{}), onStopRequest: func() {},
		eventLog: events.NewLog(), alarms: alarmSet, snapshots: snapshot.NewCache(), overrides: newOverrides(),
		exec: exec, cluster: cluster.NewCurrent(), states: map[object]ipc.RouterState{},
	}
	p.ctx, p.cancel = context.WithCancel(context.Background())
	hostname, _ := os.Hostname()
	p.nodeName.Store(&hostname)
	p.active.Store(&activeConfig{})
	p.statusCache = api.NewStatusCache(p.collectStatus)
	p.services = wire(p)
	p.localRoutes = p.nodeRoutes()
	return p, checkServices(p.services)
}

// run runs the process until it is told to stop. SIGTERM and SIGINT end signalled and arrive on
// signals. The caller subscribes to them, because os/signal cannot be used in virtual time.
func (p *process) run(signalled context.Context, signals <-chan os.Signal, control, eventsFD int) (err error) {
	if p.guardian, err = ipc.New(control, false); err != nil {
		return err
	}
	if p.vrrp, err = ipc.New(eventsFD, false); err != nil {
		return err
	}
	stopping, requestStop := context.WithCancel(context.Background())
	context.AfterFunc(stopping, p.onStopRequest)
	context.AfterFunc(signalled, func() {
		if p.mayVote() { // the guardian's Stop follows the handover of the vote
			time.Sleep(ipc.MaxVoteHandover)
		}
		requestStop()
	})

	fromGuardian, fromVRRP := make(chan received, guardianBacklog), make(chan received)
	p.startServices()
	go receive(p.guardian, fromGuardian, requestStop)
	go receive(p.vrrp, fromVRRP, func() {})
	p.sendVRRP(&ipc.Message{Hello: &ipc.Hello{Boot: uint64(time.Now().UnixNano())}})
	return p.loop(fromGuardian, fromVRRP, signals)
}

// node returns this node's name, which a reload may change.
func (p *process) node() string { return *p.nodeName.Load() }

// event adds to the event log. Any goroutine may call it.
func (p *process) event(code reasoncode.Code, instance, text string) {
	p.recordEvent(events.New(code, instance, text))
}

// recordEvent adds an event of this node to the log. An event without a time happened now.
func (p *process) recordEvent(e events.Event) {
	if e.At.IsZero() {
		e.At = time.Now()
	}
	e.Node = p.node()
	if p.moves != nil {
		p.moves.Event(&e)
	}
	p.eventLog.Add(e)
}
