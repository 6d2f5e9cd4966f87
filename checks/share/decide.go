package share

import (
	"cmp"
	"encoding/binary"
	"slices"
)

// settle updates assignments, tallies and reported states for the given checks, or for all if the
// list is nil.
func (b *Board) settle(now Instant, which []int32) []Action {
	if which == nil {
		which = make([]int32, len(b.checks))
		for n := range which {
			which[n] = int32(n)
		}
	}
	var out []Action
	for _, n := range which {
		c := &b.checks[n]
		if on := b.choose(n); on != c.assigned {
			c.assigned = on
			if !on {
				b.local(n, Result{})
			}
			out = append(out, &Assign{ID: c.ID, On: on})
		}
	}
	services := map[int32]bool{}
	for _, n := range which {
		c := &b.checks[n]
		wanted := b.want(n)
		b.count(c, c.wanted, wanted, func(t *tally) *int32 { return &t.wanted })
		c.wanted = wanted
		services[c.Service] = true
		b.vote(now, n)
	}
	out = b.publish(b.tell(out, which, services))
	return b.propose(now, b.beat(now, b.outvote(now, out)))
}

// want returns the state of a check according to the rules. Without any result it is unchanged.
func (b *Board) want(n int32) Result {
	c := &b.checks[n]
	if c.shared() && b.quorum {
		fresh, downs := b.poll(n)
		recorded := !b.down[c.ID]
		switch {
		case downs >= c.need():
			// The log may be late, or have the check under the ID of another release.
			return Result{Ran: true}
		case fresh < c.need() && c.own.Ran:
			return c.own
		case fresh < c.need() && recorded:
			return c.wanted
		case fresh < c.need():
			// Its nodes are about to run it, and the last verdict stands.
			return Result{Ran: true, Up: recorded}
		case !c.told && !recorded:
			// The first result of a check waits for the log.
			return c.wanted
		}
		return Result{Ran: true, Up: recorded}
	}
	if c.own.Ran {
		return c.own
	}
	if c.Sharded && b.forming {
		// There is no log yet that could decide.
		if fresh, downs := b.poll(n); fresh >= c.need() {
			return Result{Ran: true, Up: downs < c.need()}
		}
	}
	return c.wanted
}

// tell emits the changed effective results, in the order of the checks. If a service's last-server
// protection begins or ends, all its checks are reevaluated.
func (b *Board) tell(out []Action, which []int32, services map[int32]bool) []Action {
	for s := range services {
		if b.protected(s) || b.wasProtected(s) {
			which = append(which, b.members[s]...)
		}
	}
	which = slices.Clone(which)
	slices.Sort(which)
	for _, n := range slices.Compact(which) {
		c := &b.checks[n]
		r, why := b.effective(n)
		if !r.Ran || c.told && c.up == r.Up && (c.why == LastServer) == (why == LastServer) {
			continue
		}
		c.told, c.up, c.why = true, r.Up, why
		out = append(out, &Tell{ID: c.ID, Up: r.Up, Why: why})
	}
	return out
}

// protected: the rules leave the service no server, and this node finds one
// healthy.
func (b *Board) protected(s int32) bool {
	t := &b.service[s]
	return t.wanted == 0 && t.own > 0
}

func (b *Board) wasProtected(s int32) bool {
	return slices.ContainsFunc(b.members[s], func(n int32) bool { return b.checks[n].why == LastServer })
}

// effective returns the result that load balancing must use for a check.
func (b *Board) effective(n int32) (Result, Why) {
	c := &b.checks[n]
	if c.shared() && c.own.Ran && c.own.Up && !c.wanted.Up && b.protected(c.Service) && b.real[c.Real].own == 0 {
		return c.own, LastServer
	}
	if c.shared() && (b.quorum || b.forming && !c.own.Ran) {
		if fresh, _ := b.poll(n); fresh >= c.need() || !c.own.Ran {
			return c.wanted, Verdict
		}
	}
	return c.wanted, OwnResult
}

// vote notes whether this node alone finds a check down, and whether the log
// says something else than the nodes.
func (b *Board) vote(now Instant, n int32) {
	c := &b.checks[n]
	fresh, downs := b.poll(n)
	b.noteAlone(now, c, c.chosen && c.own.Ran && !c.own.Up && fresh > 1 && downs == 1)
	if isDown, ok := b.verdict(n); ok && isDown != b.down[c.ID] && b.index[c.ID] == n && b.proposes(n) {
		b.differing[n] = struct{}{}
	} else {
		delete(b.differing, n)
	}
}

// proposes reports whether this node proposes the verdict of a check. The leader does if it has the check,
// and otherwise the first node by name that has it.
func (b *Board) proposes(n int32) bool {
	if b.leader {
		return true
	}
	for i := range b.nodes {
		o := &b.nodes[i]
		hasCheck := o.alive && o.views[n]&known != 0
		if hasCheck && (o.name == b.leaderName || o.name < b.self) {
			return false
		}
	}
	return b.leaderName != ""
}

// noteAlone records whether only this node finds a check down. The first node to notice a failure
// is briefly alone, as is the last to notice a recovery, so this counts only after the others have
// had time to confirm it.
func (b *Board) noteAlone(now Instant, c *check, alone bool) {
	if !alone {
		if c.outvoted {
			b.outvoted--
		}
		c.alone, c.outvoted = 0, false
		return
	}
	if c.alone == 0 {
		c.alone = now + Instant(c.Confirm)
		// What fails together counts together.
		if step := Instant(c.Confirm / 8); step > 0 {
			c.alone += step - c.alone%step
		}
	}
	if !c.outvoted && (b.nextAlone == 0 || c.alone < b.nextAlone) {
		b.nextAlone = c.alone
	}
}

// outvote counts the checks that fail only on this node, and emits the number if it changed.
func (b *Board) outvote(now Instant, out []Action) []Action {
	if b.nextAlone != 0 && now >= b.nextAlone {
		b.nextAlone = 0
		for n := range b.checks {
			switch c := &b.checks[n]; {
			case c.alone == 0 || c.outvoted:
			case c.alone <= now:
				c.outvoted = true
				b.outvoted++
			case b.nextAlone == 0 || c.alone < b.nextAlone:
				b.nextAlone = c.alone
			}
		}
	}
	if b.outvoted == b.saidOut {
		return out
	}
	b.saidOut = b.outvoted
	return append(out, &Outvoted{Checks: b.outvoted})
}

// verdict returns the outcome of the nodes' results. ok is false if too few nodes have one, in
// which case the log stands.
func (b *Board) verdict(n int32) (isDown, ok bool) {
	c := &b.checks[n]
	if !c.shared() {
		return false, b.down[c.ID] // it is no longer shared: the log forgets it
	}
	fresh, downs := b.poll(n)
	return downs >= c.need(), fresh >= c.need()
}

// propose emits the verdicts that the log lacks, if a proposal is allowed now.
func (b *Board) propose(now Instant, out []Action) []Action {
	if !b.quorum || b.underWay || now < b.next || len(b.differing) == 0 {
		return out
	}
	p := &Propose{Changed: len(b.differing)}
	for id := range b.down {
		n, ours := b.index[id]
		_, changes := b.differing[n]
		if ours && !changes || !ours && b.elsewhere(id) {
			p.Down = append(p.Down, id)
		}
	}
	for n := range b.differing {
		if id := b.checks[n].ID; !b.down[id] {
			p.Down = append(p.Down, id)
		}
	}
	slices.Sort(p.Down)
	b.underWay = true
	b.next = now + Instant(ProposeEvery)
	return append(out, p)
}

// elsewhere reports whether another node may have a check that this one lacks. Checks that no node
// has are dropped from the log.
func (b *Board) elsewhere(id ID) bool {
	at := bucketOf(id)
	return slices.ContainsFunc(b.nodes, func(n node) bool {
		return n.alive && len(n.said[at]) > 0 && !b.buckets[at].understands(n.said[at])
	})
}

type rank struct {
	weight uint64
	name   string
	at     int // in Board.nodes; self for this one
}

const self = -1

// choose decides which nodes' results count for a check, and whether this node runs it.
//
// Only gossip's view of who is alive decides the first. A suspected node still counts until gossip
// declares it dead. Other nodes run its checks meanwhile, but their results wait, so a wrong
// suspicion only costs a few probes.
func (b *Board) choose(n int32) bool {
	c := &b.checks[n]
	if !c.Sharded || !b.quorum && !b.forming {
		c.chosen = true
		for i := range b.nodes {
			b.nodes[i].views[n] |= chosen
		}
		return true
	}
	b.ranks = b.ranks[:0]
	if !c.own.Unable {
		b.ranks = append(b.ranks, rank{weight: weight(b.self, c.ID), name: b.self, at: self})
	}
	for i := range b.nodes {
		o := &b.nodes[i]
		o.views[n] &^= chosen
		if o.alive && o.views[n]&unable == 0 && (o.signs.print == b.print || o.views[n]&known != 0) {
			b.ranks = append(b.ranks, rank{weight: weight(o.name, c.ID), name: o.name, at: i})
		}
	}
	slices.SortFunc(b.ranks, func(x, y rank) int {
		if d := cmp.Compare(y.weight, x.weight); d != 0 {
			return d
		}
		return cmp.Compare(y.name, x.name)
	})
	c.chosen = false
	// A node that cannot run a check keeps trying, and is chosen again once it can.
	runs, heard := c.own.Unable, 0 // heard counts the better ones that are not silent
	for place, r := range b.ranks {
		first := place < c.need()
		if r.at == self {
			c.chosen = first
			runs = heard < c.need()
			continue
		}
		if first {
			b.nodes[r.at].views[n] |= chosen
		}
		if !b.nodes[r.at].signs.silent {
			heard++
		}
	}
	return runs
}

// weight is the rendezvous weight of a node for a check.
func weight(node string, id ID) uint64 {
	x := digest(binary.BigEndian.AppendUint64([]byte(node), uint64(id)))
	// FNV alone leaves near inputs near each other in the upper bits.
	x ^= x >> 33
	x *= 0xff51afd7ed558ccd
	x ^= x >> 33
	return x
}

// poll counts the chosen nodes that have a result, and those among them that found the check down.
func (b *Board) poll(n int32) (fresh, downs int) {
	add := func(r Result) {
		if r.Ran {
			fresh++
			if !r.Up {
				downs++
			}
		}
	}
	if b.checks[n].chosen {
		add(b.checks[n].own)
	}
	for i := range b.nodes {
		if o := &b.nodes[i]; o.alive && o.views[n]&chosen != 0 {
			add(o.views[n].result())
		}
	}
	return fresh, downs
}
