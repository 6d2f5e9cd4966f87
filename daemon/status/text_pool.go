package status

import (
	"fmt"
	"io"
	"strings"

	"github.com/keepmesh/keepmesh/internal/util/phrase"
	"github.com/keepmesh/keepmesh/internal/util/xslices"
)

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
		t.rows = append(t.rows, []string{p.Name, fmt.Sprint(p.Units), phrase.Either(p.MaxAfterLoss == 0, "no successor", fmt.Sprint(p.MaxAfterLoss, " at most")), holders})
	}
	t.write(w)
}

// cell formats a node for the column HOLDERS: "lb3 0 (FAULT)".
func (n PoolNode) cell() string {
	return fmt.Sprint(n.Node, phrase.NoBreak, n.Held) + phrase.Either(n.Trouble == "", "", phrase.NoBreak+"("+n.Trouble+")")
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

// isSummarised reports whether the line of its pool says enough about the instance.
func (i *Instance) isSummarised() bool { return i.Pool != nil && i.Pool.Summarised }

// summarisesGroup reports whether the line of a pool says enough about a sync group.
func (s *Status) summarisesGroup(g *Group) bool {
	members := 0
	for n := range s.Instances {
		members += phrase.Bit(s.Instances[n].isSummarised() && s.Instances[n].Pool.Unit == g.Name)
	}
	return g.Holder != "" && len(g.Differs) == 0 && members == len(g.Instances)
}
