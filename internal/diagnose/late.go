package diagnose

import (
	"cmp"
	"slices"
	"time"

	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/daemon/status"
)

// DiscountReplacedHolders clears Late on each node that has lost an address by falling silent. Gossip
// needs seconds to suspect a frozen node, whose kernel still accepts connections. Until then the node
// would pass for busy, and count as a working voter.
func (in *Input) DiscountReplacedHolders() {
	if !slices.ContainsFunc(in.Others, func(n status.Node) bool { return n.Late }) {
		return
	}
	for _, r := range matchRouters(in) {
		for _, v := range r.views {
			previous := r.silentPredecessor(v)
			if previous == nil || previous.node.Signs.Port != status.Answers {
				continue
			}
			// A node that is only busy has gossiped that it stepped down.
			if reportedSince := in.Now.Sub(previous.node.AsOf) < v.age(); !reportedSince {
				previous.node.Late = false
			}
		}
	}
}

// silentPredecessor returns the node from which v has taken over, if v is a holder and that node did
// not resign. Otherwise it returns nil.
func (r *router) silentPredecessor(v *view) *view {
	if !v.holds() || len(v.inst.Heard) == 0 {
		return nil
	}
	last := slices.MinFunc(v.inst.Heard, func(a, b ipc.Heard) int { return cmp.Compare(a.AgeMS, b.AgeMS) })
	if last.Priority == 0 || time.Duration(last.AgeMS)*time.Millisecond < v.age() {
		return nil
	}
	return r.sender(last)
}
