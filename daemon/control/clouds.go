package control

import (
	"context"

	"github.com/keepmesh/keepmesh/daemon/clock"
	"github.com/keepmesh/keepmesh/daemon/control/cloud"
	"github.com/keepmesh/keepmesh/daemon/control/host"
	"github.com/keepmesh/keepmesh/daemon/control/operator"
	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/daemon/restart"
	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/internal/xslices"
	"github.com/keepmesh/keepmesh/mesh"
)

// cloudService has cloud providers move addresses.
type cloudService struct {
	*cloud.Service
	p *process
}

func newClouds(p *process, raiser operator.Raiser, maintenance *operator.MaintenanceFlag) *cloudService {
	s := &cloudService{p: p}
	s.Service = cloud.New(hostAdapter{p}, cloud.Settings{
		Log: p.log, Last: p.snapshots.Last, Prolong: p.freshSnapshot, Scripts: p.exec, Overlap: s.overlap,
		Assign: s.assign, Company: s.company, Ping: s.ping,
		Raise: raiser.Raise, Maintained: func() bool { return maintenance.IsOn(clock.Now()) },
	})
	p.overrides.set(host.Cloud, s.Overrides())
	return s
}

func (s *cloudService) service() host.Service {
	return host.Service{
		Name: host.CloudService, HandOver: s.handOver, Busy: host.BusyWith("a cloud provider is moving an address", s.Busy),
		Prepare: s.prepare, Quiesce: s.Close, StateChanged: s.stateChanged,
		Report: func(n *status.Node) { s.addReports(n.Instances) }, NodeRoutes: s.Orders,
	}
}

func (s *cloudService) handOver(left *host.Bequest) error {
	left.State.Clouds = xslices.Map(s.Waiting(), func(w cloud.Waiting) restart.CloudDelay { return restart.CloudDelay(w) })
	return nil
}

func (s *cloudService) stateChanged(state *ipc.State) {
	switch {
	case state.RxLowerPri, state.Repeated && state.Kind == ipc.Instance:
		s.Challenged(state.Name)
	case host.IsTransition(state):
		s.Changed(state)
		if s.Moves(state.Name) {
			s.p.requestSnapshot() // so that the cloud provider learns of it at once
		}
	}
}

func (s *cloudService) prepare(o *host.Offer) (apply func(), err error) {
	var all []cloud.Instance
	for _, c := range o.Config.Clouds {
		i := cloud.Instance{Cloud: c}
		if c.Program != nil {
			var err error
			if i.Command, err = o.Resolve(c.Program); err != nil {
				s.p.log.Error("cannot run the cloud provider's program, so addresses will not be moved", "instance", c.Instance, "err", err)
			}
		}
		all = append(all, i)
	}
	return func() {
		s.Apply(s.p.node(), all)
		s.Inherit(xslices.Map(o.Inherited.State.Clouds, func(d restart.CloudDelay) cloud.Waiting { return cloud.Waiting(d) }))
	}, nil
}

// overlap passes a request to the vrrp process, and returns when that has read it.
func (s *cloudService) overlap(ctx context.Context, o *ipc.Overlap) error {
	if err := s.send(ctx, &ipc.Message{Overlap: o}); err != nil {
		return err
	}
	_, err := s.p.freshSnapshot(ctx)
	return err
}

func (s *cloudService) assign(ctx context.Context, a *ipc.Assignment) error {
	return s.send(ctx, &ipc.Message{Assignment: a})
}

func (s *cloudService) send(ctx context.Context, m *ipc.Message) error {
	sent, err := await(ctx, s.p, func(done chan<- bool) { done <- s.p.sendVRRP(m) })
	if err == nil && !sent {
		return errVRRPBusy
	}
	return err
}

// company describes the other nodes. It relies on mesh.conf, because the mesh may have failed to start.
func (s *cloudService) company() cloud.Company {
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

func (s *cloudService) ping(peer *mesh.Node) bool {
	m := s.p.cluster.Member()
	return m != nil && m.Gossip().Ping(peer) == nil
}

// addReports adds where the providers have the addresses. For such addresses only the provider
// can confirm a takeover; ARP says nothing.
func (s *cloudService) addReports(all []ipc.InstanceStatus) {
	for i := range xslices.Refs(all) {
		i.Cloud = s.Report(i.Name)
		if i.Cloud == nil || !i.IsMaster() {
			continue
		}
		i.Verified = &ipc.Verified{}
		for _, place := range i.Cloud.Places {
			switch {
			case !place.Here && place.At == "":
				i.Verified.Doubt = i.Cloud.Provider + " has " + place.Address + " at nobody"
			case !place.Here:
				i.Verified.Doubt = i.Cloud.Provider + " has " + place.Address + " at " + place.At
			case i.Verified.Doubt == "":
				i.Verified.By, i.Verified.At = i.Cloud.Provider, i.Cloud.Read
			}
		}
		if i.Verified.Doubt == "" && s.IsUnconfirmed(i.Name) {
			i.Verified.Doubt = i.Cloud.Provider + " has not confirmed that it is there"
		}
		if i.Verified.Doubt != "" {
			i.Verified.By = ""
		}
	}
}
