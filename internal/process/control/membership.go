package control

import (
	"context"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"sync/atomic"

	"github.com/keepmesh/keepmesh/daemon/client"
	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/internal/api"
	"github.com/keepmesh/keepmesh/internal/cluster"
	"github.com/keepmesh/keepmesh/internal/director"
	"github.com/keepmesh/keepmesh/internal/fencing/fencedefault"
	"github.com/keepmesh/keepmesh/internal/restart"
	"github.com/keepmesh/keepmesh/internal/service/host"
	"github.com/keepmesh/keepmesh/internal/util/xslices"
)

const membershipServiceName = "cluster membership"

// membershipService keeps this node in its cluster.
type membershipService struct {
	p       *process
	manager *cluster.Manager
	// meshFile is the path of mesh.conf; nil before the first configuration.
	meshFile atomic.Pointer[string]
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
			OwnPolicy:      func() string { return p.active.Load().OwnPolicy },
			OwnFile:        func() string { return p.active.Load().OwnFile },
			ObstacleOfJoin: func(ctx context.Context, guest *fencedefault.Guest, replaced string) *fencedefault.Obstacle {
				return p.session.Load().pusher.ObstacleOfJoin(ctx, guest, replaced)
			},
			Reset: p.nodeReset,
		},
	})
}

func (s *membershipService) service() host.Service {
	mgr := s.manager
	return host.Service{
		Name: membershipServiceName, HandOver: s.p.ends(membershipServiceName, mgr.HandOver),
		Resolved: func(r *restart.Resolved) { r.Mesh = mgr.Credentials() },
		Apply:    s.apply, Stop: mgr.Stop, StopInBackground: true, VRRPReady: s.vrrpReady, FromGuardian: s.fromGuardian,
		Routes: s.routes, PeerRoutes: mgr.PeerRoutes,
	}
}

func (s *membershipService) routes(mux *http.ServeMux) {
	s.manager.Routes(mux)
	mux.HandleFunc("GET /v1/cluster/files", func(w http.ResponseWriter, _ *http.Request) { host.Reply(w, s.files()) })
}

func (s *membershipService) files() client.NodeFiles {
	active := s.p.active.Load()
	out := client.NodeFiles{PID: os.Getppid(), OwnFile: active.OwnFile, NodeID: active.NodeID}
	if path := s.meshFile.Load(); path != nil && *path != "" {
		out.MeshFile, _ = filepath.Abs(*path) // the guardian has found the working directory for OwnFile
	}
	if m := active.Mesh; m != nil {
		out.Cluster, out.DataDir, out.KeyFile = m.ClusterName, m.DataDir, m.EncryptKeyFile
	}
	return out
}

func (s *membershipService) apply(o *host.Offer) {
	s.meshFile.Store(new(o.Config.MeshFile))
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
		s.p.sendGuardian(&ipc.Message{VoteHandedOn: &ipc.VoteHandedOn{IsLastHolder: s.isLastHolder(), IsUnserved: s.isUnserved()}})
	}
	if !s.manager.MayHaveVoteToHandOn() {
		reply()
		return
	}
	s.p.sendGuardian(&ipc.Message{StopDelayed: &ipc.StopDelayed{}})
	go func() {
		ctx, cancel := context.WithTimeout(s.p.ctx, ipc.MaxVoteHandover)
		defer cancel()
		s.manager.HandOnVote(ctx)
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

// isUnserved returns ipc.VoteHandedOn.IsUnserved.
func (s *membershipService) isUnserved() bool {
	holds := slices.ContainsFunc(s.p.snapshots.Latest().Instances, func(i ipc.InstanceStatus) bool { return i.IsMaster() })
	return !holds && !slices.ContainsFunc(s.manager.Member().Alive(), host.MayHold)
}
