package spread

import "time"

// HealthyFor returns for how long each healthy unit has been so, for the Planner of another process.
func (p *Planner) HealthyFor(now time.Duration) map[string]time.Duration {
	all := map[string]time.Duration{}
	for name, s := range p.units {
		if s.healthy.running {
			all[name] = now - s.healthy.since
		}
	}
	return all
}

// Inherit makes the Delay of units continue from a result of HealthyFor. Call it before the first
// Step with units.
func (p *Planner) Inherit(now time.Duration, healthyFor map[string]time.Duration) {
	p.inherited = make(map[string]timer, len(healthyFor))
	for name, d := range healthyFor {
		p.inherited[name] = timer{running: true, since: now - d}
	}
}

// Moving reports whether this node is taking or giving a unit.
func (p *Planner) Moving() bool { return p.taking != nil || p.giving }
