package lvs_test

import (
	"fmt"
	"net/netip"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/google/go-cmp/cmp"

	"github.com/keepmesh/keepmesh/lvs"
)

// model is one virtual server as keepalived 2.2.7 runs it: a sequence of commands to the kernel,
// with flags kept between them (from its behaviour and its source, check/ipwrapper.c). The Planner
// instead derives the table from its state, and must arrive at the same table.
type model struct {
	cfg      *lvs.VirtualServer
	table    map[string]int32 // weight by destination
	reals    []modelReal
	sorry    modelReal
	up       bool
	notified []string
	checker  map[string]*modelChecker
}

type modelReal struct {
	id         string
	alive, set bool
	inhibit    bool
	failed     int
	weight     int64
}

type modelChecker struct {
	real           int
	up, ran, alpha bool
	extra          int64
}

func newModel(cfg *lvs.VirtualServer) *model {
	m := &model{cfg: cfg, table: map[string]int32{}, checker: map[string]*modelChecker{}}
	for i, r := range cfg.Reals {
		real := modelReal{id: r.ID().String(), inhibit: r.Inhibit, weight: int64(r.Weight)}
		for _, c := range r.Checkers {
			m.checker[c.ID] = &modelChecker{real: i, up: !c.Alpha, alpha: c.Alpha}
			if c.Alpha {
				real.failed++
			}
		}
		m.reals = append(m.reals, real)
	}
	if cfg.Sorry != nil {
		m.sorry = modelReal{id: "sorry", inhibit: cfg.Sorry.Inhibit, weight: 1}
	}
	for i := range m.reals {
		r := &m.reals[i]
		if r.failed == 0 || r.inhibit {
			m.add(r)
			r.alive = r.failed == 0
		}
	}
	m.quorum(true)
	if cfg.Sorry != nil && m.sorry.inhibit && !m.sorry.set {
		m.sorry.failed = 1
		m.add(&m.sorry)
		m.sorry.failed = 0
	}
	return m
}

func kernelWeight(w int64) int32 { return int32(max(0, min(w, 1<<31-1))) }

func (m *model) add(r *modelReal) {
	w := kernelWeight(r.weight)
	if !r.set && r.inhibit && r.failed > 0 {
		w = 0
	}
	r.set = true
	m.table[r.id] = w
}

func (m *model) remove(r *modelReal) {
	if r.inhibit {
		m.table[r.id] = 0
		return
	}
	r.set = false
	delete(m.table, r.id)
}

func (m *model) living() (sum int64) {
	for _, r := range m.reals {
		if r.alive {
			sum += int64(kernelWeight(r.weight))
		}
	}
	return sum
}

func (m *model) all(do func(*modelReal)) {
	for i := range m.reals {
		if m.reals[i].alive {
			do(&m.reals[i])
		}
	}
}

func (m *model) quorum(init bool) {
	sum := m.living()
	hysteresis := int64(m.cfg.Hysteresis)
	hasSorry := m.cfg.Sorry != nil
	switch {
	case !m.up && sum >= int64(m.cfg.Quorum)+hysteresis:
		m.up = true
		if hasSorry && m.sorry.alive {
			m.remove(&m.sorry)
			m.sorry.alive = false
			m.all(m.add)
		}
		m.notified = append(m.notified, "VS UP")
	case m.up && (sum == 0 || sum < int64(m.cfg.Quorum)-hysteresis), init && !m.up && hasSorry && !m.sorry.alive:
		m.up = false
		if hasSorry && !m.sorry.alive {
			m.all(m.remove)
			m.add(&m.sorry)
			m.sorry.alive = true
		}
		m.notified = append(m.notified, "VS DOWN")
	}
}

func (m *model) tell(r *modelReal) {
	m.notified = append(m.notified, fmt.Sprintf("RS %s %v", r.id, r.alive))
}

// direct reports whether the table has the real servers rather than the sorry server.
func (m *model) direct() bool { return m.up || m.cfg.Sorry == nil || !m.sorry.alive }

func (m *model) state(r *modelReal, alive bool) {
	if r.alive == alive {
		return
	}
	if m.direct() {
		if alive {
			m.add(r)
		} else {
			m.remove(r)
		}
	}
	r.alive = alive
	m.tell(r)
	m.quorum(false)
}

func (m *model) check(id string, up bool) {
	c := m.checker[id]
	r := &m.reals[c.real]
	if c.up == up {
		if !c.ran && (c.alpha || !up) {
			m.tell(r)
		}
		c.ran = true
		return
	}
	c.ran = true
	if up && r.failed <= 1 {
		m.state(r, true)
	} else if !up && r.failed == 0 {
		m.state(r, false)
	}
	c.up = up
	if up {
		r.failed--
	} else {
		r.failed++
	}
}

func (m *model) weigh(id string, extra int64) {
	c := m.checker[id]
	r := &m.reals[c.real]
	before := kernelWeight(r.weight)
	r.weight += extra - c.extra
	c.extra = extra
	if kernelWeight(r.weight) == before {
		return
	}
	if r.set && r.alive && m.direct() {
		m.table[r.id] = kernelWeight(r.weight)
	}
	m.quorum(false)
}

// drawServer draws a virtual server with a few real servers and every option that affects the
// decisions.
func drawServer(t *rapid.T) lvs.VirtualServer {
	vs := lvs.VirtualServer{
		ID: "vs", Protocol: lvs.TCP, Scheduler: "rr", Targets: []lvs.Target{{First: addr("10.0.0.1"), Port: 80}},
	}
	total := 0
	for i := range rapid.IntRange(1, 4).Draw(t, "reals") {
		r := lvs.Real{
			Addr: netip.AddrFrom4([4]byte{192, 0, 2, byte(i)}), Port: 80,
			Weight: rapid.Int32Range(1, 3).Draw(t, "weight"), Inhibit: rapid.Bool().Draw(t, "inhibit"),
		}
		total += int(r.Weight)
		for k := range rapid.IntRange(0, 2).Draw(t, "checkers") {
			r.Checkers = append(r.Checkers, lvs.Checker{ID: fmt.Sprintf("%d/%d", i, k), Alpha: rapid.Bool().Draw(t, "alpha")})
		}
		vs.Reals = append(vs.Reals, r)
	}
	vs.Quorum = rapid.IntRange(1, total).Draw(t, "quorum")
	vs.Hysteresis = rapid.IntRange(0, vs.Quorum-1).Draw(t, "hysteresis")
	if rapid.Bool().Draw(t, "sorry") {
		vs.Sorry = &lvs.Sorry{Addr: addr("192.0.2.250"), Port: 80, Inhibit: rapid.Bool().Draw(t, "sorry inhibit")}
	}
	return vs
}

// watched is a Planner whose operations are applied to a model of the kernel.
type watched struct {
	p        *lvs.Planner
	now      time.Time
	k        kernel
	notified []string
}

func (w *watched) step(t *rapid.T, ev lvs.Event) {
	w.now = w.now.Add(time.Second)
	w.take(t, w.p.Step(w.now, ev))
}

func (w *watched) take(t *rapid.T, actions []lvs.Action) {
	for _, a := range actions {
		switch a := a.(type) {
		case lvs.Kernel:
			w.k.apply(t, a.Ops)
		case lvs.RealChanged:
			w.notified = append(w.notified, fmt.Sprintf("RS %s %v", a.Real, a.Up))
		case lvs.QuorumChanged:
			w.notified = append(w.notified, map[bool]string{true: "VS UP", false: "VS DOWN"}[a.Up])
		}
	}
}

func (w *watched) table() map[string]int32 {
	out := map[string]int32{}
	for _, e := range w.k {
		for _, d := range e.Dests {
			name := netip.AddrPortFrom(d.Addr, d.Port).String()
			if d.Addr == addr("192.0.2.250") {
				name = "sorry"
			}
			out[name] = d.Weight
		}
	}
	return out
}

func TestPlannerBuildsTheSameTableAsKeepalived(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		cfg := lvs.Config{VirtualServers: []lvs.VirtualServer{drawServer(t)}}
		w := &watched{p: lvs.New(), k: kernel{}, now: time.Unix(1000, 0)}
		plan, err := w.p.Prepare(cfg)
		if err != nil {
			t.Fatal(err)
		}
		w.p.Commit(w.now, plan)
		m := newModel(&cfg.VirtualServers[0])
		w.step(t, lvs.Start{})
		compare := func(after string) {
			t.Helper()
			if diff := cmp.Diff(m.table, w.table()); diff != "" {
				t.Fatalf("after %s, table (-keepalived +ours):\n%s", after, diff)
			}
			if diff := cmp.Diff(m.notified, w.notified); diff != "" {
				t.Fatalf("after %s, notifications (-keepalived +ours):\n%s", after, diff)
			}
		}
		compare("the start")
		var ids []string
		for _, r := range cfg.VirtualServers[0].Reals {
			for _, c := range r.Checkers {
				ids = append(ids, c.ID)
			}
		}
		if ids == nil {
			return
		}
		for range rapid.IntRange(0, 40).Draw(t, "events") {
			id := rapid.SampledFrom(ids).Draw(t, "checker")
			up := rapid.Bool().Draw(t, "up")
			ev := lvs.CheckerChanged{ID: id, Up: up}
			if up && rapid.Bool().Draw(t, "weighs") {
				extra := rapid.Int64Range(-4, 4).Draw(t, "extra")
				ev.Weight = lvs.Weight{Kind: lvs.WeightAdd, N: extra}
				m.weigh(id, extra)
			}
			m.check(id, up)
			w.step(t, ev)
			compare(fmt.Sprintf("%+v", ev))
		}
	})
}
