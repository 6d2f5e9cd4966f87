package rollout

import (
	"slices"

	"github.com/keepmesh/keepmesh/daemon/ipc"
)

// Some checks are meant to pass on one node only, such as "is this the database primary?". Their
// failure elsewhere does not count against a version. A check is taken for one of those if it has
// primary_only, or if the version adds the instance that tracks it.

// expected reports whether w, which is wrong on n, may be the normal state of a replica.
func (j *Judge) expected(nodes []Seen, n *Seen, w problem) bool {
	// The primary may be among the nodes that have yet to get the version.
	pending := slices.ContainsFunc(nodes, func(x Seen) bool { return !x.Runs })
	mayBeFine := func(name string, fine func(*Instance) bool) bool {
		return pending || slices.ContainsFunc(nodes, func(x Seen) bool {
			at := slices.IndexFunc(x.Instances, func(i Instance) bool { return i.Name == name })
			return at >= 0 && fine(&x.Instances[at])
		})
	}
	if i := w.fault; i != nil {
		return len(i.FaultChecks) > 0 && j.forOneNode(i, i.FaultChecks...) &&
			mayBeFine(i.Name, func(x *Instance) bool { return x.state() != ipc.Fault })
	}
	tracked := false
	for at := range n.Instances {
		i := &n.Instances[at]
		if !i.fails(w.check) {
			continue
		}
		tracked = true
		if !j.forOneNode(i, w.check) || !mayBeFine(i.Name, func(x *Instance) bool { return !x.fails(w.check) }) {
			return false
		}
	}
	return tracked
}

// forOneNode reports whether all these checks of an instance may be meant to pass on one node.
func (j *Judge) forOneNode(i *Instance, checks ...string) bool {
	return j.added(i) || !slices.ContainsFunc(checks, func(c string) bool { return !slices.Contains(i.PrimaryOnly, c) })
}

// added reports whether neither the instance nor any of its addresses existed before the push.
func (j *Judge) added(i *Instance) bool {
	return !slices.Contains(j.Baseline.Instances, i.Name) && !slices.ContainsFunc(i.VIPs, func(vip string) bool {
		_, known := slices.BinarySearch(j.Baseline.Known, plain(vip))
		return known
	})
}
