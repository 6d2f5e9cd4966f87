package lvs

import (
	"cmp"
	"math"
	"slices"
	"time"
)

// Planner is the balancing engine. It is not safe for concurrent use.
type Planner struct {
	Plan                  // in force
	drains map[Drain]bool // with On true: what must survive a reload

	started, stopped bool
	original         Timeouts // the kernel's before ours
	asked            Timeouts // ours, as last sent
	former           map[Key]bool
	role             SyncRole    // of the VRRP instance that is followed; 0: not known
	daemons          SyncDaemons // as last emitted; nil before that

	now   time.Time
	out   []Action
	dirty []place // real servers to be compared with the kernel
	whole bool    // there are virtual servers to be compared as a whole
}

// place locates a checker or a real server by its indexes.
type place struct{ vs, real, check int32 }

type virtual struct {
	cfg                *VirtualServer
	services           []*Service
	reals              []realState
	quorum, hysteresis int64
	live               int64 // weight of the living
	open               int64 // the part of live that takes new connections
	since              int64 // Unix nanoseconds, of up
	up                 bool
	sorryIn            bool
	suspended          bool
	plain              bool // see distinct and findShared
	all                bool // compare every real server with the kernel
	sorrySent          placement
	fallbackSent       placement
	err                string
}

// realState is the state of a real server. There may be many: keep it small.
type realState struct {
	since    int64 // Unix nanoseconds, of alive
	first    int32 // index of its first checker
	failed   int32
	weight   int32 // configured weight and what the checkers add
	counted  int32 // its part of virtual.live
	sent     placement
	alive    bool
	draining bool
}

// placement is the state of a destination in the kernel.
type placement struct {
	weight int32
	in     bool
}

type check struct {
	n       int32
	kind    WeightKind
	up, ran bool
}

// delta is what the checker adds to a configured weight.
func (c *check) delta(weight int32) int64 {
	if c.kind == WeightSet {
		return int64(c.n) - int64(weight)
	}
	return int64(c.n) // 0 where it says nothing of the weight
}

// New returns a Planner without a configuration. Prepare and Commit give it the
// first one, and the event Start begins.
func New() *Planner { return &Planner{drains: make(map[Drain]bool), former: make(map[Key]bool)} }

// Step handles an event and returns the resulting actions, which belong to the caller.
func (p *Planner) Step(now time.Time, ev Event) []Action {
	if p.stopped {
		return nil
	}
	p.now = now
	switch ev := ev.(type) {
	case Start:
		return p.start(ev.Have)
	case Stop:
		return p.stop(ev.Keep)
	case CheckerChanged:
		p.checkerChanged(ev)
	case Suspend:
		for _, v := range p.virtuals {
			if v.cfg.ID == ev.VS {
				v.suspended = ev.On
			}
		}
	case Drain:
		p.drain(ev)
	case VRRPState:
		p.role = SyncBackup
		if ev.Master {
			p.role = SyncMaster
		}
		p.followSync()
	case KernelTable:
		return p.reconcile(ev)
	case KernelErrors:
		p.kernelErrors(ev.Errors)
	}
	return p.finish(nil, 0)
}

func (p *Planner) start(have *Table) []Action {
	if p.started {
		return nil
	}
	p.started = true
	var ops []Op
	known := have != nil
	have = cmp.Or(have, &Table{})
	p.original = have.Timeouts
	if p.cfg.Flush && (!known || len(have.Entries) > 0) {
		ops = append(ops, Op{Kind: OpFlush})
		have = &Table{Timeouts: have.Timeouts}
	}
	for _, v := range p.virtuals {
		for j := range v.reals {
			p.first(v, j)
		}
		p.judge(v, AtStart)
	}
	ops = append(ops, Diff(have, p.desired(), nil)...)
	p.markSent()
	p.followSync()
	return p.finish(ops, 0)
}

// first gives a real server that has just come its first state.
func (p *Planner) first(v *virtual, j int) {
	r := &v.reals[j]
	r.since = p.now.UnixNano()
	if r.failed == 0 {
		r.alive = true
		if p.cfg.InitNotifies {
			p.notify(v, j, AtStart)
		}
	}
	v.weigh(j, p.checks)
}

func (p *Planner) stop(keep bool) []Action {
	p.stopped = true
	if !p.started {
		return nil
	}
	var ops []Op
	if !keep {
		if p.cfg.FlushOnStop == FlushAll {
			ops = append(ops, Op{Kind: OpFlush})
		} else {
			ops = Diff(tableOf(p.virtuals, sentView), &Table{}, ours)
		}
		p.omega()
	}
	if t := p.restored(Timeouts{}); t != (Timeouts{}) {
		ops = append(ops, Op{Kind: OpSetTimeouts, Timeouts: t})
	}
	p.cfg.Sync = nil
	p.followSync()
	return p.finish(ops, 0)
}

// omega emits the down notifications for the daemon's shutdown.
func (p *Planner) omega() {
	for _, v := range p.virtuals {
		for j := range v.reals {
			r := &v.reals[j]
			was := r.alive
			r.alive = false
			if v.cfg.Omega && was && r.sent.in && p.cfg.FlushOnStop == FlushNone {
				p.notify(v, j, Stopping)
			}
		}
		v.up = false
		if v.cfg.Omega {
			p.emit(QuorumChanged{VS: v.cfg.ID, Cause: Stopping})
		}
	}
}

// restored returns the timeouts to send so that the kernel's original values apply wherever want no
// longer sets one.
func (p *Planner) restored(want Timeouts) Timeouts {
	back := func(asked, want, original uint32) uint32 {
		if want == 0 && asked != 0 {
			return original
		}
		return want
	}
	return Timeouts{
		TCP:    back(p.asked.TCP, want.TCP, p.original.TCP),
		TCPFin: back(p.asked.TCPFin, want.TCPFin, p.original.TCPFin),
		UDP:    back(p.asked.UDP, want.UDP, p.original.UDP),
	}
}

func (p *Planner) drain(ev Drain) {
	key := Drain{VS: ev.VS, Real: ev.Real, On: true}
	if ev.On {
		p.drains[key] = true
	} else {
		delete(p.drains, key)
	}
	for i, v := range p.virtuals {
		if ev.VS != "" && ev.VS != v.cfg.ID {
			continue
		}
		for j := range v.reals {
			r := &v.reals[j]
			if v.cfg.Reals[j].ID() != ev.Real || r.draining == ev.On {
				continue
			}
			r.draining = ev.On
			if ev.On {
				v.open -= int64(r.counted)
			} else {
				v.open += int64(r.counted)
			}
			p.touch(i, fallback)
			p.touch(i, j)
		}
		if p.started {
			p.judge(v, ByDrain)
		}
	}
}

func (p *Planner) emit(a Action) { p.out = append(p.out, a) }

// touch asks for a comparison of one real server with the kernel.
func (p *Planner) touch(vs, real int) {
	p.dirty = append(p.dirty, place{vs: int32(vs), real: int32(real)})
}

// touchAll asks for a comparison of all that a virtual server has.
func (p *Planner) touchAll(v *virtual) { v.all, p.whole = true, true }

// weight returns the weight that counts for the quorum, which is that of all live servers including
// draining ones. If only draining servers are left, it is 0.
func (v *virtual) weight() int64 {
	if v.open == 0 {
		return 0
	}
	return v.live
}

// weigh brings the weight of a real server and the sum up to date. It reports
// whether the weight changed.
func (v *virtual) weigh(j int, checks []check) bool {
	r, cfg := &v.reals[j], &v.cfg.Reals[j]
	sum := int64(cfg.Weight)
	for k := range cfg.Checkers {
		sum += checks[int(r.first)+k].delta(cfg.Weight)
	}
	weight := int32(max(0, min(sum, math.MaxInt32)))
	changed := weight != r.weight
	r.weight = weight
	counted := int32(0)
	if r.alive {
		counted = weight
	}
	v.live += int64(counted) - int64(r.counted)
	if !r.draining {
		v.open += int64(counted) - int64(r.counted)
	}
	r.counted = counted
	return changed
}

// followSync emits the set of sync daemons that must run, if it has changed. Both run if no
// instance is named. Otherwise the one for the instance's state runs, once that is known.
func (p *Planner) followSync() {
	if !p.started {
		return
	}
	want := SyncDaemons{}
	for _, role := range []SyncRole{SyncMaster, SyncBackup} {
		if s := p.cfg.Sync; s != nil && (s.Instance == "" || p.role == role) {
			want = append(want, SyncDaemon{Role: role, Sync: *s})
		}
	}
	// The first answer counts also if it is none: a dead predecessor may have left some.
	if first := p.cfg.Sync != nil && p.daemons == nil; first || !slices.Equal(want, p.daemons) {
		p.emit(want)
		p.daemons = want
	}
}
