package vrrp

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/keepmesh/keepmesh/reasoncode"
)

// Plan is a checked configuration, ready for Commit.
type Plan struct {
	// IDs names each instance of Config.Instances, in its order.
	IDs                  []InstanceID
	Kept, Added, Removed []InstanceID
	// GroupIDs names each group of Config.Groups, in its order.
	GroupIDs []GroupID
	// Transfers may be set by the caller before Commit.
	Transfers []Transfer

	cfg        Config
	generation uint64
}

// Prepare validates a configuration and assigns IDs, without changing the Router. An instance whose
// Key is known keeps its ID, and the Plan does not reuse the IDs of instances that it removes. The
// error joins all problems. The caller must not modify what cfg refers to afterwards.
func (r *Router) Prepare(cfg Config) (*Plan, error) {
	keys := indexKeys(cfg.Instances)
	if err := validate(&cfg, keys); err != nil {
		return nil, err
	}
	p := &Plan{cfg: cfg, generation: r.generation, IDs: make([]InstanceID, len(cfg.Instances))}
	kept := make([]bool, len(cfg.Instances))
	for _, i := range r.instances {
		if i == nil {
			continue
		}
		if n, known := keys[i.cfg.Key]; known {
			p.IDs[n], kept[n] = i.id, true
		} else {
			p.Removed = append(p.Removed, i.id)
		}
	}
	var free InstanceID
	for n := range p.IDs {
		if kept[n] {
			p.Kept = append(p.Kept, p.IDs[n])
			continue
		}
		for r.lookup(free) != nil {
			free++
		}
		p.IDs[n] = free
		free++
		p.Added = append(p.Added, p.IDs[n])
	}
	p.GroupIDs = r.groupIDs(cfg.Groups)
	return p, nil
}

// indexKeys maps each Key to the index of the first instance that has it.
func indexKeys(list []InstanceConfig) map[Key]int {
	keys := make(map[Key]int, len(list))
	for n, l := range slices.Backward(list) {
		keys[l.Key] = n
	}
	return keys
}

func (r *Router) groupIDs(groups []GroupConfig) []GroupID {
	var ids []GroupID
	var free GroupID
	for n := range groups {
		at := slices.IndexFunc(r.groups, func(g *group) bool { return g != nil && g.name == groups[n].Name })
		if at >= 0 {
			ids = append(ids, GroupID(at))
			continue
		}
		for int(free) < len(r.groups) && r.groups[free] != nil {
			free++
		}
		ids = append(ids, free)
		free++
	}
	return ids
}

// Commit applies a Plan. Removed Active instances resign, unless another one replaces them
// (Transfer, InstanceConfig.Heir). Kept instances keep their state and timers, with their new priority and
// intervals from now on. Added ones start as at Start. Commit panics if the Plan was prepared
// before another Commit.
func (r *Router) Commit(now Instant, p *Plan) []Action {
	r.out = r.out[:0]
	if p.generation != r.generation {
		panic("vrrp: Commit of a Plan that was prepared before another Commit")
	}
	r.generation++
	if r.stopped {
		return r.out
	}
	r.startupDelay = p.cfg.StartupDelay
	follows := r.succession(p)
	for _, id := range p.Removed {
		if !follows.silent[id] {
			r.remove(now, id, once)
			continue
		}
		from := len(r.out)
		r.remove(now, id, silent)
		inherited(r.out[from:])
	}
	for n, id := range p.IDs {
		added := r.lookup(id) == nil
		r.put(now, id, p.cfg.Instances[n])
		i := r.instances[id]
		i.place = n
		if right, stays := follows.active[id]; added && stays {
			r.continueAsActive(now, i, right)
		} else if added && follows.waits[id] {
			i.heirAt = now
		}
	}
	r.regroup(now, p)
	r.rebuildWatchers(p)
	for _, g := range r.units {
		for _, m := range g.members {
			r.applyPriority(m, "configuration")
		}
		r.settle(now, g, g.members[0])
	}
	return r.out
}

func (r *Router) remove(now Instant, id InstanceID, zero resigning) {
	i := r.instances[id]
	// Its previous group continues without it.
	r.leave(now, &group{id: NoGroup, members: []*instance{i}, state: i.state}, i, Stopped, zero, because(reasoncode.Removed, "removed from the configuration"))
	r.timers.remove(i)
	r.instances[id] = nil
}

func (r *Router) put(now Instant, id InstanceID, cfg InstanceConfig) {
	for int(id) >= len(r.instances) {
		r.instances = append(r.instances, nil)
	}
	i := r.instances[id]
	if i == nil {
		i = newInstance(id, cfg)
		r.instances[id] = i
		r.timers.add(i)
		return
	}
	r.reconfigure(now, i, cfg)
}

// reconfigure gives a kept instance its new settings. Priorities follow with
// the trackers.
func (r *Router) reconfigure(now Instant, i *instance, cfg InstanceConfig) {
	old, before := i.cfg, i.down()
	i.cfg = cfg
	if cfg.Priority != old.Priority {
		i.ownerConflict = ownerConflict{}
	}
	if source := plain(cfg.Source); source.IsValid() {
		i.source, i.sourceKnown = source, true
	}
	if cfg.Version != old.Version || cfg.AdvertInterval != old.AdvertInterval {
		if i.state == Active && i.due != 0 {
			// With a shorter interval the next advert is due sooner, but does not count as late.
			if less := old.AdvertInterval - cfg.AdvertInterval; less > 0 {
				i.due = max(i.due.Add(-less), min(i.due, now))
				i.sentAt = max(i.sentAt, i.due.Add(-cfg.AdvertInterval))
			}
		}
		// With VRRPv3 a backup keeps the interval that it has learnt from the master.
		heard := max(i.heard[LAN].At, i.heard[Mesh].At)
		followsMaster := i.state == Backup && heard != 0 && heard >= i.since
		if cfg.Version != 3 || old.Version != 3 || !followsMaster {
			i.learnt = cfg.AdvertInterval
		}
	}
	if i.state == Backup {
		i.due = i.due.Add(i.down() - before)
	}
	if cfg.PreemptDelay != old.PreemptDelay || cfg.NoPreempt {
		i.preemptAt = 0
	}
	if i.state == Active {
		if cfg.Announce.Refresh != old.Announce.Refresh {
			i.refreshAt = later(i.due, cfg.Announce.Refresh)
		}
	}
	r.timers.sooner(i)
}

// regroup rebuilds the groups from the plan. A group has the state of its members. If a reload has
// joined members in different states, it has the highest of them until an advert or a timer aligns
// them.
func (r *Router) regroup(now Instant, p *Plan) {
	old := r.groups
	r.groups, r.units = nil, nil
	byName := make(map[string]*instance)
	for _, id := range p.IDs {
		i := r.instances[id]
		i.group, i.tracks = nil, i.cfg.Trackers
		byName[i.cfg.Name] = i
	}
	for n := range p.cfg.Groups {
		gc, id := &p.cfg.Groups[n], p.GroupIDs[n]
		g := &group{id: id, name: gc.Name, since: now}
		for _, name := range gc.Members {
			g.members = append(g.members, byName[name])
			byName[name].group = g
		}
		g.state = g.highest()
		g.bindTrackers(gc)
		was := &group{since: now} // a new group starts from Initialize
		if int(id) < len(old) && old[id] != nil {
			was = old[id]
		}
		if g.state == was.state {
			g.since = was.since
		} else if g.state != Initialize {
			r.emit(&GroupChanged{Group: id, From: was.state, To: g.state, Reason: "configuration", Cause: Cause{Code: reasoncode.Reconfigured}})
		}
		for int(id) >= len(r.groups) {
			r.groups = append(r.groups, nil)
		}
		r.groups[id] = g
	}
	r.order(p)
}

// order lists the units in the order of the instances.
func (r *Router) order(p *Plan) {
	seen := make(map[*group]bool)
	for _, id := range p.IDs {
		i := r.instances[id]
		if i.group == nil {
			i.group = &group{id: NoGroup, name: i.cfg.Name, members: []*instance{i}, state: i.state, since: i.since}
			if i.owner() {
				i.group.bindTrackers(&GroupConfig{})
			}
		}
		if !seen[i.group] {
			seen[i.group] = true
			r.units = append(r.units, i.group)
		}
	}
}

func (g *group) highest() State {
	for _, s := range []State{Active, Backup, Fault} {
		if slices.ContainsFunc(g.members, func(m *instance) bool { return m.state == s }) {
			return s
		}
	}
	return Initialize
}

// validate is the last line of defence behind the configuration's own checks.
func validate(cfg *Config, keys map[Key]int) error {
	var errs []error
	names := make(map[string]bool, len(cfg.Instances))
	for n := range cfg.Instances {
		c := &cfg.Instances[n]
		for _, err := range c.problems() {
			errs = append(errs, fmt.Errorf("instance %q: %w", c.Name, err))
		}
		if names[c.Name] {
			errs = append(errs, fmt.Errorf("instance %q is configured twice: give each its own name", c.Name))
		}
		if other := keys[c.Key]; other != n {
			errs = append(errs, fmt.Errorf("instance %q: VRID %d on %q is already used by %q", c.Name, c.Key.VRID, c.Key.Interface, cfg.Instances[other].Name))
		}
		names[c.Name] = true
	}
	grouped, groups := make(map[string]string), make(map[string]bool)
	for n := range cfg.Groups {
		g := &cfg.Groups[n]
		if g.Name == "" || groups[g.Name] {
			errs = append(errs, fmt.Errorf("sync group %q: give each group its own name", g.Name))
		}
		groups[g.Name] = true
		if len(g.Members) == 0 {
			errs = append(errs, fmt.Errorf("sync group %q has no members", g.Name))
		}
		for _, m := range g.Members {
			if !names[m] {
				errs = append(errs, fmt.Errorf("sync group %q: no instance %q", g.Name, m))
			}
			if in, taken := grouped[m]; taken {
				errs = append(errs, fmt.Errorf("sync group %q: instance %q is already in %q", g.Name, m, in))
			}
			grouped[m] = g.Name
		}
	}
	if cfg.StartupDelay < 0 {
		errs = append(errs, errors.New("the startup delay is negative"))
	}
	return errors.Join(errs...)
}

func (c *InstanceConfig) problems() []error {
	var errs []error
	bad := func(format string, args ...any) { errs = append(errs, fmt.Errorf(format, args...)) }
	const centisecond = 10 * time.Millisecond
	if c.Name == "" {
		bad("the name is missing")
	}
	if c.Key.Family != 4 && c.Key.Family != 6 {
		bad("family %d is neither 4 nor 6", c.Key.Family)
	}
	if c.Key.VRID == 0 {
		bad("the VRID must be 1 to 255")
	}
	if c.Priority == 0 {
		bad("the priority must be 1 to 255")
	}
	if c.TimerExpiredBackup == Owner {
		bad("timer_expired_backup must be 1 to 254")
	}
	switch i := c.AdvertInterval; {
	case c.Version != 2 && c.Version != 3:
		bad("VRRP version %d is neither 2 nor 3", c.Version)
	case c.Version == 2 && (i < time.Second || i > 255*time.Second || i%time.Second != 0):
		bad("VRRPv2 needs an advert interval of 1 to 255 whole seconds, not %s", i)
	case c.Version == 3 && (i < centisecond || i > 4095*centisecond || i%centisecond != 0):
		bad("VRRPv3 needs an advert interval of 0.01 to 40.95 s in hundredths, not %s", i)
	}
	if c.DownTimerAdverts < 1 || c.DownTimerAdverts > 100 {
		bad("down_timer_adverts must be 1 to 100, not %d", c.DownTimerAdverts)
	}
	if c.PreemptDelay < 0 || c.PreemptDelay > 1000*time.Second {
		bad("the preempt delay must be 0 to 1000 s, not %s", c.PreemptDelay)
	}
	if c.Source.IsValid() && c.Source.Unmap().Is4() != (c.Key.Family == 4) {
		bad("the source address %s is not of family %d", c.Source, c.Key.Family)
	}
	if a := &c.Announce; a.Repeat < 0 || a.RefreshRepeat < 0 || a.LowerPrioRepeat < 0 ||
		a.Delay < 0 || a.Refresh < 0 || a.LowerPrioDelay < 0 {
		bad("announcement settings must not be negative")
	}
	return errs
}
