package status

import "slices"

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
