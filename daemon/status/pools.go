package status

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/keepmesh/keepmesh/daemon/core/spread"
	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/internal/xslices"
)

// Pool is a set of units, each an instance or a sync group, that the nodes share evenly.
type Pool struct {
	Name  string     `json:"name"`
	Units int        `json:"units"`
	Nodes []PoolNode `json:"nodes"` // the reachable nodes that have the pool, by name
	// Moves is the number of moves that would make the pool even. If there are any, Uneven says why
	// they have not happened yet.
	Moves  int    `json:"moves"`
	Uneven string `json:"uneven,omitempty"`
	// MaxAfterLoss is the most units that a node holds right after any one node dies. It is 0 if a
	// unit would be left without a holder.
	MaxAfterLoss int `json:"max_after_loss"`
}

// PoolNode is one node's part of a pool.
type PoolNode struct {
	Node   string `json:"node"`
	Weight int    `json:"weight"`
	Held   int    `json:"held"`  // the units that it holds
	Share  int    `json:"share"` // the units that it holds once the pool is even
	// Trouble is a problem that the node has with every unit, such as "FAULT" or a failed check's name.
	Trouble string `json:"trouble,omitempty"`
}

// PoolUnit is an instance's place in a pool.
type PoolUnit struct {
	Name string `json:"name"`           // of the pool
	Unit string `json:"unit"`           // the name of the sync group, or of the instance
	Heir string `json:"heir,omitempty"` // the node that the holder has named to follow it
	// Summarised means that the instance has no problem that the line of its pool does not show.
	Summarised bool `json:"summarised"`
}

// Held returns the number of units that a node holds.
func (p *Pool) Held(node string) int {
	if at := slices.IndexFunc(p.Nodes, func(n PoolNode) bool { return n.Node == node }); at >= 0 {
		return p.Nodes[at].Held
	}
	return 0
}

// Unheld returns the number of units that no reachable node holds.
func (p *Pool) Unheld() int {
	left := p.Units
	for _, n := range p.Nodes {
		left -= n.Held
	}
	return max(left, 0)
}

// Loads formats the units that each node holds: "lb1 4, lb2 4".
func (p *Pool) Loads() string { return p.list(func(n PoolNode) int { return n.Held }) }

// Shares is like Loads, for the time when the pool is even.
func (p *Pool) Shares() string { return p.list(func(n PoolNode) int { return n.Share }) }

func (p *Pool) list(count func(PoolNode) int) string {
	parts := make([]string, len(p.Nodes))
	for k, n := range p.Nodes {
		parts[k] = fmt.Sprintf("%s %d", n.Node, count(n))
	}
	return strings.Join(parts, ", ")
}

func (r *router) poolUnit() *PoolUnit {
	for _, v := range append([]*view{r.first}, r.views...) {
		if v != nil && v.inst.Pool != nil {
			return &PoolUnit{Name: v.inst.Pool.Name, Unit: v.inst.Pool.Unit, Heir: either(v == r.first, v.inst.Pool.Heir, "")}
		}
	}
	return nil
}

func (s *Status) collectPools(in *Input) {
	units := map[string]map[string]*Instance{} // by pool and unit, one of its instances
	for n := range s.Instances {
		if i := &s.Instances[n]; i.Pool != nil {
			if units[i.Pool.Name] == nil {
				units[i.Pool.Name] = map[string]*Instance{}
				s.Pools = append(s.Pools, Pool{Name: i.Pool.Name, Nodes: []PoolNode{}})
			}
			units[i.Pool.Name][i.Pool.Unit] = i
		}
	}
	if len(s.Pools) == 0 {
		return
	}
	reports := slices.DeleteFunc(append([]Node{in.Self}, in.Others...), func(n Node) bool { return !n.Live })
	slices.SortFunc(reports, func(a, b Node) int { return cmp.Compare(a.Name, b.Name) })
	nodes := make([]spread.Node, len(reports))
	for n := range reports {
		nodes[n] = ipc.PoolNode(reports[n].Name, reports[n].Instances)
	}
	for k := range s.Pools {
		p := &s.Pools[k]
		var shares []int
		shares, p.Moves = spread.Preview(nodes, p.Name)
		for n, node := range nodes {
			held, has := 0, false
			for _, u := range node.Units {
				has, held = has || u.Pool == p.Name, held+bit(u.Pool == p.Name && u.Holds)
			}
			if has {
				p.Nodes = append(p.Nodes, PoolNode{Node: node.Name, Weight: node.Weight, Held: held, Share: shares[n]})
			}
			if held < shares[n] && p.Uneven == "" {
				p.Uneven = reports[n].awaitsShare(p.Name)
			}
		}
		p.Units, p.MaxAfterLoss = len(units[p.Name]), p.maxAfterLoss(units[p.Name])
		s.summarise(p)
	}
}

// awaitsShare says why a node has less than its share of a pool.
func (n *Node) awaitsShare(pool string) string {
	var wait int64
	var manual, ready bool
	for k := range n.Instances {
		if i := &n.Instances[k]; i.Pool != nil && i.Pool.Name == pool && i.IsBackup() {
			ready, manual = ready || i.Pool.Ready, manual || i.Pool.Manual
			if w := i.Pool.WaitMS; w > 0 && (wait == 0 || w < wait) {
				wait = w
			}
		}
	}
	switch {
	case !ready && manual && wait == 0:
		return n.Name + " waits for its share because of nopreempt; run `keepmesh rebalance`"
	case n.Config.Trial:
		return n.Name + " gets its share after the configuration push"
	case !ready && wait > 0:
		return fmt.Sprintf("%s gets its share in %s", n.Name, age(time.Duration(wait)*time.Millisecond))
	}
	return n.Name + " is requesting its share"
}

func (p *Pool) maxAfterLoss(units map[string]*Instance) (most int) {
	inherited := map[[2]string]int{} // by holder and successor
	for _, i := range units {
		if i.Failover == nil || i.Failover.Successor == "" {
			return 0
		}
		inherited[[2]string{i.Owner, i.Failover.Successor}]++
	}
	for pair, count := range inherited {
		most = max(most, p.Held(pair[0]), p.Held(pair[1])+count)
	}
	return most
}

func (s *Status) writePools(w io.Writer) {
	if len(s.Pools) == 0 {
		return
	}
	t := table{head: []string{"POOL", "UNITS", "IF ONE DIES", "HOLDERS"}}
	for n := range s.Pools {
		p := &s.Pools[n]
		holders := strings.Join(xslices.Map(p.Nodes, PoolNode.cell), ", ")
		if p.Uneven != "" {
			holders += "\n" + p.Uneven
		}
		t.rows = append(t.rows, []string{p.Name, fmt.Sprint(p.Units), either(p.MaxAfterLoss == 0, "no successor", fmt.Sprint(p.MaxAfterLoss, " at most")), holders})
	}
	t.write(w)
}

// cell formats a node for the column HOLDERS: "lb3 0 (FAULT)".
func (n PoolNode) cell() string {
	return fmt.Sprint(n.Node, noBreak, n.Held) + either(n.Trouble == "", "", noBreak+"("+n.Trouble+")")
}

func (i *Instance) writePool(w io.Writer, s *Status) {
	for n := range s.Pools {
		p := &s.Pools[n]
		if i.Pool == nil || i.Pool.Name != p.Name {
			continue
		}
		fmt.Fprintf(w, "Pool %s: %s. The base priorities are hashes of the node and %s.\n", p.Name, p.Loads(), i.Pool.Unit)
		if i.Pool.Heir != "" {
			fmt.Fprintf(w, "Heir: %s, named by %s.\n", i.Pool.Heir, i.Owner)
		}
		if p.Uneven != "" {
			fmt.Fprintf(w, "The pool is uneven: %s.\n", p.Uneven)
		}
	}
}
