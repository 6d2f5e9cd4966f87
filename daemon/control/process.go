package control

import (
	"context"
	"log/slog"
	"net/http"
	"os"
	"os/signal"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/daemon/control/alarms"
	"github.com/keepmesh/keepmesh/daemon/control/api"
	"github.com/keepmesh/keepmesh/daemon/control/balance"
	"github.com/keepmesh/keepmesh/daemon/control/cloud"
	"github.com/keepmesh/keepmesh/daemon/control/cluster"
	"github.com/keepmesh/keepmesh/daemon/control/connections"
	"github.com/keepmesh/keepmesh/daemon/control/dbus"
	"github.com/keepmesh/keepmesh/daemon/control/host"
	"github.com/keepmesh/keepmesh/daemon/control/lan"
	"github.com/keepmesh/keepmesh/daemon/control/lanmon"
	"github.com/keepmesh/keepmesh/daemon/control/mail"
	"github.com/keepmesh/keepmesh/daemon/control/notify"
	"github.com/keepmesh/keepmesh/daemon/control/operator"
	"github.com/keepmesh/keepmesh/daemon/control/snapshot"
	"github.com/keepmesh/keepmesh/daemon/control/snmp"
	"github.com/keepmesh/keepmesh/daemon/control/spreader"
	"github.com/keepmesh/keepmesh/daemon/control/stall"
	"github.com/keepmesh/keepmesh/daemon/control/track"
	"github.com/keepmesh/keepmesh/daemon/events"
	"github.com/keepmesh/keepmesh/daemon/facts"
	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/daemon/realtime"
	"github.com/keepmesh/keepmesh/daemon/script"
	"github.com/keepmesh/keepmesh/daemon/settings"
	"github.com/keepmesh/keepmesh/netif"
	"github.com/keepmesh/keepmesh/reasoncode"
)

// process is the state of the control process.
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
	services      []service
	eventLog      *events.Log
	alarms        *alarms.Set
	snapshots     *snapshot.Cache
	overrides     *overrides
	exec          *script.Executor
	scripts       *track.Tracker
	notifier      *notify.Notifier
	mails         *mail.Queue
	operator      *operator.Operator
	clouds        *cloud.Service
	connections   *connections.Service
	spreader      *spreader.Service
	cluster       *cluster.Manager
	api           *api.Server
	statusCache   *api.StatusCache
	localRoutes   *http.ServeMux // the nodeRoutes, for Host.Call to this node
	lan           *lan.Client
	isolation     *lanmon.Isolation
	stalls        *stall.Recorder
	runDir        string // set before the API starts
	nodeName      atomic.Pointer[string]
	session       atomic.Pointer[meshSession] // the last one, which may have ended; see mesh
	active        atomic.Pointer[activeConfig]
	defects       atomic.Pointer[[]settings.Defect] // of the active configuration
	preparing     atomic.Pointer[offer]             // the last offer that the balancer was given
	balancer      atomic.Pointer[balance.Balancer]  // nil until a virtual server is configured
	reloads       atomic.Int64                      // since startup
	refusals      atomic.Int64                      // refused reloads since startup
	stopTime      atomic.Int64                      // cfg.StopTime, for limitStop
	localFailures atomic.Int64                      // checks that fail on this node only
	checkResults  chan map[uint8][]byte             // this node's results that have not been gossiped yet
	gatePlaces    chan netif.GatePlaces             // what watchGate is to watch
	drainsMu      sync.Mutex                        // serialises writing the drains to the store
	dumpMu        sync.Mutex                        // serialises writing dumps

	// The following belong to the loop: first the configuration.
	cfg        settings.Control
	facts      *facts.Set    // what was read from the host for cfg
	parsed     *parsedConfig // of the active configuration; nil before the first one
	offered    *offer        // prepared and not yet committed
	reloading  reloading
	restarting restarting
	inherited  bequest // from the previous process of a restart, until the first configuration is active
	stateDir   string  // of the event log, maintenance and holds

	// What is known about the vrrp process.
	vrrpBoot        uint64                   // of the process that said Hello last
	vrrpEnded       bool                     // no other one will follow
	shared          ipc.SharedStates         // whose state table the notifier has; zero if none
	statesRequested bool                     // see requestStates
	notified        map[notify.Object]string // the last state passed on
	snapshotPacer   snapshot.Pacer           // see requestSnapshotSoon
	orphans         orphans                  // of the previous vrrp process
	// repeat asks for the states in the snapshot after the next Hello to be written to the FIFOs
	// again. repeatSeq is the number of that snapshot.
	repeat    bool
	repeatSeq uint64

	// The state of single services.
	files         *track.Files     // nil until a file is tracked
	procs         *track.Processes // nil until a process is tracked
	brokenScripts []ipc.Tracker
	socket        *api.Socket
	listener      *api.Listener          // nil without a mesh.conf
	pageURL       atomic.Pointer[string] // of the listener; may be read from any goroutine
	httpTLSFiles  *facts.Set             // of the certificate that the listener uses
	snmp          snmpAgent
	dbus          *dbus.Service // nil without enable_dbus
	dbusSettings  settings.DBus
	isolationLog  isolationLog
	unusablePorts []string     // already reported as not carrying probes
	gaveBack      time.Time    // when giveBack last handed addresses over
	scheduled     config.Sched // the current scheduling settings
	name          realtime.Name
	gcPercent     int         // for the time after startup
	freeMemory    *time.Timer // returns memory to the system after a large reload; nil for a small one
}

// Run runs the control process until it is told to stop. control and eventsFD are the inherited
// sockets to the guardian and the vrrp process.
func Run(control, eventsFD int, version string, log *slog.Logger) error {
	p, err := newProcess(version, log)
	if err != nil {
		return err
	}
	p.onStopRequest = p.limitStop
	return p.run(control, eventsFD)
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
		exec: exec, mails: mail.New(mail.Options{Log: log}), snmp: snmpAgent{history: snmp.NewHistory()},
		checkResults: make(chan map[uint8][]byte, 1), gatePlaces: make(chan netif.GatePlaces, 1),
		notified: map[notify.Object]string{},
	}
	p.ctx, p.cancel = context.WithCancel(context.Background())
	hostname, _ := os.Hostname()
	p.nodeName.Store(&hostname)
	p.active.Store(&activeConfig{})

	h := hostAdapter{p}
	p.notifier = notify.New(exec, log, scriptObserver{p})
	p.scripts = track.NewTracker(exec, log, p.scriptChanged)
	p.stalls = stall.NewRecorder(log, func() { go h.OnLoop(p.sendFailoverTime) })
	p.cluster = p.newClusterManager()
	p.lan = lan.NewClient(lan.OpenSocket, p.snapshots.Latest, p.lanSupportChanged)
	p.isolation = lanmon.NewIsolation(p.ctx, h, p.gossip, p.lan, log)
	p.clouds = cloud.New(h, cloud.Settings{
		Log: log, Last: p.snapshots.Last, Prolong: p.freshSnapshot, Scripts: exec, Maintained: p.inMaintenance, Overlap: p.overlap,
	})
	p.overrides.set(host.Cloud, p.clouds.Overrides())
	p.connections = connections.New(h, connections.Settings{Log: log, Node: p.node, Cloud: p.clouds.Report})
	p.spreader = spreader.New(h, spreader.Settings{Log: log, Node: p.node, Republish: h.Republish, Give: p.clouds.Give})
	p.overrides.set(host.Spread, p.spreader.Override)
	p.operator = p.newOperator()
	p.services = p.newServices()
	p.initAPI()
	return p, checkServices(p.services)
}

func (p *process) run(control, eventsFD int) (err error) {
	p.deferGC()
	if p.guardian, err = ipc.New(control, false); err != nil {
		return err
	}
	if p.vrrp, err = ipc.New(eventsFD, false); err != nil {
		return err
	}
	signals := make(chan os.Signal, 1)
	signal.Notify(signals, syscall.SIGTERM, syscall.SIGINT)

	stopping, requestStop := signal.NotifyContext(context.Background(), syscall.SIGTERM, syscall.SIGINT)
	context.AfterFunc(stopping, p.onStopRequest)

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
	p.eventLog.Add(e)
}
