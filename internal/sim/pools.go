package sim

import (
	"maps"
	"slices"
	"time"

	"github.com/keepmesh/keepmesh/internal/spread"
	"github.com/keepmesh/keepmesh/reasoncode"
	"github.com/keepmesh/keepmesh/vrrp"
)

// This file models the part of the control process that spreads pools. It runs the daemon's
// planner; gossip and calls are simplified.

const (
	poolTick      = 100 * time.Millisecond // between two steps of a planner
	gossipDelay   = 400 * time.Millisecond // the longest time until a member learns of a change
	gossipTimeout = 5 * time.Second        // until gossip suspects a silent member
	callTimeout   = 10 * time.Second       // for a request that gets no reply
)

// spreader is a node's planner. It starts afresh with each vrrp process.
type spreader struct {
	planner spread.Planner
	heard   map[*node]rumour
	queued  bool // a step waits for the process to run
}

// rumour is a member's state as gossip has delivered it.
type rumour struct {
	state spread.Node
	sent  time.Duration
}

// StartPools starts the planners that Options.HoldPools has held back. They take over the levels in
// Node.Overrides, which later processes then no longer get.
func (c *Cluster) StartPools() {
	c.opt.HoldPools = false
	for _, n := range c.nodes {
		n.Overrides = maps.Clone(n.Overrides)
		maps.DeleteFunc(n.Overrides, func(_ string, w vrrp.Adjusted) bool { return w.Tracker == vrrp.SpreadTracker })
		n.do((*process).startSpreader)
	}
}

// startSpreader starts the planner, if the configuration has a pool and none is running.
func (p *process) startSpreader() {
	c, pooled := p.cluster, false
	for _, s := range p.VRRP.Instances {
		pooled = pooled || s.Pool.Name != ""
	}
	if !pooled || p.spreader != nil || c.opt.HoldPools {
		return
	}
	s := &spreader{heard: map[*node]rumour{}}
	p.spreader = s
	var tick func()
	tick = func() {
		if p.node.process != p {
			return
		}
		if !s.queued {
			s.queued = true
			p.do(func(p *process) {
				s.queued = false
				p.spread()
			})
		}
		c.after(poolTick, tick)
	}
	c.after(c.upTo(poolTick), tick)
}

// poolState describes the Router's instances as a snapshot does, with the planner's decisions.
func (p *process) poolState() spread.Node {
	out := spread.Node{Name: p.Name}
	for n, id := range p.ids {
		pool := &p.VRRP.Instances[n].Pool
		if pool.Name == "" {
			continue
		}
		v, _ := p.speaker.Instance(id)
		verdict, _, _ := p.speaker.Vetoes.Verdict(id)
		u := spread.Unit{
			Name: pool.Unit, Pool: pool.Name, Instance: v.Name, Source: v.Source, Holds: v.State == vrrp.Active, Standby: v.State == vrrp.Backup && verdict == "",
			Delay: pool.Delay, Manual: pool.Manual, Failover: v.DownInterval,
		}
		if v.State == vrrp.Backup {
			u.Master = v.Heard[vrrp.LAN].Source
			u.MasterPriority = int(v.Heard[vrrp.LAN].Priority)
		}
		for _, x := range v.Contributions {
			switch x.ID {
			case vrrp.SpreadTracker:
				u.Level = spread.LevelAt(int(v.Priority) + x.Amount)
			case vrrp.OperatorTracker:
				u.Overridden = true
			default:
				u.Penalty -= x.Amount
			}
		}
		out.Weight = pool.Weight
		out.Add(u)
	}
	return out
}

// spread steps the planner, applies and gossips its decisions, and sends its request.
func (p *process) spread() {
	c, s := p.cluster, p.spreader
	view := spread.View{Self: p.poolState()}
	for _, n := range c.nodes {
		if r, ok := s.heard[n]; ok && c.now-r.sent < gossipTimeout {
			view.Others = append(view.Others, r.state)
		}
	}
	request, _ := s.planner.Step(time.Duration(p.Now()), view)
	p.applyLevels()
	state := spread.Node{Name: p.Name, Weight: view.Self.Weight}
	for name, u := range view.Self.Units {
		u.Decision, _ = s.planner.Decision(name)
		state.Add(u)
	}
	news := rumour{state, c.now}
	for _, to := range c.nodes {
		if to == p.node || !p.calls(to) {
			continue
		}
		c.after(c.upTo(gossipDelay), func() {
			if !to.calls(p.node) {
				return // only a member that replies to probes counts as alive
			}
			if q := to.process; q != nil && q.spreader != nil && q.spreader.heard[p.node].sent < news.sent {
				q.spreader.heard[p.node] = news
			}
		})
	}
	if request != nil {
		p.request(request)
	}
}

// calls reports whether the mesh carries a message to another node now.
func (n *node) calls(to *node) bool { return n.cluster.routes.mesh[n.id][to.id] == 0 && n.reaches(to) }

func (p *process) applyLevels() {
	for n, id := range p.ids {
		v, _ := p.speaker.Instance(id)
		want, has := 0, 0
		if d, _ := p.spreader.planner.Decision(p.VRRP.Instances[n].Pool.Unit); d.Level != spread.Hashed {
			want = int(d.Level) - int(v.Priority)
		}
		overridden := false
		for _, x := range v.Contributions {
			overridden = overridden || x.ID == vrrp.OperatorTracker
			if x.ID == vrrp.SpreadTracker {
				has = x.Amount
			}
		}
		if want != has && !overridden {
			p.speaker.Inject(&vrrp.Adjusted{Instance: id, Amount: want, Tracker: vrrp.SpreadTracker, Cause: "level"})
		}
	}
}

// request asks the holder for a unit. The call or its reply may be lost.
func (p *process) request(r *spread.Request) {
	c, replied := p.cluster, false
	reply := func(outcome spread.Outcome) {
		if !replied && p.node.process == p {
			replied = true
			p.do(func(p *process) { p.spreader.planner.Replied(time.Duration(p.Now()), outcome) })
		}
	}
	c.after(callTimeout, func() { reply(spread.Failed) })
	holder := c.nodes[slices.IndexFunc(c.nodes, func(n *node) bool { return n.Name == r.From })]
	c.log("%s requests %s from %s", p.Name, r.Unit, r.From)
	if !p.calls(holder) {
		return
	}
	c.after(c.latency(), func() {
		holder.do(func(h *process) {
			if outcome := h.give(r, replied); h.calls(p.node) {
				c.after(c.latency(), func() { reply(outcome) })
			}
		})
	})
}

// give is the holder's part of a move. late means that the caller has given up.
func (p *process) give(r *spread.Request, late bool) spread.Outcome {
	if p.spreader == nil || late {
		return spread.Failed
	}
	p.spread()
	if p.spreader.planner.Grant(time.Duration(p.Now()), r) != nil {
		return spread.Refused
	}
	for n, id := range p.ids {
		if p.VRRP.Instances[n].Pool.Unit == r.Unit {
			p.speaker.Inject(&vrrp.Revoke{Instance: id, Code: reasoncode.Handover, Reason: "rebalancing to " + r.To})
		}
	}
	p.spread()
	p.spreader.planner.Given()
	return spread.Granted
}
