package cloud

import (
	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/internal/cloud/provider"
	"github.com/keepmesh/keepmesh/internal/restart"
	"github.com/keepmesh/keepmesh/internal/service/host"
	"github.com/keepmesh/keepmesh/internal/util/xslices"
	"github.com/keepmesh/keepmesh/mesh"
)

// Subscriptions returns the Service's entry in the list of the control process.
func (s *Service) Subscriptions() host.Service {
	return host.Service{
		Name: host.CloudService, HandOver: s.handOver, Busy: host.BusyWith("a cloud provider is moving an address", s.Busy),
		Prepare: s.prepareOffer, Quiesce: s.Close, StateChanged: s.stateChanged,
		Report: func(n *status.Node) { s.addReports(n.Instances) }, NodeRoutes: s.Orders,
		MemberAlive: func(*mesh.Node) { s.retryUnreached() },
	}
}

// retryUnreached ends the backoff of the providers that did not reply, because the network may be back.
func (s *Service) retryUnreached() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, u := range s.units {
		for _, p := range u.parts {
			if e := provider.As(p.backend.err, false); e != nil && e.Kind != provider.Throttled {
				p.backend.reloaded.Ring()
			}
		}
	}
}

func (s *Service) handOver(left *host.Bequest) error {
	left.State.Clouds = xslices.Map(s.Waiting(), func(w Waiting) restart.CloudDelay { return restart.CloudDelay(w) })
	return nil
}

func (s *Service) stateChanged(state *ipc.State) {
	switch {
	case state.RxLowerPri, state.Repeated && state.Kind == ipc.Instance:
		s.Challenged(state.Name)
	case host.IsTransition(state):
		s.Changed(state)
		if state.From == ipc.Fault {
			s.retryUnreached()
		}
		if s.Moves(state.Name) {
			s.set.RequestSnapshot() // so that the cloud provider learns of it at once
		}
	}
}

func (s *Service) prepareOffer(o *host.Offer) (apply func(), err error) {
	var all []Instance
	for _, c := range o.Config.Clouds {
		i := Instance{Cloud: c}
		if c.Program != nil {
			var err error
			if i.Command, err = o.Resolve(c.Program); err != nil {
				o.Defect("cannot run the cloud provider's program, so addresses will not be moved", "instance", c.Instance, "err", err)
			}
		}
		all = append(all, i)
	}
	return func() {
		s.Apply(s.set.Node(), all)
		s.Inherit(xslices.Map(o.Inherited.State.Clouds, func(d restart.CloudDelay) Waiting { return Waiting(d) }))
	}, nil
}

// addReports adds where the providers have the addresses. For such addresses only the provider
// can confirm a takeover; ARP says nothing.
func (s *Service) addReports(all []ipc.InstanceStatus) {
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
