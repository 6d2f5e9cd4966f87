package preemption

import (
	"slices"

	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/internal/service/host"
	"github.com/keepmesh/keepmesh/mesh"
)

// unfitCause is the reason for the override, as status shows it.
const unfitCause = "the cluster's configuration has an error on this node"

// Overrides leaves the named instances, which this node cannot run as written, and their sync groups
// to other nodes. That also works under nopreempt, because a last resort gives its addresses back.
// members are the other live nodes.
func Overrides(unfit []string, snap *ipc.Snapshot, members []mesh.Node) host.OverrideFunc {
	left := withGroups(slices.Clone(unfit), snap.Groups)
	var needed []string
	for _, name := range left {
		if i := snap.Named(name); i != nil && failsElsewhere(members, i) {
			needed = append(needed, name)
		}
	}
	needed = withGroups(needed, snap.Groups)
	return func(i *ipc.InstanceStatus) host.Override {
		if !slices.Contains(left, i.Name) || slices.Contains(needed, i.Name) {
			return host.Override{}
		}
		return host.Leave(i, unfitCause)
	}
}

// failsElsewhere reports whether only members with a failing weighted check would take an instance.
// An unchecked service is better than one that is known to be dead.
func failsElsewhere(members []mesh.Node, i *ipc.InstanceStatus) (fails bool) {
	for _, x := range gossipOn(members, i) {
		if !x.IsMaster() && !x.IsBackup() {
			continue
		}
		if !x.CheckFails {
			return false
		}
		fails = true
	}
	return fails
}
