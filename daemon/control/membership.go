package control

import (
	"context"

	"github.com/keepmesh/keepmesh/daemon/control/api"
	"github.com/keepmesh/keepmesh/daemon/control/cluster"
	"github.com/keepmesh/keepmesh/daemon/control/host"
	"github.com/keepmesh/keepmesh/daemon/control/internal/director"
	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/daemon/restart"
	"github.com/keepmesh/keepmesh/internal/xslices"
)

const membershipServiceName = "cluster membership"

// membershipService keeps this node in its cluster.
type membershipService struct {
	p       *process
	manager *cluster.Manager
}

func newManager(p *process, server *api.Server, sessions *sessionFactory) *cluster.Manager {
	return cluster.NewManager(cluster.Options{
		Current: p.cluster, Process: hostAdapter{p}, Log: p.log, Alarms: p.alarms, EssentialKeys: director.StoreKeys,
		Hooks: cluster.Hooks{
			Created:        sessions.create,
			PeerHandler:    server.PeerHandler,
			Started:        p.meshStarted,
			MemberAlive:    p.memberAlive,
			ViewChanged:    p.membersChanged,
			PolicyDeclared: func() bool { return p.session.Load().pusher.Declared() },
			Reset:          p.nodeReset,
		},
	})
}

func (s *membershipService) service() host.Service {
	mgr := s.manager
	return host.Service{
		Name: membershipServiceName, HandOver: s.p.ends(membershipServiceName, mgr.HandOver),
		Resolved: func(r *restart.Resolved) { r.Mesh = mgr.Credentials() },
		Apply:    s.apply, Stop: mgr.Stop, StopInBackground: true, VRRPReady: s.vrrpReady, FromGuardian: s.fromGuardian,
		Routes: mgr.Routes, PeerRoutes: mgr.PeerRoutes,
	}
}

func (s *membershipService) apply(o *host.Offer) {
	mgr := s.manager
	mgr.SetFenced(o.Config.Fenced || cluster.IsWaivedUntilMajority(o.Config.Mesh))
	mgr.SetFloating(o.Config.Floating)
	mgr.SetCredentials(o.Inherited.State.Resolved.Mesh)
	mgr.Configure(o.Config.Mesh, o.Config.MeshFile)
}

func (s *membershipService) vrrpReady(_ uint64, isNew bool) {
	if isNew {
		s.manager.VRRPRestarted()
	}
}

// fromGuardian hands on this node's vote before the daemon stops.
func (s *membershipService) fromGuardian(m *ipc.Message) {
	if m.Stopping == nil {
		return
	}
	reply := func() {
		s.p.sendGuardian(&ipc.Message{VoteHandedOn: &ipc.VoteHandedOn{IsLastHolder: s.isLastHolder()}})
	}
	member := s.manager.Member()
	if !member.HasVoteToHandOn() {
		reply()
		return
	}
	s.p.sendGuardian(&ipc.Message{StopDelayed: &ipc.StopDelayed{}})
	go func() {
		ctx, cancel := context.WithTimeout(member.Context(), ipc.MaxVoteHandover)
		defer cancel()
		member.HandOnVote(ctx)
		select {
		case s.p.jobs <- reply:
		case <-s.p.ctx.Done():
		}
	}()
}

// isLastHolder returns ipc.VoteHandedOn.IsLastHolder.
func (s *membershipService) isLastHolder() (holds bool) {
	snap, members := s.p.snapshots.Latest(), s.manager.Member().Alive()
	for i := range xslices.Refs(snap.Instances) {
		if i.IsMaster() && host.HasBackup(members, i) {
			return false
		}
		holds = holds || i.IsMaster()
	}
	return holds
}
