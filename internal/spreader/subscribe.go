package spreader

import (
	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/internal/service/host"
)

// Subscriptions returns the Service's entry in the list of the control process.
func (s *Service) Subscriptions() host.Service {
	return host.Service{
		Name: host.PoolService, HandOver: s.handOver, Busy: host.BusyWith("an address of a pool is moving", s.isMoving),
		Run: s.Run, Apply: s.inherit, Quiesce: s.Close,
		StateChanged: s.stateChanged, Snapshot: s.Observe, MembersChanged: s.MembersChanged,
		Report: s.Report, Routes: s.Routes, NodeRoutes: s.NodeRoutes,
	}
}

func (s *Service) stateChanged(state *ipc.State) {
	if state.NewPriority {
		s.Refresh()
	}
}

func (s *Service) isMoving() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.planner.Moving()
}

func (s *Service) handOver(left *host.Bequest) error {
	s.Close()
	s.mu.Lock()
	defer s.mu.Unlock()
	left.State.Pools = s.planner.HealthyFor(s.now())
	return nil
}

// inherit continues the preempt_delay of units after a restart.
func (s *Service) inherit(o *host.Offer) {
	if o.IsFirst {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.planner.Inherit(s.now(), o.Inherited.State.Pools)
	}
}
