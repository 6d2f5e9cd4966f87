package lvs

import (
	"cmp"
	"errors"
	"fmt"
	"net/netip"
	"time"
)

// maxRange is the largest range of addresses in one Target: the last octet of
// IPv4, or the last group of IPv6.
const maxRange = 1 << 16

// defaultScheduler is keepalived's.
const defaultScheduler = "wlc"

// Plan is a configuration that was checked and can be put into force.
type Plan struct {
	cfg      Config
	virtuals []*virtual
	checks   []check
	index    map[string]place // checkers by ID
}

// Prepare checks a configuration. It changes nothing. The error joins everything
// found: IDs that are not unique, addresses that are missing, ranges that run
// backwards. The Plan keeps references into cfg.
func (p *Planner) Prepare(cfg Config) (*Plan, error) {
	plan := &Plan{
		cfg: cfg, virtuals: make([]*virtual, len(cfg.VirtualServers)),
		checks: make([]check, 0, len(p.checks)), index: make(map[string]place, len(p.index)), // most reloads change little
	}
	var errs []error
	ids := make(map[string]bool, len(cfg.VirtualServers))
	for i := range cfg.VirtualServers {
		vs := &cfg.VirtualServers[i]
		if ids[vs.ID] {
			errs = append(errs, fmt.Errorf("virtual server %s is defined twice", vs.ID))
		}
		ids[vs.ID] = true
		v := new(virtual)
		plan.virtuals[i] = v
		if err := v.prepare(vs); err != nil {
			errs = append(errs, fmt.Errorf("virtual server %s: %w", vs.ID, err))
		}
		for j := range vs.Reals {
			v.reals[j].first = int32(len(plan.checks))
			for k := range vs.Reals[j].Checkers {
				id := vs.Reals[j].Checkers[k].ID
				if _, twice := plan.index[id]; twice {
					errs = append(errs, fmt.Errorf("checker %s is defined twice", id))
				}
				plan.index[id] = place{vs: int32(i), real: int32(j), check: int32(len(plan.checks))}
				plan.checks = append(plan.checks, check{})
			}
		}
	}
	findShared(plan.virtuals)
	if err := errors.Join(errs...); err != nil {
		return nil, err
	}
	return plan, nil
}

// prepare fills in the fields that depend only on the configuration.
func (v *virtual) prepare(vs *VirtualServer) error {
	v.cfg = vs
	v.reals = make([]realState, len(vs.Reals))
	v.limitQuorum()
	seen := make(map[netip.AddrPort]bool, len(vs.Reals))
	for i := range vs.Reals {
		r := &vs.Reals[i]
		if !r.Addr.IsValid() {
			return fmt.Errorf("real server %d has no address", i+1)
		}
		if seen[r.ID()] {
			return fmt.Errorf("real server %s is defined twice", r.ID())
		}
		seen[r.ID()] = true
	}
	if vs.Sorry != nil && !vs.Sorry.Addr.IsValid() {
		return errors.New("the sorry server has no address")
	}
	for _, t := range vs.Targets {
		keys, err := t.keys(vs.Protocol)
		if err != nil {
			return err
		}
		for _, k := range keys {
			v.services = append(v.services, vs.service(k))
		}
	}
	if len(v.services) == 0 {
		return errors.New("it has no address and no firewall mark")
	}
	v.plain = v.distinct()
	return nil
}

// limitQuorum reduces the quorum to the weight that there is, and the
// hysteresis to below the quorum, as keepalived does.
func (v *virtual) limitQuorum() {
	var total int64
	for i := range v.cfg.Reals {
		total += int64(v.cfg.Reals[i].Weight)
	}
	v.quorum = int64(max(v.cfg.Quorum, 1))
	v.quorum = max(min(v.quorum, total), 1)
	v.hysteresis = min(int64(max(v.cfg.Hysteresis, 0)), v.quorum-1)
}

// Check says why a target cannot be balanced; nil: it can.
func (t Target) Check() error {
	_, err := t.keys(TCP)
	return err
}

// keys expands a target into the services that it stands for.
func (t Target) keys(p Protocol) ([]Key, error) {
	if t.FWMark != 0 {
		return []Key{MarkKey(t.FWMark, cmp.Or(t.Family, IPv4))}, nil
	}
	if !t.First.IsValid() {
		return nil, errors.New("a service has neither address nor firewall mark")
	}
	last := cmp.Or(t.Last, t.First)
	var keys []Key
	for a := t.First; ; a = a.Next() {
		keys = append(keys, AddrKey(p, a, t.Port))
		if a == last {
			return keys, nil
		}
		if len(keys) >= maxRange || a.Compare(last) > 0 || !a.Next().IsValid() {
			return nil, fmt.Errorf("the range %s-%s runs backwards or is larger than %d", t.First, last, maxRange)
		}
	}
}

// service is the kernel's view of the virtual server at one key.
func (vs *VirtualServer) service(k Key) *Service {
	s := &Service{
		Key: k, Scheduler: cmp.Or(vs.Scheduler, defaultScheduler),
		Flags: vs.Flags & settable &^ Persistent, Netmask: WholeNetmask(k.Family),
	}
	if vs.Persistence > 0 {
		s.Flags |= Persistent
		s.Timeout = uint32(vs.Persistence / time.Second)
		s.Engine = vs.Engine
		// keepalived 2.2.7 forgets the granularity in a group. Where a
		// group has both families it can belong to one of them only.
		if vs.Granularity != 0 && !vs.Grouped && (vs.Granularity > 128) == (k.Family == IPv4) {
			s.Netmask = vs.Granularity
		}
		if vs.OneClient && !vs.Grouped && k.Family == IPv4 {
			s.Netmask = 0
		}
	}
	return s
}

// distinct reports whether every real server and the sorry server have a
// destination of their own in each service, so that one may change without a
// look at the others.
func (v *virtual) distinct() bool {
	ports := make(map[uint16]bool) // all that a service adds to a destination
	for _, s := range v.services {
		if ports[s.Port] {
			continue
		}
		ports[s.Port] = true
		seen := make(map[netip.AddrPort]bool, len(v.cfg.Reals)+1)
		for i := sorryServer; i < len(v.cfg.Reals); i++ {
			if i == sorryServer && v.cfg.Sorry == nil {
				continue
			}
			d := v.dest(i, s)
			if seen[d.key()] {
				return false
			}
			seen[d.key()] = true
		}
	}
	return true
}

// findShared marks the virtual servers whose services belong to others as well:
// two of them may use the same virtual_server_group.
func findShared(virtuals []*virtual) {
	owner := make(map[Key]*virtual)
	for _, v := range virtuals {
		for _, s := range v.services {
			first, taken := owner[s.Key]
			if !taken {
				owner[s.Key] = v
				continue
			}
			first.plain, v.plain = false, false
		}
	}
}

// Services returns the keys of the plan's services in the kernel.
func (p *Plan) Services() (keys []Key) {
	for _, v := range p.virtuals {
		for n := range v.services {
			keys = append(keys, v.services[n].Key)
		}
	}
	return keys
}
