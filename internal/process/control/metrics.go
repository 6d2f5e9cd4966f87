package control

import (
	"context"
	"net/http"
	"os"
	"runtime"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/internal/api"
	"github.com/keepmesh/keepmesh/internal/cluster/peerstatus"
	"github.com/keepmesh/keepmesh/internal/director"
	"github.com/keepmesh/keepmesh/internal/monitor/metrics"
	"github.com/keepmesh/keepmesh/internal/service/host"
	"github.com/keepmesh/keepmesh/mesh"
)

// metricsService serves the metrics for Prometheus.
type metricsService struct {
	p    *process
	api  *api.Server
	lvs  *director.Service
	mail *mailService

	vrrpPID atomic.Int64 // 0 until the vrrp process has reported it
}

func (s *metricsService) service() host.Service {
	return host.Service{Name: "metrics", HandOver: host.Stateless, OpenRoutes: s.routes, FromVRRP: s.fromVRRP}
}

func (s *metricsService) fromVRRP(m *ipc.Message, _ *os.File) {
	if m.States != nil {
		s.vrrpPID.Store(int64(m.States.PID))
	}
}

// processes returns the usage of the daemon's processes, without one that is being restarted.
func (s *metricsService) processes() (running []metrics.Process) {
	add := func(name string, pid int) {
		if p, err := metrics.ReadProcess(name, pid); err == nil {
			running = append(running, p)
		}
	}
	add("guardian", os.Getppid())
	add("vrrp", int(s.vrrpPID.Load()))
	add("control", os.Getpid())
	return running
}

func (s *metricsService) routes(mux *http.ServeMux) {
	mux.Handle("GET /metrics", metrics.Handler(s.collect))
}

// collect returns the data for a scrape. It queries every member.
func (s *metricsService) collect(ctx context.Context) *metrics.Input {
	node := s.p.nodeStatusWithin(ctx, slowReplyTimeout) // a vrrp process that is merely late must not trigger an alert
	ctx, cancel := context.WithTimeout(ctx, director.QueryTimeout)
	defer cancel()
	in := &metrics.Input{
		Version: s.p.version, Node: node, LVS: s.lvs.Status(ctx), Reloads: int(s.p.reloads.Load()),
		Refusals: int(s.p.refusals.Load()), Started: s.p.started, Events: s.p.eventLog.Kinds(), Mails: s.mail.Stats(),
		IsReloadRefused: s.p.isReloadRefused(),
		APIRejections:   s.api.Rejections(), Processes: s.processes(), Goroutines: runtime.NumGoroutine(),
		Cluster: s.clusterStatus(ctx), // last, since it may have to wait for another node
	}
	if m := s.p.mesh(); m != nil {
		in.Quorum, in.Members = &in.Cluster.Quorum, peerstatus.Members(host.WithoutReplaced(m.Gossip().View()))
	} else if name, _ := s.p.cluster.Off(); name != "" {
		in.Quorum = &status.Quorum{}
	}
	return in
}

// clusterStatus returns the cluster's status for the metrics. In a large cluster only the live
// member with the lowest UUID queries all nodes, and the others fetch its result.
func (s *metricsService) clusterStatus(ctx context.Context) (now status.Status) {
	m := s.p.mesh()
	if m == nil || !m.IsLarge() {
		return s.p.clusterStatus(ctx)
	}
	view := m.Gossip().View()
	first := slices.MinFunc(view.Nodes, func(a, b mesh.Node) int {
		switch aAlive, bAlive := a.Status == mesh.Alive, b.Status == mesh.Alive; {
		case aAlive == bAlive:
			return strings.Compare(a.UUID, b.UUID)
		case aAlive:
			return -1
		}
		return 1
	})
	if first.UUID == view.Self || host.Do(ctx, m.Transport(), first.Addr.String(), api.SummaryPath, nil, &now) != nil {
		now = s.p.statusCache.ForMetrics()
	}
	voting := m.Raft().Status()
	own := quorumOf(&voting, true)
	own.FailureTolerance = now.Quorum.FailureTolerance // it depends on the leases of all nodes
	now.Quorum = own
	return now
}
