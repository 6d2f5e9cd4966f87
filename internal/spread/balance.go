package spread

import (
	"cmp"
	"maps"
	"slices"
)

// share is a node's load in one pool, and its weight.
type share struct{ load, weight int }

// compareCosts compares a/weightA with b/weightB. A weight of 0 makes a cost infinite.
func compareCosts(a, weightA, b, weightB int) int {
	if weightA == 0 && weightB == 0 {
		return cmp.Compare(a, b)
	}
	return cmp.Compare(a*weightB, b*weightA)
}

// emptier is negative if a should get the next unit before b.
func emptier(a, b share) int { return compareCosts(2*a.load+1, a.weight, 2*b.load+1, b.weight) }

// fuller is negative if a should give a unit away before b.
func fuller(a, b share) int { return compareCosts(2*b.load-1, b.weight, 2*a.load-1, a.weight) }

// improves reports whether moving one unit makes the pool more even.
func improves(giver, taker share) bool {
	return compareCosts(2*taker.load+1, taker.weight, 2*giver.load-1, giver.weight) < 0
}

// cluster indexes the nodes that one node knows. Nodes are referred to by their index.
type cluster struct {
	nodes []Node
	loads map[string][]int // by pool and node
}

func newCluster(nodes []Node) *cluster {
	c := &cluster{nodes: nodes, loads: map[string][]int{}}
	for n := range nodes {
		for _, u := range nodes[n].Units {
			if c.loads[u.Pool] == nil {
				c.loads[u.Pool] = make([]int, len(nodes))
			}
			if u.Holds {
				c.loads[u.Pool][n]++
			}
		}
	}
	return c
}

func (c *cluster) share(pool string, n int) share {
	return share{c.loads[pool][n], c.nodes[n].Weight}
}

// total returns a node's load in all pools.
func (c *cluster) total(n int) (sum int) {
	for _, loads := range c.loads {
		sum += loads[n]
	}
	return sum
}

// fittest returns the nodes with the lowest penalty among those whose unit passes the test.
func (c *cluster) fittest(pool, unit string, test func(*Unit) bool) (out []int) {
	lowest := 0
	var u Unit
	for n := range c.nodes {
		switch u = c.nodes[n].Units[unit]; {
		case u.Pool != pool || !test(&u):
		case len(out) == 0 || u.Penalty < lowest:
			out, lowest = append(out[:0], n), u.Penalty
		case u.Penalty == lowest:
			out = append(out, n)
		}
	}
	return out
}

// holder returns the node that holds a unit, or false unless there is exactly one.
func (c *cluster) holder(pool, unit string) (at int, ok bool) {
	count := 0
	for n := range c.nodes {
		if u := c.nodes[n].Units[unit]; u.Holds && u.Pool == pool {
			at = n
			count++
		}
	}
	return at, count == 1
}

// placement assigns a unit to one of the nodes that are fit for it.
type placement struct {
	unit string
	at   int // -1 if it is unassigned
	fit  []int
}

// even assigns the unassigned units, and then moves units from the fullest nodes to the emptiest
// until no move improves the pool. It updates loads, which must include the assigned units, and
// returns the number of moves.
func (c *cluster) even(units []placement, loads []int) (moves int) {
	shareOf := func(n int) share { return share{loads[n], c.nodes[n].Weight} }
	emptiest := func(p *placement) int {
		return slices.MinFunc(p.fit, func(a, b int) int {
			if order := emptier(shareOf(a), shareOf(b)); order != 0 {
				return order
			}
			if order := cmp.Compare(c.total(a), c.total(b)); order != 0 {
				return order
			}
			return cmp.Compare(hash(c.nodes[b].Name, p.unit), hash(c.nodes[a].Name, p.unit))
		})
	}
	for n := range units {
		if p := &units[n]; p.at < 0 {
			p.at = emptiest(p)
			loads[p.at]++
		}
	}
	for ; ; moves++ {
		var best *placement
		for n := range units {
			p := &units[n]
			if best != nil && fuller(shareOf(p.at), shareOf(best.at)) >= 0 {
				continue
			}
			if slices.ContainsFunc(p.fit, func(to int) bool { return improves(shareOf(p.at), shareOf(to)) }) {
				best = p
			}
		}
		if best == nil {
			return moves
		}
		to := emptiest(best)
		loads[best.at]--
		loads[to]++
		best.at = to
	}
}

// Preview returns the loads that the nodes reach in a pool once all of them have requested their
// share, in the order of nodes, and the number of moves that this takes.
func Preview(nodes []Node, pool string) (loads []int, moves int) {
	c := newCluster(nodes)
	var units []placement
	for n := range nodes {
		for _, name := range slices.Sorted(maps.Keys(nodes[n].Units)) {
			if at, ok := c.holder(pool, name); !ok || at != n {
				continue
			}
			if fit := c.fittest(pool, name, (*Unit).healthy); slices.Contains(fit, n) {
				units = append(units, placement{name, n, fit})
			}
		}
	}
	loads = make([]int, len(nodes))
	copy(loads, c.loads[pool])
	return loads, c.even(units, loads)
}
