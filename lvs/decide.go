package lvs

import "math"

// checkerChanged applies a result. The weight is updated before a recovery and after a failure, so
// that a recovering server never has an outdated weight.
func (p *Planner) checkerChanged(ev CheckerChanged) {
	at, known := p.index[ev.ID]
	if !known {
		return
	}
	v := p.virtuals[at.vs]
	if ev.Up {
		p.setWeight(at, ev.Weight)
	}
	p.setChecker(v, at, ev)
	if !ev.Up {
		p.setWeight(at, ev.Weight)
	}
}

// setChecker follows keepalived: a real server changes state when its first checker fails or its
// last failed one recovers. A checker's first result is reported even without a change if it is a
// failure, or if the checker is an alpha one.
func (p *Planner) setChecker(v *virtual, at place, ev CheckerChanged) {
	c, r := &p.checks[at.check], &v.reals[at.real]
	first, same := !c.ran, c.up == ev.Up
	c.ran = true
	r.setUp(c, ev.Up)
	switch {
	case !p.started:
	case !same:
		p.setAlive(v, int(at.vs), int(at.real), r.failed == 0)
	case first && !ev.Quiet && (!ev.Up || v.cfg.Reals[at.real].Checkers[at.check-r.first].Alpha):
		p.notify(v, int(at.real), FirstResult)
	}
}

func (r *realState) setUp(c *check, up bool) {
	switch {
	case c.up && !up:
		r.failed++
	case !c.up && up:
		r.failed--
	}
	c.up = up
}

// setAlive changes a real server's state, reports it, and reevaluates the quorum.
func (p *Planner) setAlive(v *virtual, vs, j int, alive bool) {
	r := &v.reals[j]
	if r.alive == alive {
		return
	}
	r.alive = alive
	r.since = p.now.UnixNano()
	v.weigh(j, p.checks)
	p.touch(vs, j)
	p.notify(v, j, ByChecker)
	p.judge(v, ByChecker)
}

func (p *Planner) notify(v *virtual, j int, cause Cause) {
	p.emit(RealChanged{VS: v.cfg.ID, Real: v.cfg.Reals[j].ID(), Up: v.reals[j].alive, Cause: cause})
}

// setWeight applies the weight of a check result.
func (p *Planner) setWeight(at place, w Weight) {
	c := &p.checks[at.check]
	if w.Kind == WeightKeep {
		return
	}
	c.kind, c.n = w.Kind, int32(max(-math.MaxInt32, min(w.N, math.MaxInt32)))
	v := p.virtuals[at.vs]
	r := &v.reals[at.real]
	before := r.weight
	if v.weigh(int(at.real), p.checks) && p.started {
		p.emit(WeightChanged{VS: v.cfg.ID, Real: v.cfg.Reals[at.real].ID(), From: before, To: r.weight, Alive: r.alive})
		p.touch(int(at.vs), int(at.real))
		p.judge(v, ByWeight)
	}
}

// judge gains or loses the quorum. At startup and on a reload, a missing quorum is also reported if
// a sorry server takes over.
func (p *Planner) judge(v *virtual, cause Cause) {
	init := cause == AtStart || cause == ByReload
	if v.since == 0 { // under alpha, it starts without a quorum
		v.since = p.now.UnixNano()
	}
	n := QuorumChanged{
		VS: v.cfg.ID, Cause: cause, Quorum: int(v.quorum), Hysteresis: int(v.hysteresis), Threshold: v.quorum + v.hysteresis, Weight: v.weight(),
	}
	if v.up {
		n.Threshold = v.quorum - v.hysteresis
	}
	comes := v.cfg.Sorry != nil && !v.sorryIn
	switch {
	case !v.up && n.Weight >= n.Threshold:
		n.Up, n.Sorry = true, v.sorryIn
	case v.up && (n.Weight == 0 || n.Weight < n.Threshold), init && !v.up && comes:
		n.Sorry = comes
	default:
		return
	}
	if v.up != n.Up {
		v.since = p.now.UnixNano()
	}
	v.up = n.Up
	if n.Sorry {
		v.sorryIn = !n.Up
		p.touchAll(v)
	}
	p.emit(n)
}
