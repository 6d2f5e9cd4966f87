package spread

import (
	"errors"
	"slices"
	"time"

	"github.com/keepmesh/keepmesh/internal/util/backoff"
)

const (
	// moveGap is the least time between two moves of one node.
	moveGap = 200 * time.Millisecond
	// gossipTime is added to a unit's failover time to let all nodes learn the result.
	gossipTime = time.Second
	// turnTimeout is how long a node lets emptier nodes go first. They may be unable to.
	turnTimeout = 30 * time.Second
	// A holder that fails to reply is skipped for holderBackoff. If a unit was released and did not
	// arrive, clients have suffered, and no request follows for lostBackoff. Both double with each
	// further failure, up to maxDoublings times.
	holderBackoff = 2 * time.Second
	lostBackoff   = 10 * time.Second
	maxDoublings  = 7
)

// Request asks a holder to hand a unit over. Nodes exchange it as JSON.
type Request struct {
	Unit string `json:"unit"`
	Pool string `json:"pool"`
	From string `json:"from"` // the holder
	To   string `json:"to"`   // the sender
	// Load, Weight and Penalty are the sender's true values.
	Load    int `json:"load"`
	Weight  int `json:"weight"`
	Penalty int `json:"penalty"`
	// HolderLoad is the holder's load according to gossip. If the true load is lower, another node
	// may be the fullest.
	HolderLoad int `json:"holder_load"`
}

// Outcome is the result of sending a Request.
type Outcome uint8

// The outcomes.
const (
	Granted Outcome = iota // the holder has released the unit
	Refused                // Grant has returned an error
	Failed                 // there was no reply, or the handover failed
)

// mover is the part of a Planner that applies rule 4.
type mover struct {
	taking   *Request      // this node's request, until the unit arrives or the move fails
	arriveBy time.Duration // deadline for that unit; 0 until the request is granted
	giving   bool          // between Grant and Given
	restEnd  time.Duration // no move starts before this
	lost     retryState
	holders  map[string]retryState // by name
	pools    map[string]*poolState
}

type poolState struct {
	uneven  timer // a move to this node would improve the pool
	ready   timer // and the Policy allows it
	waiting timer // an emptier node, or the heir, goes first
	idle    timer // this node has nothing to request after Rebalance
}

type retryState struct {
	failures int
	until    time.Duration
}

func (b retryState) failed(now, first time.Duration) retryState {
	delay := backoff.Delay(first, first<<maxDoublings, b.failures)
	return retryState{b.failures + 1, now + delay}
}

// Rebalance lets this node request its share now, whatever the Policy says. That lasts until the
// pools are even. Step must follow.
func (p *Planner) Rebalance() {
	for _, s := range p.units {
		s.forced = s.healthy.running
	}
	for _, state := range p.pools {
		state.idle = timer{}
	}
	p.lost, p.holders = retryState{}, nil
}

// Replied ends the wait for the reply to the last Request. Step must follow.
func (p *Planner) Replied(now time.Duration, outcome Outcome) {
	r := p.taking
	switch outcome {
	case Granted:
		delete(p.holders, r.From)
		p.arriveBy = now + p.view.Self.Units[r.Unit].Failover + gossipTime
		return
	case Failed:
		if p.holders == nil {
			p.holders = map[string]retryState{}
		}
		p.holders[r.From] = p.holders[r.From].failed(now, holderBackoff)
	case Refused:
	}
	p.taking, p.restEnd = nil, now+moveGap
}

// finishMove ends a granted move once the unit has arrived, or is overdue.
func (p *Planner) finishMove(now time.Duration) {
	switch {
	case p.arriveBy == 0:
		return
	case p.view.Self.Units[p.taking.Unit].Holds:
		p.lost = retryState{}
	case p.reached(now, p.arriveBy):
		p.lost = p.lost.failed(now, lostBackoff)
	default:
		return
	}
	p.taking, p.arriveBy = nil, 0
}

// Grant checks another node's request against the last View, which must be fresh. If it returns nil,
// the caller must hand the unit over, pass a newer View to Step, and then call Given.
func (p *Planner) Grant(now time.Duration, r *Request) error {
	u := p.view.Self.Units[r.Unit]
	switch {
	case !u.Holds || u.Pool != r.Pool:
		return errors.New("this node does not hold the unit")
	case u.Overridden:
		return errors.New("the unit has a priority override")
	case p.view.Paused:
		return errors.New("a configuration is on trial")
	case p.giving || p.taking != nil || now < p.restEnd:
		return errors.New("this node is busy with another move")
	case r.Penalty > u.Penalty:
		return errors.New("the requesting node has more failed checks")
	}
	if own := p.cluster.share(u.Pool, self); r.Penalty == u.Penalty && (own.load < r.HolderLoad || !improves(own, share{r.Load, r.Weight})) {
		return errors.New("the loads have changed")
	}
	p.giving, p.restEnd = true, now+moveGap
	return nil
}

// Given ends the move that Grant began, whether it has succeeded or not. Step must follow.
func (p *Planner) Given() { p.giving = false }

// offer is a unit that this node could request.
type offer struct {
	unit   string
	holder int
}

// nextRequest starts a move to this node, if one is due.
func (p *Planner) nextRequest(now time.Duration) *Request {
	due := slices.Concat(p.overdueTakeovers(now), p.dueShares(now))
	if len(due) == 0 || p.view.Paused || p.taking != nil || p.giving || !p.reached(now, max(p.restEnd, p.lost.until)) {
		return nil
	}
	c, o := p.cluster, due[0]
	u := p.view.Self.Units[o.unit]
	p.taking = &Request{
		Unit: u.Name, Pool: u.Pool, From: c.nodes[o.holder].Name, To: p.view.Self.Name,
		Load: c.loads[u.Pool][self], Weight: p.view.Self.Weight, Penalty: u.Penalty, HolderLoad: c.loads[u.Pool][o.holder],
	}
	p.restEnd = now + moveGap
	p.units[u.Name].Level = Holder
	return new(*p.taking)
}

// giver returns the holder of a unit, if this node may send it a request.
func (p *Planner) giver(now time.Duration, u *Unit) (holder int, ok bool) {
	if !u.available() {
		return 0, false
	}
	if holder, ok = p.cluster.holder(u.Pool, u.Name); !ok {
		return 0, false
	}
	n := &p.cluster.nodes[holder]
	there := n.Units[u.Name]
	return holder, there.Level == Holder && !there.Overridden && p.reached(now, p.holders[n.Name].until)
}

// overdueTakeovers returns the units that this node should have preempted, being a healthier heir.
// VRRP does not do that for a difference of one, or if only part of a sync group is affected.
func (p *Planner) overdueTakeovers(now time.Duration) (out []offer) {
	for _, name := range p.names {
		s, u := p.units[name], p.view.Self.Units[name]
		holder, ok := p.giver(now, &u)
		there := p.cluster.nodes[holder].Units[name]
		s.outranks.set(now, ok && there.Heir == p.view.Self.Name && u.Penalty < there.Penalty)
		if p.lasted(now, s.outranks, u.Failover+gossipTime) {
			out = append(out, offer{name, holder})
		}
	}
	return out
}

// dueShares returns, for each pool in which it is this node's turn, a unit of the fullest node.
func (p *Planner) dueShares(now time.Duration) (out []offer) {
	var pools []string
	units := map[string][]string{}
	for _, name := range p.names {
		pool := p.view.Self.Units[name].Pool
		if units[pool] == nil {
			pools = append(pools, pool)
		}
		units[pool] = append(units[pool], name)
	}
	known := p.pools
	p.pools = make(map[string]*poolState, len(pools))
	for _, pool := range pools {
		if p.pools[pool] = known[pool]; known[pool] == nil {
			p.pools[pool] = &poolState{}
		}
		if o, ok := p.dueShare(now, pool, units[pool]); ok {
			out = append(out, o)
		}
	}
	return out
}

func (p *Planner) dueShare(now time.Duration, pool string, units []string) (best offer, due bool) {
	c, state := p.cluster, p.pools[pool]
	own := c.share(pool, self)
	var settle time.Duration
	var uneven, found, forced bool
	heirOf := func(o offer) string { return c.nodes[o.holder].Units[o.unit].Heir }
	// Two nodes that request the same unit have the same priority, and the wrong one may get it. So
	// each prefers a unit of which it is the heir.
	better := func(a, b offer) bool {
		if order := fuller(c.share(pool, a.holder), c.share(pool, b.holder)); order != 0 {
			return order < 0
		}
		if isNew := p.units[a.unit].isNew(now); isNew != p.units[b.unit].isNew(now) {
			return isNew
		}
		me := p.view.Self.Name
		if (heirOf(a) == me) != (heirOf(b) == me) {
			return heirOf(a) == me
		}
		return hash(me, a.unit) > hash(me, b.unit)
	}
	for _, name := range units {
		s, u := p.units[name], p.view.Self.Units[name]
		settle, forced = max(settle, u.Failover+gossipTime), forced || s.forced
		holder, ok := p.giver(now, &u)
		if !ok || !improves(c.share(pool, holder), own) {
			continue
		}
		if fit := c.fittest(pool, name, (*Unit).healthy); !slices.Contains(fit, self) || !slices.Contains(fit, holder) {
			continue
		}
		uneven = true
		if s.Ready && (!found || better(offer{name, holder}, best)) {
			best, found = offer{name, holder}, true
		}
	}
	// The units of a dead node arrive one by one, so a pool looks uneven during a failover.
	state.uneven.set(now, uneven)
	state.ready.set(now, found) // other nodes that have just become ready need time to say so
	if forced {
		p.endRebalance(now, pool, units, settle)
	}
	state.waiting.set(now, found && slices.ContainsFunc(c.fittest(pool, best.unit, (*Unit).healthy), func(n int) bool {
		order := emptier(c.share(pool, n), own)
		return n != self && c.nodes[n].Units[best.unit].Ready && (order < 0 || order == 0 && c.nodes[n].Name == heirOf(best))
	}))
	return best, p.lasted(now, state.uneven, settle) && p.lasted(now, state.ready, gossipTime) &&
		(!state.waiting.running || p.lasted(now, state.waiting, turnTimeout))
}

// endRebalance lets the Policy apply again once this node has had no use for a move for some time.
func (p *Planner) endRebalance(now time.Duration, pool string, units []string, settle time.Duration) {
	state := p.pools[pool]
	state.idle.set(now, !state.ready.running && p.taking == nil)
	if !p.lasted(now, state.idle, settle) {
		return
	}
	for _, name := range units {
		p.units[name].forced = false
		p.updateHealth(now, name)
	}
}
