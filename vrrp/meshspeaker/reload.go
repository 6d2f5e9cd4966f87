package meshspeaker

import (
	"github.com/keepmesh/keepmesh/vrrp"
	"github.com/keepmesh/keepmesh/vrrp/lanprobe"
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
		in := s.lookup(plain.ID)
		if in == nil || in.Instance != plain {
			in = &instance{Instance: plain, heapPos: -1, createdAt: s.loop.Now()}
			in.unit = []*instance{in}
			in.probes = lanprobe.NewInstance(probedRouter{in}, &in.outdated)
		}
		for int(in.ID) >= len(s.instances) {
			s.instances = append(s.instances, nil)
		}
		in.settings = s.plan.settings[n]
		s.instances[in.ID], next[n] = in, in
	}
	s.configureProbes()
	markTwins(next)
	for _, t := range s.plan.Transfers {
		if t.Stays {
			s.passLease(s.lookup(t.From), s.lookup(t.To))
		}
	}
}

// passLease lets an instance continue under the lease of another, until assignGroups regroups the
// addresses.
func (s *Speaker) passLease(from, to *instance) {
	g := from.leaseGroup
	if g == nil {
		return
	}
	g.passedOn = true
	if to.leaseGroup != nil {
		to.leaseGroup.until = vrrp.Earliest(to.leaseGroup.until, g.until)
	} else if !to.Holds {
		to.leaseGroup = g
	}
}

// retire drops the instances that s.plan does not have.
func (s *Speaker) retire() {
	kept := make([]*instance, len(s.instances))
	s.byVRID = map[vridKey][]*instance{}
	for _, id := range s.plan.IDs {
		in := s.instances[id]
		kept[id] = in
		in.outdated.NodeChanged(&s.node)
		if in.Config.Key.FaultOnly == "" {
			key := vridKey{in.family(), in.Config.Key.VRID}
			s.byVRID[key] = append(s.byVRID[key], in)
		}
	}
	for id, in := range s.instances {
		if in != nil && kept[id] == nil {
			s.timers.set(in, 0)
		}
	}
	s.instances = kept
	s.configureProbes()
}
