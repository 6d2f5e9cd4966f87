package share

// Peers returns the other nodes that are alive, sorted.
func (b *Board) Peers() (names []string) {
	for n := range b.nodes {
		if b.nodes[n].alive {
			names = append(names, b.nodes[n].name)
		}
	}
	return names
}

// ResultOf returns what a node has found itself, whatever the nodes have agreed on. It returns false if
// the node is not known to have the check.
func (b *Board) ResultOf(node string, id ID) (Result, bool) {
	at, ok := b.index[id]
	if !ok {
		return Result{}, false
	}
	if node == b.self {
		return b.checks[at].own, true
	}
	for n := range b.nodes {
		if o := &b.nodes[n]; o.name == node {
			result := o.views[at].result()
			result.Unable = o.views[at]&unable != 0
			return result, o.views[at]&known != 0
		}
	}
	return Result{}, false
}
