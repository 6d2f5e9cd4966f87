package director

import (
	"slices"
	"time"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/daemon/clock"
	"github.com/keepmesh/keepmesh/daemon/translate"
	"github.com/keepmesh/keepmesh/mesh"
	"github.com/keepmesh/keepmesh/mesh/capability"
)

// A node before capability 11 has its own bindto and bind_if in the IDs of its checks, and understands no
// other IDs. While one is alive, the other nodes derive its IDs from its configuration, and use them too.

const (
	// minRereadPause is how often that configuration is read, because the node may reload it. The pause is
	// longer if reading would take more than one part in rereadShare of the time.
	minRereadPause = 5 * time.Second
	rereadShare    = 100
)

// oldCheckIDs caches the IDs of such a node.
type oldCheckIDs struct {
	modelOf func(node string) *config.Config

	node  string
	plan  uint64 // the number of this node's plan when they were read
	until time.Time
	ids   map[string]string
}

// get returns the value of balance.Cluster.OldIDs. The members are sorted, so all nodes follow the same one.
func (o *oldCheckIDs) get(members []mesh.Node, plan uint64) map[string]string {
	at := slices.IndexFunc(members, func(n mesh.Node) bool {
		isLive := n.Status == mesh.Alive || n.Status == mesh.Suspect
		return isLive && n.Role != mesh.Witness && n.Capability < capability.PortableChecks
	})
	if at < 0 {
		*o = oldCheckIDs{modelOf: o.modelOf}
		return nil
	}
	if o.node == members[at].Name && o.plan == plan && time.Now().Before(o.until) {
		return o.ids
	}
	o.node, o.plan = members[at].Name, plan
	o.ids = map[string]string{}
	cost := clock.ProcessorTime(func() {
		if model := o.modelOf(o.node); model != nil {
			o.ids = translate.LocalCheckIDs(model)
		}
	})
	o.until = time.Now().Add(max(minRereadPause, rereadShare*cost))
	return o.ids
}
