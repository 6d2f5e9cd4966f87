package control

import (
	"context"
	"net/http"
	"time"

	"github.com/keepmesh/keepmesh/daemon/control/cluster"
	"github.com/keepmesh/keepmesh/daemon/control/host"
	"github.com/keepmesh/keepmesh/daemon/control/lanmon"
	"github.com/keepmesh/keepmesh/daemon/control/mtu"
	"github.com/keepmesh/keepmesh/daemon/control/peerstatus"
	"github.com/keepmesh/keepmesh/daemon/control/push"
	"github.com/keepmesh/keepmesh/daemon/control/stall/history"
	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/mesh"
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

func (p *process) newClusterManager() *cluster.Manager {
	return cluster.NewManager(cluster.Options{
		Process: hostAdapter{p}, Log: p.log, Alarms: p.alarms, EssentialKeys: []string{downKey, drainsKey},
		Hooks: cluster.Hooks{
			Created:        p.sessionCreated,
			PeerHandler:    func() http.Handler { return p.api.PeerHandler() },
			Started:        p.sessionStarted,
			MemberAlive:    p.memberAlive,
			ViewChanged:    p.viewChanged,
			PolicyDeclared: func() bool { return p.session.Load().pusher.Declared() },
			Reset:          p.nodeWasReset,
		},
	})
}

func (p *process) applyCluster(o *offer) {
	p.cluster.SetFenced(o.cfg.Fenced)
	p.cluster.SetCredentials(p.inherited.Resolved.Mesh)
	p.cluster.Configure(o.cfg.Mesh, o.cfg.MeshFile)
}

func (p *process) clusterRoutes(mux *http.ServeMux) {
	p.cluster.Routes(mux, func() string { return p.runDir })
}

func (p *process) sessionCreated(member *cluster.Member) {
	h, cfg := hostAdapter{p}, member.Config()
	p.stalls.Open(cfg.DataDir, history.Owner{Node: member.UUID(), Machine: member.Machine()})
	m := &meshSession{
		Member:  member,
		pusher:  p.newPusher(member),
		scanner: lanmon.NewScanner(h, member.Gossip(), p.lan, member.SinglePath(), p.log),
		mtu:     mtu.New(h, cfg.NodeName, p.log),
	}
	m.peers = &peerstatus.Collector{
		Name: cfg.NodeName, Gossip: member.Gossip(), Transport: member.Transport(), Log: p.log,
		LastSnapshot: p.snapshots.Latest, HostSign: m.scanner.HostSign, SuspectMTU: m.mtu.Suspect,
	}
	context.AfterFunc(member.Context(), m.pusher.Close)
	p.session.Store(m)
}

func (p *process) sessionStarted(member *cluster.Member) {
	if m := p.session.Load(); m.Member == member { // otherwise it has already been replaced
		p.startMeshServices(m)
	}
	p.requestSnapshot()
}

func (p *process) memberAlive(n *mesh.Node) {
	go p.operator.Returned(n.Name)
	m := p.session.Load()
	time.AfterFunc(push.LearnSoon, func() { // by then it is known whether many more are joining
		if !m.IsLarge() {
			m.pusher.Learn(n)
		}
	})
}

func (p *process) viewChanged() {
	p.spreader.MembersChanged()
	if _, holds := p.operator.Now(); len(holds) > 0 {
		p.jobs <- p.requestSnapshotSoon // an address that is held here may have a new rival
	}
}

// nodeWasReset ends the maintenance that the removal of this node has started.
func (p *process) nodeWasReset(ctx context.Context) {
	if maintenance, _ := p.operator.Now(); maintenance != nil && maintenance.Reason == cluster.RemovalReason {
		p.cluster.EndRemovalMaintenance(ctx, p.node())
	}
}

// publishState gossips this node's instances, with the node-wide fields that have a fixed place in
// the digest. New features use Host.Publish instead.
func (p *process) publishState(m *meshSession, snap *ipc.Snapshot) {
	node := mesh.Wire{Cloud: p.clouds.Ends()}
	if now, _ := p.operator.Now(); now != nil {
		node.Maintenance = &mesh.Maintenance{Since: now.Since, Until: now.Until, Reason: now.Reason, Strict: now.Strict}
	}
	node.MACs, node.OtherMACs = m.scanner.GossipedMACs()
	m.PublishState(snap, node, m.scanner.UnreachableMask, p.spreader.Gossip)
}

// MemberReports implements cluster.Process.
func (h hostAdapter) MemberReports(ctx context.Context) []status.Node {
	_, reports := h.p.session.Load().peers.Reports(ctx, false)
	return reports
}
