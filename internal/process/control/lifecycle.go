package control

import (
	"context"
	"fmt"
	"net/http"
	"slices"

	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/internal/cluster"
	"github.com/keepmesh/keepmesh/internal/service/host"
	"github.com/keepmesh/keepmesh/internal/util/xslices"
	"github.com/keepmesh/keepmesh/mesh"
)

// checkServices fails if a service does not declare what it hands over in a restart, or
// precedes a service that it must run after.
func checkServices(list []host.Service) error {
	for s := range xslices.Refs(list) {
		if s.HandOver == nil {
			return fmt.Errorf("the service %q has no HandOver", s.Name)
		}
	}
	return host.CheckOrder(list)
}

// each calls the function that pick selects of every service that has one.
func (p *process) each(pick func(*host.Service) func()) {
	for s := range xslices.Refs(p.services) {
		if call := pick(s); call != nil {
			call()
		}
	}
}

func (p *process) startServices() {
	for s := range xslices.Refs(p.services) {
		if s.Run != nil {
			go s.Run()
		}
	}
}

// prepareServices fills o.applies.
func (p *process) prepareServices(o *offer) error {
	for s := range xslices.Refs(p.services) {
		if s.Prepare != nil {
			apply, err := s.Prepare(&o.Offer)
			if err != nil {
				return err
			}
			if apply != nil {
				o.applies = append(o.applies, apply)
			}
		}
		if s.Apply != nil {
			o.applies = append(o.applies, func() { s.Apply(&o.Offer) })
		}
	}
	return nil
}

func (p *process) meshStarted(member *cluster.Member) {
	if p.session.Load().Member == member { // otherwise it has already been replaced
		for s := range xslices.Refs(p.services) {
			if s.MeshStarted != nil {
				s.MeshStarted(member.Context())
			}
		}
	}
	p.requestSnapshot()
}

func (p *process) memberAlive(n *mesh.Node) {
	for s := range xslices.Refs(p.services) {
		if s.MemberAlive != nil {
			s.MemberAlive(n)
		}
	}
}

func (p *process) membersChanged() { p.each(func(s *host.Service) func() { return s.MembersChanged }) }

func (p *process) nodeReset(ctx context.Context) {
	for s := range xslices.Refs(p.services) {
		if s.NodeReset != nil {
			s.NodeReset(ctx)
		}
	}
}

func (p *process) reportServices(n *status.Node) {
	for s := range xslices.Refs(p.services) {
		if s.Report != nil {
			s.Report(n)
		}
	}
}

// stopServices stops all services. The background steps overlap with the time that the last notify
// scripts get, so that the guardian's limit covers both.
func (p *process) stopServices() {
	p.each(func(s *host.Service) func() { return s.Quiesce })
	var waits []func()
	for _, s := range slices.Backward(p.services) {
		switch {
		case s.Stop == nil:
		case s.StopInBackground:
			waits = append(waits, p.inBackground(s.Name, s.Stop))
		default:
			s.Stop()
		}
	}
	for _, wait := range waits {
		wait()
	}
}

// addRoutes adds the routes that pick selects of each service.
func (p *process) addRoutes(mux *http.ServeMux, pick func(*host.Service) []func(*http.ServeMux)) {
	for s := range xslices.Refs(p.services) {
		for _, add := range pick(s) {
			if add != nil {
				add(mux)
			}
		}
	}
}
