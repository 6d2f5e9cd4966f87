package failover

import (
	"slices"

	"github.com/keepmesh/keepmesh/daemon/status"
)

// FirstFit chooses the target of a move that no operator has requested. It returns the first of the
// nodes that could serve an instance and its sync group, and those instances. to is empty if there is
// none, if the queried node is not their only holder, or if a manual failover keeps them there.
func FirstFit(s *status.Status, instance string, nodes []string) (to string, moved []*status.Instance) {
	moved = ownInstances(s, instance)
	mustStay := func(i *status.Instance) bool {
		isKept := slices.ContainsFunc(s.Holds, func(h status.Hold) bool {
			return h.Instance == i.Name && !slices.Contains(s.NamesakeNodes(i), h.Node)
		})
		return isKept || i.Held != status.ByOne || i.Owner != s.Node
	}
	if len(moved) == 0 || slices.ContainsFunc(moved, mustStay) {
		return "", nil
	}
	for _, node := range nodes {
		isUnfit := func(i *status.Instance) bool {
			return obstacleFor(s, i, node, true) != nil || serviceObstacle(place(s, i, node)) != nil
		}
		if !slices.ContainsFunc(moved, isUnfit) {
			return node, moved
		}
	}
	return "", nil
}

// Blocks reports whether a backup with this verdict must not be the target of a move.
func Blocks(verdict string) bool { return slices.Contains(blockingVerdicts, verdict) }
