package control

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/daemon/control/balance"
	"github.com/keepmesh/keepmesh/daemon/control/connsync"
	"github.com/keepmesh/keepmesh/daemon/control/diagnose"
	"github.com/keepmesh/keepmesh/daemon/control/host"
	"github.com/keepmesh/keepmesh/daemon/control/notify"
	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/daemon/script"
	"github.com/keepmesh/keepmesh/daemon/settings"
	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/daemon/translate"
	"github.com/keepmesh/keepmesh/internal/xslices"
	"github.com/keepmesh/keepmesh/reasoncode"
)

// lvsService is load balancing, with its drains (drains.go), the check results that the members
// share (sharedchecks.go), the view of the cluster (lvsview.go) and its diagnosis (lvsinspect.go).
type lvsService struct {
	p        *process
	notifier *notify.Notifier
	mail     *mailService
	trackers *trackerService
	memory   *memoryService
	copies   *connsync.Service
	// onServerChange is told each change of a real or virtual server, on any goroutine.
	onServerChange func(*notify.Server)

	balancer      atomic.Pointer[balance.Balancer] // nil until a virtual server is configured
	preparing     atomic.Pointer[host.Offer]       // the last offer that the Balancer was given
	warnings      atomic.Pointer[[]string]         // of the active plan
	planSize      atomic.Int64                     // the real servers and checkers of the active plan
	localFailures atomic.Int64                     // checks that fail on this node only
	checkResults  chan map[uint8][]byte            // this node's results that have not been gossiped yet
	drainsMu      sync.Mutex                       // serialises writing the drains to the store
	inspections   inspections
	recent        recentReports
}

func newLVS(p *process, notifier *notify.Notifier, mail *mailService, trackers *trackerService, memory *memoryService) *lvsService {
	s := &lvsService{p: p, notifier: notifier, mail: mail, trackers: trackers, memory: memory, checkResults: make(chan map[uint8][]byte, 1)}
	s.copies = newConnectionSync(p)
	trackers.onFileValue = s.followFile
	return s
}

func (s *lvsService) service() host.Service {
	return host.Service{
		Name: "load balancing", HandOver: s.handOver, Settle: s.settle, Prepare: s.prepare, Stop: s.stop,
		StateChanged: host.OnTransition(s.transition), Snapshot: s.snapshot, FromVRRP: s.fromVRRP,
		VRRPReady:   func(uint64, bool) { s.announceLocalFailures() },
		MeshStarted: s.p.inMesh(s.shareChecksInMesh),
		Collect:     func(ctx context.Context, in *diagnose.Input) { in.VirtualServers = s.status(ctx).VirtualServers },
		Tick:        s.refreshInspection, Report: s.report, Routes: s.routes, PeerRoutes: s.peerRoutes,
	}
}

// isRunning reports whether a virtual server has been configured.
func (s *lvsService) isRunning() bool { return s.current() != nil }

func (s *lvsService) settle(ctx context.Context) {
	if b := s.current(); b != nil {
		select {
		case <-b.Settle():
		case <-ctx.Done():
		}
	}
}

func (s *lvsService) handOver(left *host.Bequest) error {
	if b := s.current(); b != nil {
		left.State.Balancer = b.HandOver()
	}
	return nil
}

// lvsFile, in the run directory, has the state that load balancing keeps across a restart.
const lvsFile = "lvs.json"

// prepare plans the load balancing of an offer. The Balancer is only created once a virtual
// server is configured.
func (s *lvsService) prepare(o *host.Offer) (apply func(), err error) {
	if s.current() == nil && !o.Config.LVS.Wanted {
		return nil, nil
	}
	model := o.Model()
	if model == nil {
		return nil, nil
	}
	if o.Config.LVS.Off {
		// The sync daemon that follows an instance belongs to VRRP.
		bare := *model
		bare.VirtualServers = nil
		if daemon := bare.Global.LVSSync; daemon != nil && daemon.Instance == "" {
			bare.Global.LVSSync = nil
		}
		model = &bare
	}
	if o.Config.LVS.KeepsConnections {
		model = translate.WithoutSyncDaemon(model)
	}
	if s.current() == nil {
		if !translate.Balances(model) {
			return nil, nil
		}
		b, err := balance.New(balance.Options{
			Log: s.p.log, Kernel: openIPVS, Executor: s.p.exec, Resolve: func(spec *config.ScriptSpec) (*script.Command, error) {
				return s.preparing.Load().Resolve(&settings.Command{Args: spec.Args, Line: spec.Label(), User: spec.User, Group: spec.Group})
			},
			Tell: s.serverChanged, Mail: s.mail.Send, Event: s.p.event, Trouble: s.setAlarms, Applied: s.copies.Applied,
			Publish: func(parts map[uint8][]byte) { replaceValue(s.checkResults, parts) }, Propose: s.proposeDown, Outvoted: s.setLocalFailures, Beat: s.sendHeartbeat,
			StateFile: filepath.Join(o.Config.RunDir, lvsFile), Inherited: o.Inherited.State.Balancer,
			DrainFile: func() string { return drainFileOf(cmp.Or(s.preparing.Load(), o).Config.Mesh) },
		})
		if err != nil {
			return nil, fmt.Errorf("starting the health checks: %w", err)
		}
		s.balancer.Store(b)
	}
	s.preparing.Store(o)
	plan, err := s.current().Prepare(balance.Setup{
		Model: model, Facts: o.Facts, RouterID: o.Config.Mail.RouterID, NoMails: model.Global.NoCheckerEmails,
		KeepsConnections: o.Config.LVS.KeepsConnections,
	})
	if err != nil {
		return nil, fmt.Errorf("load balancing: %w", err)
	}
	for _, text := range plan.Defects {
		o.Config.Defects = append(o.Config.Defects, settings.Defect{Text: text})
	}
	return func() {
		s.commit(plan)
		inherited := &o.Inherited.State
		if hasLostReaders := inherited.Balancer != nil && len(inherited.Notifier.FIFOs) == 0; hasLostReaders && len(o.Config.FIFOs) > 0 {
			go func() { s.notifier.InformNewReaders(s.current().Servers()) }()
		}
	}, nil
}

// current returns the Balancer, or nil.
func (s *lvsService) current() *balance.Balancer { return s.balancer.Load() }

// largePlanSize is the number of real servers and checkers from which saving memory is worth more
// frequent garbage collection.
const largePlanSize = 30000

func (s *lvsService) stop() {
	if b := s.current(); b != nil {
		ctx, cancel := context.WithTimeout(context.Background(), lvsStopTimeout)
		defer cancel()
		b.Close(ctx, s.p.cfg.LVS.KeepOnStop)
	}
}

// commit activates a plan.
func (s *lvsService) commit(plan *balance.Plan) {
	s.planSize.Store(int64(plan.Size()))
	large := s.planSize.Load() >= largePlanSize
	b := s.current() // it may be new, so it is given the current states below
	s.copies.Configure(plan.Services())
	s.warnings.Store(&plan.Warnings)
	s.p.alarms.WatchCertificates("the SSL block", plan.Certificates)
	b.Commit(plan)
	s.inspections.expire()
	snap := s.p.snapshots.Latest()
	s.snapshot(&snap)
	s.followSessions(snap.BFD)
	for _, f := range s.trackers.fileStates() {
		b.Tracker(f.ID, f.Value)
	}
	s.memory.setLongLived(large)
}

func (s *lvsService) snapshot(snap *ipc.Snapshot) {
	for i := range xslices.Refs(snap.Instances) {
		s.followInstance(i.Name, i.RouterState())
	}
}

func (s *lvsService) transition(state *ipc.State) {
	if state.Kind == ipc.Instance {
		s.followInstance(state.Name, state.To)
	}
}

func (s *lvsService) fromVRRP(m *ipc.Message, _ *os.File) {
	switch {
	case m.BFD != nil:
		s.followSessions([]ipc.BFDStatus{*m.BFD})
	case m.Snapshot != nil:
		s.followSessions(m.Snapshot.BFD)
	}
}

// followFile passes on the value of a tracked file.
func (s *lvsService) followFile(id string, value int) {
	if b := s.current(); b != nil {
		b.Tracker(id, value)
	}
}

// serverChanged reports a change of a real or virtual server.
func (s *lvsService) serverChanged(server notify.Server) {
	s.notifier.NotifyServer(server)
	s.onServerChange(&server)
}

func (s *lvsService) followInstance(name string, state ipc.RouterState) {
	if s.current() != nil && state != "" && state != ipc.Init {
		s.current().VRRP(name, state == ipc.Master)
	}
}

func (s *lvsService) followSessions(list []ipc.BFDStatus) {
	if b := s.current(); b != nil {
		for _, session := range list {
			b.Session(session.Name, session.Up, session.Cause)
		}
	}
}

func (s *lvsService) status(ctx context.Context) status.LVS {
	l := status.LVS{Kernel: status.KernelOK, VirtualServers: []status.VirtualServer{}}
	if s.current() != nil {
		l = s.current().Status(ctx)
	}
	l.Node = s.p.node()
	l.Mistakes = errorTexts(s.p.reloading.currentErrors())
	return l
}

// setAlarms shows in status what keeps clients from reaching the virtual servers.
func (s *lvsService) setAlarms(list []string) {
	all := map[string]status.Alarm{}
	for n, text := range list {
		all[fmt.Sprintf("lvs %04d", n)] = status.Alarm{Severity: status.Warning, Kind: status.OfLog, Reason: reasoncode.BalancerTrouble, Text: text + "; see `keepmesh lvs`"}
	}
	s.p.alarms.Replace("lvs ", all)
}

// lvsStopTimeout bounds removing the table at shutdown, so that the whole stop stays within
// keepalived's child_wait_time.
const lvsStopTimeout = 3 * time.Second

// lvsQueryTimeout bounds a query to the Balancer.
const lvsQueryTimeout = 2 * time.Second

func (s *lvsService) routes(mux *http.ServeMux) {
	mux.HandleFunc("GET /v1/lvs", s.serveLVS)
	mux.HandleFunc("POST /v1/lvs/drain", s.serveDrain)
	mux.HandleFunc("POST /v1/lvs/undrain", s.serveUndrain)
}

func (s *lvsService) peerRoutes(mux *http.ServeMux) {
	mux.HandleFunc("GET "+nodeLVSPath, func(w http.ResponseWriter, r *http.Request) {
		host.ReplyCompact(w, http.StatusOK, s.ownReport(r.Context()))
	})
	mux.HandleFunc("POST "+nodeDrainPath, func(w http.ResponseWriter, r *http.Request) {
		var request drainRequest
		if host.ReadLenient(w, r, &request) {
			out, err := s.changeDrain(r.Context(), &request)
			host.Respond(w, out, http.StatusBadRequest, err)
		}
	})
}
