package sim

import (
	"cmp"
	"maps"
	"net/netip"
	"slices"
	"time"
)

// Tenure is a period in which a node answered for an address.
type Tenure struct {
	Address netip.Addr `json:"address"`
	Node    string     `json:"node"`
	// From and To count from the start; an open tenure ends with the run
	From time.Duration `json:"From"`
	To   time.Duration `json:"To"`
}

// Shift is a period in which an address had no holder or several.
type Shift struct {
	Address netip.Addr    `json:"address"`
	Nodes   []string      `json:"nodes"` // empty if no node answered
	From    time.Duration `json:"From"`
	To      time.Duration `json:"To"`
}

type ledger struct {
	cluster *Cluster
	closed  []Tenure
	open    map[netip.Addr][]running
	twice   []Shift // overlaps that the policy forbids, in order of their start
	changes int
}

// running is a tenure that has not ended yet.
type running struct {
	node  *node
	from  time.Duration
	until time.Duration
}

// changed re-evaluates whether a node answers for the given addresses, or for all if none are
// given.
func (l *ledger) changed(n *node, addresses ...netip.Addr) {
	if l.open == nil {
		l.open = map[netip.Addr][]running{}
	}
	if addresses == nil {
		addresses = slices.SortedFunc(maps.Keys(l.open), netip.Addr.Compare)
	}
	for _, a := range addresses {
		l.update(n, a)
	}
}

func (l *ledger) update(n *node, a netip.Addr) {
	now, until := l.cluster.now, n.answersUntil(a)
	list := l.open[a]
	at := slices.IndexFunc(list, func(r running) bool { return r.node == n })
	if at >= 0 && until == 0 || at < 0 && until > 0 {
		l.changes++
	}
	if at >= 0 && (until == 0 || list[at].until < now) {
		r := list[at]
		l.closed = append(l.closed, Tenure{a, n.Name, r.from, min(r.until, now)})
		list, at = slices.Delete(list, at, at+1), -1
	}
	switch {
	case until == 0:
	case at >= 0:
		list[at].until = until
	default:
		for _, r := range list {
			if r.until > now && n.leases(a) && r.node.leases(a) {
				l.twice = append(l.twice, Shift{a, []string{r.node.Name, n.Name}, now, min(r.until, until)})
				l.cluster.log("two holders of %s: %s and %s", a, r.node.Name, n.Name)
			}
		}
		l.cluster.log("%s answers for %s", n.Name, a)
		list = append(list, running{n, now, until})
	}
	l.open[a] = list
	for k := range l.twice { // one of the two has released it, or its deadline has moved
		x := &l.twice[k]
		if x.Address != a || x.To <= now || !slices.Contains(x.Nodes, n.Name) {
			continue
		}
		both := slices.DeleteFunc(slices.Clone(list), func(r running) bool { return !slices.Contains(x.Nodes, r.node.Name) })
		if x.To = now; len(both) == 2 {
			x.To = max(now, min(both[0].until, both[1].until))
		}
	}
}

// leases reports whether the node needs a lease for the address.
func (n *node) leases(a netip.Addr) bool {
	for _, s := range n.VRRP.Instances {
		for _, x := range s.Addresses() {
			if x.Prefix.Addr() == a {
				return s.Leases()
			}
		}
	}
	return false
}

// Tenures returns all tenures so far, sorted by address and time.
func (c *Cluster) Tenures() []Tenure {
	out := slices.Clone(c.held.closed)
	for a, list := range c.held.open {
		for _, r := range list {
			out = append(out, Tenure{a, r.node.Name, r.from, min(r.until, c.now)})
		}
	}
	out = slices.DeleteFunc(out, func(t Tenure) bool { return t.From == t.To })
	slices.SortFunc(out, func(a, b Tenure) int {
		return cmp.Or(a.Address.Compare(b.Address), cmp.Compare(a.From, b.From), cmp.Compare(a.Node, b.Node))
	})
	return out
}

// Changes returns how often any node has started or stopped answering for an address.
func (c *Cluster) Changes() int { return c.held.changes }

// Holders returns the names of the nodes that currently answer for an address.
func (c *Cluster) Holders(a netip.Addr) (names []string) {
	for _, n := range c.nodes {
		if n.answersUntil(a) > c.now {
			names = append(names, n.Name)
		}
	}
	return names
}

// Addresses returns the virtual addresses of all nodes, sorted and without duplicates.
func (c *Cluster) Addresses() (out []netip.Addr) {
	for _, n := range c.nodes {
		for _, s := range n.VRRP.Instances {
			for _, a := range s.Addresses() {
				out = append(out, a.Prefix.Addr())
			}
		}
	}
	slices.SortFunc(out, netip.Addr.Compare)
	return slices.Compact(out)
}

// Shifts returns the periods since the given time in which an address had no holder or several.
func (c *Cluster) Shifts(since time.Duration) (out []Shift) {
	by := map[netip.Addr][]Tenure{}
	for _, t := range c.Tenures() {
		by[t.Address] = append(by[t.Address], t)
	}
	for _, a := range c.Addresses() {
		edges := []time.Duration{since, c.now}
		for _, t := range by[a] {
			edges = append(edges, max(t.From, since), max(t.To, since))
		}
		slices.Sort(edges)
		edges = slices.Compact(edges)
		for n := range len(edges) - 1 {
			s := Shift{Address: a, From: edges[n], To: edges[n+1]}
			for _, t := range by[a] {
				if t.From <= s.From && t.To >= s.To {
					s.Nodes = append(s.Nodes, t.Node)
				}
			}
			if last := len(out) - 1; last >= 0 && out[last].Address == a && out[last].To == s.From && slices.Equal(out[last].Nodes, s.Nodes) {
				out[last].To = s.To
			} else if len(s.Nodes) != 1 {
				out = append(out, s)
			}
		}
	}
	return out
}
