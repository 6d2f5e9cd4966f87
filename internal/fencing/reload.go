package fencing

import (
	"github.com/keepmesh/keepmesh/internal/fencing/lanprobe"
	"github.com/keepmesh/keepmesh/vrrp"
	"github.com/keepmesh/keepmesh/vrrp/speaker"
)

// Plan is a validated configuration that has not been applied yet.
type Plan struct {
	*speaker.Plan
	mayBeOld bool
	settings []*Settings // parallel to IDs
}

// Prepare validates a configuration without changing anything. settings is parallel to
// cfg.Instances. The caller must not modify either afterwards.
func (s *Speaker) Prepare(cfg vrrp.Config, settings []*Settings) (*Plan, error) {
	plain := make([]*speaker.Settings, len(settings))
	for n := range settings {
		plain[n] = &settings[n].Settings
	}
	p, err := s.Speaker.Prepare(cfg, plain)
	if err != nil {
		return nil, err
	}
	return &Plan{Plan: p, mayBeOld: cfg.MayBeOld, settings: settings}, nil
}

// Commit applies a plan.
func (s *Speaker) Commit(p *Plan) {
	s.plan = p
	s.Speaker.Commit(p.Plan)
	s.plan = nil
}

// configure creates and updates the mesh's state for the instances of s.plan.
func (s *Speaker) configure(list []*speaker.Instance) {
	s.node.MayBeOld = s.plan.mayBeOld
	next := make([]*instance, len(list))
	for n, plain := range list {
		in := s.instances.lookup(plain.ID)
		if in == nil || in.Instance != plain {
			// Its unit and its policy are known once the Router has applied the plan.
			in = &instance{Instance: plain, policy: s.Availability, heapPos: -1, createdAt: s.loop.Now()}
			in.unit = []*instance{in}
			in.probes = lanprobe.NewInstance(probedRouter{in}, &in.outdated)
		}
		in.settings = s.plan.settings[n]
		s.instances.put(in)
		next[n] = in
	}
	s.LAN.configure()
	markTwins(next)
	for _, t := range s.plan.Transfers {
		if t.Stays {
			s.Quorum.passLease(s.instances.lookup(t.From), s.instances.lookup(t.To))
		}
	}
}

// retire drops the instances that s.plan does not have.
func (s *Speaker) retire() {
	for _, in := range s.instances.keepOnly(s.plan.IDs) {
		s.timers.heap.set(in, 0)
	}
	for _, id := range s.plan.IDs {
		s.instances.lookup(id).outdated.NodeChanged(&s.node)
	}
	s.LAN.configure()
}

// applyMembers is called after a change of the configuration or of the members.
func (s *Speaker) applyMembers(now vrrp.Instant) {
	s.serveExtraPorts()
	s.lansStale = true
	s.Guard.updateExemptions()
	s.Vetoes.configure(now)
	s.Availability.configure(now)
}
