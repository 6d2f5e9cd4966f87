package control

import (
	"context"
	"net/http"

	"github.com/keepmesh/keepmesh/daemon/control/cluster"
	"github.com/keepmesh/keepmesh/daemon/control/host"
	"github.com/keepmesh/keepmesh/daemon/control/internal/director"
	"github.com/keepmesh/keepmesh/daemon/control/lanmon"
	"github.com/keepmesh/keepmesh/daemon/control/mtu"
	"github.com/keepmesh/keepmesh/daemon/control/peerstatus"
	"github.com/keepmesh/keepmesh/daemon/core/stallhistory"
	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/daemon/restart"
	"github.com/keepmesh/keepmesh/internal/xslices"
)

// membershipService keeps this node in its cluster, and creates the parts of each mesh session.
type membershipService struct {
	p      *process
	lans   *lanService
	stalls *stallService
	push   *pushService
}

func (s *membershipService) newManager() *cluster.Manager {
	p := s.p
	return cluster.NewManager(cluster.Options{
		Process: hostAdapter{p}, Log: p.log, Alarms: p.alarms, EssentialKeys: director.StoreKeys,
		Hooks: cluster.Hooks{
			Created:        s.sessionCreated,
			PeerHandler:    func() http.Handler { return p.api.PeerHandler() },
			Started:        p.meshStarted,
			MemberAlive:    p.memberAlive,
			ViewChanged:    p.membersChanged,
			PolicyDeclared: func() bool { return p.session.Load().pusher.Declared() },
			Reset:          p.nodeReset,
		},
	})
}

func (s *membershipService) service() host.Service {
	const name = "cluster membership"
	mgr := s.p.cluster
	return host.Service{
		Name: name, HandOver: s.p.ends(name, mgr.HandOver), Resolved: func(r *restart.Resolved) { r.Mesh = mgr.Credentials() },
		Apply: s.apply, Stop: mgr.Stop, StopInBackground: true, VRRPReady: s.vrrpReady, FromGuardian: s.fromGuardian,
		Routes: mgr.Routes, PeerRoutes: mgr.PeerRoutes,
	}
}

func (s *membershipService) apply(o *host.Offer) {
	mgr := s.p.cluster
	mgr.SetFenced(o.Config.Fenced || cluster.IsWaivedUntilMajority(o.Config.Mesh))
	mgr.SetFloating(o.Config.Floating)
	mgr.SetCredentials(o.Inherited.State.Resolved.Mesh)
	mgr.Configure(o.Config.Mesh, o.Config.MeshFile)
}

func (s *membershipService) vrrpReady(_ uint64, isNew bool) {
	if isNew {
		s.p.cluster.VRRPRestarted()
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
	member := s.p.cluster.Member()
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
	snap, members := s.p.snapshots.Latest(), s.p.cluster.Member().Alive()
	for i := range xslices.Refs(snap.Instances) {
		if i.IsMaster() && host.HasBackup(members, i) {
			return false
		}
		holds = holds || i.IsMaster()
	}
	return holds
}

func (s *membershipService) sessionCreated(member *cluster.Member) {
	h, cfg := hostAdapter{s.p}, member.Config()
	s.stalls.Open(cfg.DataDir, stallhistory.Owner{Node: member.UUID(), Machine: member.Machine()})
	m := &meshSession{
		Member:  member,
		pusher:  s.push.newPusher(member),
		scanner: lanmon.NewScanner(h, member.Gossip(), s.lans.client, member.SinglePath(), s.p.log),
		mtu:     mtu.New(h, cfg.NodeName, s.p.log),
	}
	m.peers = &peerstatus.Collector{
		Name: cfg.NodeName, Gossip: member.Gossip(), Transport: member.Transport(), Log: s.p.log,
		LastSnapshot: s.p.snapshots.Latest, HostSign: m.scanner.HostSign, SuspectMTU: m.mtu.Suspect,
	}
	context.AfterFunc(member.Context(), m.pusher.Close)
	s.p.session.Store(m)
}
