package connreset

import "github.com/keepmesh/keepmesh/internal/service/host"

// Subscriptions returns the Service's entry in the list of the control process.
func (s *Service) Subscriptions() host.Service {
	return host.Service{
		Name: "end_connections", HandOver: host.Rebuilt,
		Apply: func(o *host.Offer) { s.Apply(&o.Config.Connections) }, Quiesce: s.Stop,
		StateChanged: host.OnTransition(s.Changed), Snapshot: s.Observe,
		MemberAlive: s.memberReturned, Report: s.Report, PeerRoutes: s.PeerRoutes,
	}
}
