package rollout

import (
	"cmp"
	"slices"
)

// Forecast predicts how a version affects the holders of the addresses.
type Forecast interface {
	// Detours reports whether these steps move an address more often than the version requires.
	Detours(steps [][]string) bool
	// Affected returns how many of a node's addresses the version removes or gives other priorities.
	Affected(node string) int
	// ChangesNetwork reports whether the version can cut a node off without causing a fault there.
	ChangesNetwork(node string) bool
	// NeedsCanary reports whether an error in the version could cause an outage on every node.
	NeedsCanary() bool
}

// Order is how a version reaches the nodes.
type Order struct {
	Steps [][]string
	// Together means that all nodes switch at once, also in a rollback.
	Together bool
	// HandOver means that the canary hands its addresses over while it is watched.
	HandOver bool
}

// Then adds nodes that switch last, or at once with all others if the order is Together.
func (o Order) Then(nodes []string) Order {
	switch {
	case len(nodes) == 0:
	case o.Together:
		o.Steps = [][]string{slices.Sorted(slices.Values(slices.Concat(o.Steps[0], nodes)))}
	default:
		o.Steps = append(slices.Clone(o.Steps), nodes)
	}
	return o
}

// Choose returns an order that moves no address needlessly. For example, if all priorities rise, a
// backup that went first would preempt the holder. If every order has such a detour, the nodes
// switch together, unless the version needs a canary.
func Choose(nodes []Candidate, f Forecast) Order {
	usual := Steps(nodes)
	if len(nodes) < 2 {
		return Order{Steps: usual}
	}
	// A holder may be the canary, because it resigns if a new check fails. Only a broken network
	// would keep it from doing so.
	needsHandOver := func(steps [][]string) bool {
		return slices.ContainsFunc(nodes, func(c Candidate) bool { return c.Name == steps[0][0] && c.Holds > 0 && f.ChangesNetwork(c.Name) })
	}
	if !f.Detours(usual) {
		return Order{Steps: usual, HandOver: needsHandOver(usual)}
	}
	var affectedLast [][]string
	for _, name := range slices.Concat(usual...) {
		affectedLast = append(affectedLast, []string{name})
	}
	slices.SortStableFunc(affectedLast, func(a, b []string) int { return cmp.Compare(f.Affected(a[0]), f.Affected(b[0])) })
	affectedFirst := slices.Clone(affectedLast)
	slices.Reverse(affectedFirst)
	for _, steps := range [][][]string{affectedLast, affectedFirst} {
		if !f.Detours(steps) && !needsHandOver(steps) {
			return Order{Steps: steps}
		}
	}
	if f.NeedsCanary() {
		return Order{Steps: usual, HandOver: needsHandOver(usual)}
	}
	return Order{Steps: [][]string{slices.Sorted(slices.Values(slices.Concat(usual...)))}, Together: true}
}
