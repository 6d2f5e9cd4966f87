package control

import (
	"context"
	"net/http"

	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/internal/cluster"
	"github.com/keepmesh/keepmesh/internal/cluster/peerstatus"
	"github.com/keepmesh/keepmesh/internal/lan/lanmon"
	"github.com/keepmesh/keepmesh/internal/lan/mtu"
	"github.com/keepmesh/keepmesh/internal/push"
	"github.com/keepmesh/keepmesh/internal/service/host"
	"github.com/keepmesh/keepmesh/internal/stall/stallhistory"
)

// meshSession is a cluster.Member with those services of its session that other code has to call.
type meshSession struct {
	*cluster.Member
	pusher   *push.Pusher
	scanner  *lanmon.Scanner
	mtu      *mtu.Monitor
	peers    *peerstatus.Collector
	gateways gateways
}

// sessionFactory creates the parts of each mesh session.
type sessionFactory struct {
	p      *process
	lans   *lanService
	stalls *stallService
	push   *pushService
}

// create makes a new Member the process's session.
func (s *sessionFactory) create(member *cluster.Member) {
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

// mesh returns the running session, or nil. The next call may return another one.
func (p *process) mesh() *meshSession {
	member := p.cluster.Member()
	if m := p.session.Load(); m != nil && m.Member == member {
		return m
	}
	return nil
}

// gossip returns the gossip of the running session, or nil.
func (p *process) gossip() lanmon.Gossip {
	if m := p.cluster.Member(); m != nil {
		return m.Gossip()
	}
	return nil
}

// inMesh returns a Service.MeshStarted that runs a function in a goroutine. Its work must end with
// the session's context.
func (p *process) inMesh(run func(*meshSession)) func(context.Context) {
	return func(context.Context) { go run(p.session.Load()) }
}

// withMesh returns a handler that passes the running session to handle, or replies with 409.
func (p *process) withMesh(handle func(http.ResponseWriter, *http.Request, *meshSession)) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		if m := p.mesh(); m != nil {
			handle(w, r, m)
			return
		}
		host.Refuse(w, http.StatusConflict, p.cluster.Unavailable())
	}
}

// MemberReports implements cluster.Process.
func (h hostAdapter) MemberReports(ctx context.Context) []status.Node {
	_, reports := h.p.session.Load().peers.Reports(ctx, false)
	return reports
}
