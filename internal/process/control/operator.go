package control

import (
	"context"

	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/internal/cloud"
	"github.com/keepmesh/keepmesh/internal/cluster"
	"github.com/keepmesh/keepmesh/internal/director"
	"github.com/keepmesh/keepmesh/internal/operator"
	"github.com/keepmesh/keepmesh/internal/service/host"
	"github.com/keepmesh/keepmesh/internal/track"
	"github.com/keepmesh/keepmesh/mesh"
)

// operatorService carries out failovers, drills and maintenance.
type operatorService struct {
	*operator.Operator
	p       *process
	manager *cluster.Manager
	clouds  host.Mover
}

func newOperator(
	p *process, manager *cluster.Manager, clouds *cloud.Service, lans *lanService, lvs *director.Service,
	trackers *track.Service, maintenance *operator.MaintenanceFlag,
) *operatorService {
	return &operatorService{p: p, manager: manager, clouds: clouds, Operator: operator.New(hostAdapter{p}, operator.Settings{
		Log: p.log, Last: p.snapshots.Last, Open: lans.client.Open, Servers: lvs.RealServers(), Give: clouds.Give, Force: clouds.Force,
		Refused: cloud.Refused, Overlapped: clouds.Overlapped, Peer: manager.PeerName, IsRemoved: manager.HasLeft, Maintenance: maintenance,
		WithScripts:     trackers.WithScripts,
		IsShared:        lans.isShared,
		EndStartupDelay: func() { p.jobs <- func() { p.sendVRRP(&ipc.Message{EndStartupDelay: &ipc.EndStartupDelay{}}) } },
		Fail:            func(f *ipc.Fail) { p.jobs <- func() { p.sendVRRP(&ipc.Message{Fail: f}) } },
	})}
}

func (s *operatorService) service() host.Service {
	const name = "maintenance and holds"
	return host.Service{
		Name: name, HandOver: s.p.ends(name, s.Close), Busy: host.BusyWith("a failover, drill or change of maintenance is in progress", s.Busy),
		Apply: s.apply, Quiesce: func() { s.p.inBackground("saving "+name, s.Close)() },
		MemberAlive: func(n *mesh.Node) { go s.Returned(n.Name) }, MembersChanged: s.membersChanged, NodeReset: s.nodeReset, MeshStarted: s.meshStarted,
		Report: s.report, FromGuardian: s.fromGuardian,
		Routes: s.Routes, NodeRoutes: s.Orders,
	}
}

func (s *operatorService) apply(o *host.Offer) {
	if err := s.Open(s.p.node(), localStateDir(&o.Config), o.Config.RunDir); err != nil {
		s.p.log.Error("cannot read maintenance and holds, ignoring them", "err", err)
	}
	if o.IsFirst {
		s.p.overrides.set(host.Operator, s.Overrides())
	}
}

func (s *operatorService) report(n *status.Node) {
	n.Maintenance, n.Holds = s.Now()
	n.Regressions = s.Regressions(n)
	n.Alarms = append(n.Alarms, s.DeferredNotes()...)
	if text := s.Unsaved(); text != "" { // the disk has an alarm of its own
		n.Alarms = append(n.Alarms, status.NewAlarm(status.OfStore, text).As(status.Advice))
	}
}

func (s *operatorService) membersChanged() {
	s.Deliver()
	if _, holds := s.Now(); len(holds) > 0 {
		s.p.jobs <- s.p.requestSnapshotSoon // an address that is held here may have a new rival
	}
}

// nodeReset ends the maintenance that the removal of this node has started.
func (s *operatorService) nodeReset(ctx context.Context) {
	if maintenance, _ := s.Now(); maintenance != nil && maintenance.Reason == cluster.RemovalReason {
		s.manager.EndRemovalMaintenance(ctx, s.p.node())
	}
}

// meshStarted does the same on a host that joins another cluster.
func (s *operatorService) meshStarted(ctx context.Context) {
	if m := s.manager.Member(); m != nil && m.IsNew() {
		go s.nodeReset(ctx)
	}
}

func (s *operatorService) fromGuardian(m *ipc.Message) {
	if m.Leave != nil {
		go s.leave(m.Leave)
	}
}

// leave hands cloud addresses over before the daemon stops, or before a reload removes their
// instances.
func (s *operatorService) leave(request *ipc.Leave) {
	ctx, cancel := context.WithTimeout(s.p.ctx, request.Within)
	defer cancel()
	give := s.Leave
	if len(request.Instances) > 0 {
		give = func(ctx context.Context) error { return s.clouds.Give(ctx, request.Instances, "") }
	}
	if err := give(ctx); err != nil {
		s.p.log.Warn("releasing addresses before their cloud provider has moved them", "err", err)
	}
	select {
	case s.p.jobs <- func() { s.p.sendGuardian(&ipc.Message{Left: &ipc.Left{Gen: request.Gen}}) }:
	case <-s.p.ctx.Done():
	}
}
