package grace

import (
	"maps"
	"slices"
	"time"
)

// Instance describes a VRRP instance to the Machine.
type Instance struct {
	Name  string
	Group string // its sync group; empty for none
	// Checks are the IDs of the checks whose failure may be deferred, with those of its sync group.
	Checks []string
	// Weighted is set if a tracker changes its priority. Preemption is then the only way to replace
	// an unhealthy holder, so damping leaves preemption alone.
	Weighted bool
}

// Owner is the instance or sync group that a script belongs to.
type Owner struct {
	Name    string
	IsGroup bool
}

// RunID identifies one run of a script.
type RunID uint64

// Outcome is how a script has ended.
type Outcome uint8

// The outcomes of a script.
const (
	// Succeeded is also the outcome of a line on a FIFO, and of the processes that a script has left.
	Succeeded Outcome = iota
	// Failed means that no restart is likely to be under way.
	Failed
	// Background means that the script has left processes behind. Another outcome follows when they
	// have ended, or after BackgroundTime.
	Background
)

// Result is the result of one run of a check.
type Result struct {
	Began time.Time // when the run started
	OK    bool
	// Decisive is set for a failure that takes a passing check down, unless it is deferred.
	Decisive bool
}

// Machine decides which failures are deferred. The zero value has no instances.
type Machine struct {
	instances map[string]Instance
	checksOf  map[Owner][]string
	checks    map[string]*check
	held      map[string]bool // the instances that are MASTER here
	lastRun   RunID
}

// Configure sets the instances. Checks that remain keep their graces and their history.
func (m *Machine) Configure(instances []Instance) {
	previous := *m
	m.instances = map[string]Instance{}
	m.checksOf = map[Owner][]string{}
	m.checks = map[string]*check{}
	m.held = map[string]bool{}
	for _, i := range instances {
		m.instances[i.Name] = i
		m.checksOf[Owner{Name: i.Name}] = i.Checks
		if i.Group != "" {
			m.checksOf[Owner{Name: i.Group, IsGroup: true}] = i.Checks
		}
		for _, id := range i.Checks {
			c := previous.checks[id]
			if c == nil {
				c = &check{}
			}
			c.holders = 0
			m.checks[id] = c
		}
	}
	for name := range previous.held {
		m.SetHeld(name, true)
	}
}

// SetHeld records whether an instance is MASTER on this node.
func (m *Machine) SetHeld(instance string, held bool) {
	i, known := m.instances[instance]
	if !known || m.held[instance] == held {
		return
	}
	change := 1
	m.held[instance] = true
	if !held {
		change = -1
		delete(m.held, instance)
	}
	for _, id := range i.Checks {
		m.checks[id].holders += change
	}
}

// TookOver records that an instance has just become MASTER.
func (m *Machine) TookOver(now time.Time, instance string) {
	m.SetHeld(instance, true)
	for _, id := range m.instances[instance].Checks {
		c := m.checks[id]
		c.earlyUntil = now.Add(earlyTime)
		if c.damped {
			c.runs = append(c.runs, run{started: now, ended: now})
		}
	}
}

// ScriptStarted begins a grace for the checks of the script's owner. matters is false if it has none.
func (m *Machine) ScriptStarted(now time.Time, owner Owner) (_ RunID, matters bool) {
	m.lastRun++
	for _, id := range m.checksOf[owner] {
		c := m.checks[id]
		c.runs = append(c.runs, run{id: m.lastRun, started: now})
	}
	return m.lastRun, len(m.checksOf[owner]) > 0
}

// ScriptEnded records the end of a script, or of the processes that it has left behind.
func (m *Machine) ScriptEnded(now time.Time, id RunID, outcome Outcome) {
	for _, c := range m.checks {
		at := slices.IndexFunc(c.runs, func(r run) bool { return r.id == id })
		if at < 0 {
			continue
		}
		r := &c.runs[at]
		r.ended, r.outcome = now, outcome
		r.probed = false
		c.earlyUntil = now.Add(earlyTime)
	}
}

// Defers records a result of a check, and reports whether it is a decisive failure that must not
// count yet. The caller keeps the check up, and asks again with its next result.
func (m *Machine) Defers(now time.Time, id string, r Result) bool {
	c := m.checks[id]
	if c == nil {
		return false
	}
	if r.OK {
		c.passed(r.Began)
		return false
	}
	c.failed(r.Began)
	switch {
	case !r.Decisive:
		c.deferred = false // the caller has stopped keeping the check up
	case now.Before(c.graceEnd()):
		c.deferFailure(now)
		return true
	default:
		c.goDown(now)
	}
	return false
}

// Deadline returns when Advance must be called, or the zero time.
func (m *Machine) Deadline() (next time.Time) {
	for _, c := range m.checks {
		next = earliest(next, c.calmAt)
		for n := range c.runs {
			next = earliest(next, c.probeAt(&c.runs[n]))
		}
	}
	return next
}

// Advance forgets what has expired, and returns the checks that should run now, out of turn.
func (m *Machine) Advance(now time.Time) (probes []string) {
	isDue := func(at time.Time) bool { return !at.IsZero() && !now.Before(at) }
	for id, c := range m.checks {
		if isDue(c.calmAt) {
			c.history = history{}
		}
		c.runs = slices.DeleteFunc(c.runs, func(r run) bool { return isDue(r.started.Add(MaxGrace)) })
		for n := range c.runs {
			if r := &c.runs[n]; isDue(c.probeAt(r)) {
				r.probed = true
				probes = append(probes, id)
			}
		}
	}
	slices.Sort(probes)
	return slices.Compact(probes)
}

// State is what an operator should know about a check.
type State struct {
	// Deferred is set while the check fails and that does not count yet.
	Deferred bool
	// GraceEnd is from when on the next failed result counts. It is valid with Deferred.
	GraceEnd time.Time
}

// State returns the state of a check.
func (m *Machine) State(id string) State {
	c := m.checks[id]
	if c == nil || !c.deferred {
		return State{}
	}
	return State{Deferred: true, GraceEnd: c.graceEnd()}
}

// Damped returns the IDs of the checks that are damped, sorted.
func (m *Machine) Damped() []string {
	return slices.DeleteFunc(m.checkIDs(), func(id string) bool { return !m.checks[id].damped })
}

func (m *Machine) checkIDs() []string { return slices.Sorted(maps.Keys(m.checks)) }

// Trackers returns the names of the instances that a check can move, sorted.
func (m *Machine) Trackers(id string) (names []string) {
	for name, i := range m.instances {
		if slices.Contains(i.Checks, id) {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}

// Yields returns a check for whose sake an instance lets all other nodes go first, and whether there
// is one. The instance still takes an address that no other node wants.
func (m *Machine) Yields(instance string) (id string, yields bool) {
	if m.held[instance] {
		return "", false
	}
	i := m.instances[instance]
	for _, id := range i.Checks {
		if c := m.checks[id]; c.deferred || (c.damped && !i.Weighted) {
			return id, true
		}
	}
	return "", false
}
