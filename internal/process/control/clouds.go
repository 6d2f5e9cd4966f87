package control

import (
	"context"

	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/internal/cloud"
	"github.com/keepmesh/keepmesh/internal/operator"
	"github.com/keepmesh/keepmesh/internal/util/clock"
	"github.com/keepmesh/keepmesh/internal/util/xslices"
	"github.com/keepmesh/keepmesh/mesh"
)

// newClouds connects the cloud providers to the process.
func newClouds(p *process, maintenance *operator.MaintenanceFlag) *cloud.Service {
	s := cloudAdapter{p}
	return cloud.New(hostAdapter{p}, cloud.Settings{
		Log: p.log, Node: p.node, Scripts: p.exec,
		Last: p.snapshots.Last, RequestSnapshot: func() { p.requestSnapshot() }, Prolong: p.freshSnapshot,
		Overlap: s.overlap, Assign: s.assign, Company: s.company, Ping: s.ping,
		Maintained: func() bool { return maintenance.IsOn(clock.Now()) },
	})
}

// cloudAdapter has the functions of cloud.Settings that reach the vrrp process or the mesh.
type cloudAdapter struct{ p *process }

// overlap passes a request to the vrrp process, and returns when that has read it.
func (s cloudAdapter) overlap(ctx context.Context, o *ipc.Overlap) error {
	if err := s.send(ctx, &ipc.Message{Overlap: o}); err != nil {
		return err
	}
	_, err := s.p.freshSnapshot(ctx)
	return err
}

func (s cloudAdapter) assign(ctx context.Context, a *ipc.Assignment) error {
	return s.send(ctx, &ipc.Message{Assignment: a})
}

func (s cloudAdapter) send(ctx context.Context, m *ipc.Message) error {
	sent, err := await(ctx, s.p, func(done chan<- bool) { done <- s.p.sendVRRP(m) })
	if err == nil && !sent {
		return errVRRPBusy
	}
	return err
}

// company describes the other nodes. It relies on mesh.conf, because the mesh may have failed to start.
func (s cloudAdapter) company() cloud.Company {
	cfg := s.p.active.Load().Mesh
	if cfg == nil {
		return cloud.Company{}
	}
	c := cloud.Company{Expected: len(cfg.Join) > 0, Port: uint16(cfg.Port)}
	if m := s.p.cluster.Member(); m != nil {
		c.Expected = true
		c.Quorum = m.Raft().Status().Quorum
		c.KeyRefused = m.Gossip().IsRefused()
		for n := range xslices.Refs(m.Gossip().View().Nodes) {
			if n.Status == mesh.Left {
				c.Left = append(c.Left, n.Name)
			}
		}
	}
	return c
}

func (s cloudAdapter) ping(peer *mesh.Node) bool {
	m := s.p.cluster.Member()
	return m != nil && m.Gossip().Ping(peer) == nil
}
