package control

import (
	"context"
	"slices"
	"sync/atomic"

	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/internal/cluster/syncgroups"
	"github.com/keepmesh/keepmesh/internal/service/host"
	"github.com/keepmesh/keepmesh/mesh"
)

// groupService keeps the sync groups of all nodes consistent.
type groupService struct {
	p       *process
	yielder syncgroups.Yielder // belongs to the loop
	latest  atomic.Pointer[ipc.Snapshot]
}

func (s *groupService) service() host.Service {
	return host.Service{Name: host.SyncGroupService, HandOver: host.Rebuilt, MeshStarted: s.p.inMesh(s.publish), Snapshot: s.yieldPartial}
}

// publish shares the sync groups of all nodes while this node leads the cluster, and after its reloads.
func (s *groupService) publish(m *meshSession) {
	publisher := syncgroups.Publisher{
		Host: hostAdapter{s.p}, View: m.Gossip().View, Throttle: m.Throttle, Log: s.p.log,
		Own: func() uint64 {
			if snap := s.latest.Load(); snap != nil {
				return syncgroups.Definitions(snap)
			}
			return 0
		},
		Reports: func(ctx context.Context) []status.Node {
			_, others := m.peers.Reports(ctx, false)
			others = slices.DeleteFunc(others, func(n status.Node) bool { return !n.Live })
			return append([]status.Node{s.p.nodeStatus(ctx)}, others...)
		},
	}
	publisher.Run(m.Context())
}

// yieldPartial lowers the priority of the instances whose sync group this node has only part of.
func (s *groupService) yieldPartial(snap *ipc.Snapshot) {
	s.latest.Store(new(*snap))
	m := s.p.mesh()
	if m == nil {
		return
	}
	self := status.Node{Name: m.Config().NodeName, Instances: snap.Instances, Groups: snap.Groups, Config: s.p.configStatus()}
	groups := syncgroups.Read(hostAdapter{s.p}, s.p.log)
	var view mesh.View
	hasQuorum := false
	if len(groups) > 0 { // both are too costly for every snapshot
		view, hasQuorum = m.Gossip().View(), m.Raft().Status().Quorum
	}
	s.p.overrides.set(host.Group, s.yielder.Overrides(&self, groups, view, hasQuorum))
}
