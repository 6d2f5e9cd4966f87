package control

import (
	"fmt"
	"net/http"
	"slices"

	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/internal/xslices"
)

// checkServices fails if a service does not declare what it hands over in a restart.
func checkServices(list []service) error {
	for s := range xslices.Refs(list) {
		if s.handOver == nil {
			return fmt.Errorf("the service %q has no handOver", s.name)
		}
	}
	return nil
}

func (p *process) startServices() {
	for _, s := range p.services {
		if s.run != nil {
			go s.run()
		}
	}
}

func (p *process) prepareServices(o *offer) error {
	for _, s := range p.services {
		if s.prepare == nil {
			continue
		}
		if err := s.prepare(o); err != nil {
			return err
		}
	}
	return nil
}

func (p *process) applyServices(o *offer) {
	for _, s := range p.services {
		if s.apply != nil {
			s.apply(o)
		}
	}
}

func (p *process) startMeshServices(m *meshSession) {
	for _, s := range p.services {
		if s.runInMesh != nil {
			go s.runInMesh(m)
		}
	}
}

func (p *process) reportServices(n *status.Node) {
	for _, s := range p.services {
		if s.report != nil {
			s.report(n)
		}
	}
}

// busyService returns the name of a service that is moving an address, or "".
func (p *process) busyService() string {
	for s := range xslices.Refs(p.services) {
		if s.busy != nil && s.busy() {
			return s.name
		}
	}
	return ""
}

// stopServices stops all services. The background steps overlap with the time that the last notify
// scripts get, so that the guardian's limit covers both.
func (p *process) stopServices() {
	for _, s := range p.services {
		if s.quiesce != nil {
			s.quiesce()
		}
	}
	var waits []func()
	for _, s := range slices.Backward(p.services) {
		switch {
		case s.stop == nil:
		case s.stopInBackground:
			waits = append(waits, p.inBackground(s.name, s.stop))
		default:
			s.stop()
		}
	}
	for _, wait := range waits {
		wait()
	}
}

// addRoutes adds the routes that pick selects of each service.
func (p *process) addRoutes(mux *http.ServeMux, pick func(*service) []func(*http.ServeMux)) {
	for s := range xslices.Refs(p.services) {
		for _, add := range pick(s) {
			if add != nil {
				add(mux)
			}
		}
	}
}
