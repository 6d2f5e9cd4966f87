package spread

import (
	"maps"
	"slices"
	"time"
)

// warmUp is how long a new Planner listens to gossip before it names heirs or requests a unit. It
// may have replaced one whose decisions still stand, and knows only some members at first.
const warmUp = 2 * time.Second

// self is the index of this node in a cluster.
const self = 0

// View is what a node knows.
type View struct {
	// Self is the current state of this node. The Planner reads a unit's Level only when it first
	// sees the unit, and so continues where its predecessor stopped.
	Self Node
	// Others are the members that gossip has alive, in a stable order. Their state may be stale.
	Others []Node
	// Paused forbids moves, as during the trial of a configuration.
	Paused bool
}

// Planner decides for one node. The zero value is ready for use. Times are durations since any
// fixed instant. It is not safe for concurrent use.
type Planner struct {
	view    View
	cluster *cluster
	names   []string // of this node's units, sorted
	units   map[string]*unitState
	company timer         // since when another member has been known
	next    time.Duration // see Deadline
	// pausedAt is when the last pause began.
	pausedAt time.Duration
	// inherited has the healthy timers of the units that Step has not seen yet.
	inherited map[string]timer

	mover
}

// unitState is what a Planner remembers of a unit.
type unitState struct {
	Decision
	healthy timer // restarts when a tracker recovers
	penalty int   // at the last step
	forced  bool  // Rebalance has waived the Policy
	// outranks runs while this node is the heir and has a lower penalty than the holder.
	outranks timer
	// heirless runs while the holder has a failed check, and no healthier heir replaces it.
	heirless timer
	// newUntil is until when a unit that a reload has added counts as new. It is 0 for the others.
	newUntil time.Duration
}

// newFor is how long after its push a unit counts as new. New units have the fewest clients, so a
// pool is evened with them first.
const newFor = 2 * time.Minute

func (s *unitState) isNew(now time.Duration) bool { return now < s.newUntil }

// timer measures for how long a condition has been true without a break.
type timer struct {
	running bool
	since   time.Duration
}

func (t *timer) set(now time.Duration, condition bool) {
	if condition && !t.running {
		t.since = now
	}
	t.running = condition
}

// lasted reports whether t has run for d. If it will later, the Planner's deadline covers that.
func (p *Planner) lasted(now time.Duration, t timer, d time.Duration) bool {
	return t.running && p.reached(now, t.since+d)
}

// reached reports whether an instant has come. If not, the Planner's deadline covers it.
func (p *Planner) reached(now, at time.Duration) bool {
	if at > now && (p.next == 0 || at < p.next) {
		p.next = at
	}
	return at <= now
}

// Deadline returns when Step must be called even if the View stays the same, or 0 for never.
func (p *Planner) Deadline() time.Duration { return p.next }

// Decision returns the current decision for a unit, or false if the unit is unknown.
func (p *Planner) Decision(unit string) (Decision, bool) {
	if s := p.units[unit]; s != nil {
		return s.Decision, true
	}
	return Decision{}, false
}

// Wait returns how much longer this node must stay healthy before it may request a unit.
func (p *Planner) Wait(now time.Duration, unit string) time.Duration {
	s, u := p.units[unit], p.view.Self.Units[unit]
	if s == nil || s.Ready || u.Manual || !s.healthy.running {
		return 0
	}
	return max(s.healthy.since+u.Delay-now, 0)
}

// Step takes a new View, which it keeps, and reports whether a Decision has changed. If it returns a
// Request, the caller must apply the decisions, then send the request, and then call Replied.
func (p *Planner) Step(now time.Duration, v View) (request *Request, changed bool) {
	wasPaused := p.view.Paused
	if v.Paused && !wasPaused {
		p.pausedAt = now
	}
	p.view, p.next = v, 0
	p.cluster = newCluster(append([]Node{v.Self}, v.Others...))
	p.names = slices.Sorted(maps.Keys(v.Self.Units))
	before := make([]Decision, len(p.names))
	known := p.units
	p.units = make(map[string]*unitState, len(p.names))
	for n, name := range p.names {
		s := known[name]
		if u := v.Self.Units[name]; s == nil {
			s = &unitState{Level: u.Level, penalty: u.Penalty, healthy: p.inherited[name]}
			delete(p.inherited, name)
			if len(known) > 0 {
				s.newUntil = now + newFor
			}
		}
		if wasPaused && s.isNew(p.pausedAt) {
			s.newUntil = now + newFor // a trial may last longer
		}
		p.units[name], before[n] = s, s.Decision
	}
	p.company.set(now, slices.ContainsFunc(v.Others, func(n Node) bool { return len(n.Units) > 0 }))
	p.finishMove(now)
	for _, name := range p.names {
		p.updateHealth(now, name)
		p.updateLevel(now, name)
	}
	if p.lasted(now, p.company, warmUp) {
		p.nameHeirs()
		request = p.nextRequest(now)
	}
	for n, name := range p.names {
		changed = changed || p.units[name].Decision != before[n]
	}
	return request, changed
}

func (p *Planner) updateHealth(now time.Duration, name string) {
	s, u := p.units[name], p.view.Self.Units[name]
	if !u.healthy() || u.Penalty < s.penalty {
		if s.healthy.running {
			s.newUntil = 0 // it has failed here, so the Policy applies in full
		}
		s.healthy, s.forced = timer{}, false
	}
	s.penalty = u.Penalty
	s.healthy.set(now, u.healthy())
	s.Ready = s.forced || !u.Manual && (p.lasted(now, s.healthy, u.Delay) || s.isNew(now) && u.healthy() && p.wasReady(now, u.Pool))
}

// wasReady reports whether this node may request one of the older units of a pool. It need not wait
// for a new unit then.
func (p *Planner) wasReady(now time.Duration, pool string) bool {
	return slices.ContainsFunc(p.names, func(name string) bool {
		s := p.units[name]
		return s.Ready && !s.isNew(now) && p.view.Self.Units[name].Pool == pool
	})
}

// updateLevel applies rules 1 and 3.
func (p *Planner) updateLevel(now time.Duration, name string) {
	s, u := p.units[name], p.view.Self.Units[name]
	var heard, decided, named bool
	for n := range p.view.Others {
		o := p.view.Others[n].Units[name]
		heard = heard || !o.Holds && o.Master.IsValid() && o.Master == u.Source
		if o.Holds && o.Heir != "" {
			decided, named = true, named || o.Heir == p.view.Self.Name
		}
	}
	if !u.Holds {
		s.Heir = ""
	}
	s.heirless.set(now, p.lacksHeir(name))
	switch {
	case u.Holds && heard, p.taking != nil && p.taking.Unit == name:
		s.Level = Holder
	case u.Holds:
		// A node that is cut off stays below the real holder, and a returning node does not preempt.
		// With a failed check this node must remain easy to preempt, since it names no heir yet.
		if u.Penalty <= 0 {
			s.Level = max(s.Level, Heir)
		}
	case named, p.lasted(now, s.heirless, 2*(u.Failover+gossipTime)):
		s.Level = Heir
	case decided || s.Level == Holder:
		s.Level = Hashed
	}
}

// lacksHeir reports whether this node should replace an impaired holder without being named. The holder
// names no node that it cannot reach or that misses its adverts, and outranks every hashed priority.
func (p *Planner) lacksHeir(name string) bool {
	u := p.view.Self.Units[name]
	if u.Holds || u.Overridden || u.Penalty > 0 || p.view.Paused {
		return false
	}
	// Without gossip the adverts show a failed check. They are current only if fencing has no objection.
	isImpaired := u.Standby && u.MasterPriority > 0 && u.MasterPriority < int(Heir)
	hasHeir := false
	for n := range p.view.Others {
		o := p.view.Others[n].Units[name]
		isImpaired = isImpaired || (o.Holds && o.Penalty > 0 && !o.Overridden)
		hasHeir = hasHeir || (o.available() && o.Level >= Heir && o.Penalty <= 0)
	}
	// Two nodes that have risen together must not both give way.
	return isImpaired && (!hasHeir || p.units[name].Level == Heir)
}

// nameHeirs applies rule 2. It changes as few heirs as possible.
func (p *Planner) nameHeirs() {
	c, pools := p.cluster, map[string][]placement{}
	for _, name := range p.names {
		s, u := p.units[name], p.view.Self.Units[name]
		if !u.Holds || s.Level != Holder {
			continue
		}
		fit := c.fittest(u.Pool, name, (*Unit).available)
		if len(fit) == 0 {
			s.Heir = ""
			continue
		}
		at := slices.IndexFunc(fit, func(n int) bool { return c.nodes[n].Name == s.Heir })
		if at < 0 { // a previous holder or Planner may have named one
			at = slices.IndexFunc(fit, func(n int) bool { return c.nodes[n].Units[name].Level == Heir })
		}
		if at >= 0 {
			at = fit[at]
		}
		pools[u.Pool] = append(pools[u.Pool], placement{name, at, fit})
	}
	for pool, units := range pools {
		loads := p.expectedLoads(pool)
		for _, u := range units {
			if u.at >= 0 {
				loads[u.at]++
			}
		}
		c.even(units, loads)
		for _, u := range units {
			p.units[u.unit].Heir = c.nodes[u.at].Name
		}
	}
}

// expectedLoads returns the loads in a pool. A unit that this node has lost to fitter ones counts
// for its heir until gossip shows the new holder.
func (p *Planner) expectedLoads(pool string) []int {
	c := p.cluster
	loads := slices.Clone(c.loads[pool])
	for _, name := range p.names {
		if p.view.Self.Units[name].Pool != pool {
			continue
		}
		isHeld := slices.ContainsFunc(c.nodes, func(n Node) bool { return n.Units[name].Holds })
		if isHeld {
			continue
		}
		fit := c.fittest(pool, name, (*Unit).available)
		if slices.Contains(fit, self) {
			continue
		}
		heirs := slices.DeleteFunc(fit, func(n int) bool { return c.nodes[n].Units[name].Level != Heir })
		if len(heirs) == 0 {
			continue
		}
		// Gossip may already show the new holder's own heir. Prefer the heir that sends the adverts.
		master := p.view.Self.Units[name].Master
		advertiser := slices.IndexFunc(heirs, func(n int) bool { return c.nodes[n].Units[name].Source == master })
		loads[heirs[max(advertiser, 0)]]++
	}
	return loads
}
