package host

import (
	"slices"
	"time"

	"github.com/keepmesh/keepmesh/mesh"
)

// GossipProbeInterval is how often gossip probes one other member. No address waits for the result.
const GossipProbeInterval = time.Second

// MaxFanOut limits how many members are queried at the same time to learn whether any of them is
// reachable.
const MaxFanOut = 8

// Others returns the members of a view except this node and those that have left.
func Others(view *mesh.View) []mesh.Node {
	return slices.DeleteFunc(slices.Clone(view.Nodes), func(n mesh.Node) bool { return n.UUID == view.Self || n.Status == mesh.Left })
}
