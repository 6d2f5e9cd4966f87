package diagnose

import (
	"slices"

	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/daemon/status"
)

// nodeIndex has the lookups into one node's report that every router needs. Searching the report for each
// router instead would take quadratic time or more during a mass failure.
type nodeIndex struct {
	faults ipc.FaultIndex
	// failures has the virtual servers that do not work on the node, by instance: first Director.Obstacles,
	// and then Director.Unserved.
	failures map[string][]virtualFailure
	// These sets of virtual servers are Director.Obstacles, Director.Unserved and Director.Unchecked.
	obstructed, unserved, unchecked map[string]bool
	// services has those that the node balances for any instance. The instances of a firewall mark are a
	// guess, and an address that an instance lacks has an alarm of its own.
	services map[string]bool
}

// virtualFailure is an entry of Director.Obstacles or of Director.Unserved.
type virtualFailure struct {
	*status.Obstacle
	isUnserved bool
}

// nodeIndexes is shared by all routers, and filled on demand.
type nodeIndexes map[*status.Node]*nodeIndex

// index returns the index of a view's node.
func (r *router) index(v *view) *nodeIndex {
	if r.indexes[v.node] == nil {
		r.indexes[v.node] = newNodeIndex(v.node)
	}
	return r.indexes[v.node]
}

func newNodeIndex(n *status.Node) *nodeIndex {
	x := &nodeIndex{
		faults: ipc.NewFaultIndex(n.Instances, n.Groups), failures: map[string][]virtualFailure{},
		obstructed: map[string]bool{}, unserved: map[string]bool{}, unchecked: map[string]bool{}, services: map[string]bool{},
	}
	for _, services := range n.Balanced {
		for service := range services {
			x.services[service] = true
		}
	}
	if n.Director == nil {
		return x
	}
	for k, o := range n.Director.Obstacles {
		x.obstructed[o.Virtual] = true
		x.add(virtualFailure{Obstacle: &n.Director.Obstacles[k]})
	}
	for k, o := range n.Director.Unserved {
		x.unserved[o.Virtual] = true
		x.add(virtualFailure{Obstacle: &n.Director.Unserved[k], isUnserved: true})
	}
	for _, name := range n.Director.Unchecked {
		x.unchecked[name] = true
	}
	return x
}

func (x *nodeIndex) add(f virtualFailure) {
	for _, instance := range f.Instances {
		x.failures[instance] = append(x.failures[instance], f)
	}
}

// isUnproven reports whether a virtual server fails on the node, or is not checked there.
func (x *nodeIndex) isUnproven(virtual string) bool {
	return x.obstructed[virtual] || x.unserved[virtual] || x.unchecked[virtual]
}

// failedVirtuals returns the virtual servers of the instance that do not work on the node. One may occur twice.
func (r *router) failedVirtuals(v *view) []virtualFailure {
	return slices.Clip(r.index(v).failures[v.inst.Name])
}

func (r *router) isReplica(v *view) bool {
	return v.current() && r.index(v).faults.IsReplica(v.inst)
}
