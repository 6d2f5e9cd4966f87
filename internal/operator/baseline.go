package operator

import (
	"maps"
	"slices"

	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/internal/util/xslices"
)

// baseline records this node's checks at the start of its last maintenance, so that the other nodes can
// tell whether the work has broken a service. Both lists have tracker IDs, and are sorted.
type baseline struct {
	Passed []string `json:"passed,omitempty"`
	// ReplicaOnly has the checks among Passed that failed on the primary, as that of a database's
	// read-only address does. They may fail here after a promotion.
	ReplicaOnly []string `json:"replica_only,omitempty"`
}

// newBaseline returns the baseline of a node with the given instances.
func newBaseline(instances []ipc.InstanceStatus, cluster *status.Status) (b baseline) {
	primaries := map[string]bool{}
	for _, c := range cluster.Checks {
		primaries[c.Node] = primaries[c.Node] || (c.MayFail && c.State == status.HealthUp)
	}
	failsOnPrimary := map[string]bool{}
	for i := range xslices.Refs(cluster.Instances) {
		for p := range xslices.Refs(i.Peers) {
			for t := range xslices.Refs(p.Terms) {
				failsOnPrimary[t.Tracker] = failsOnPrimary[t.Tracker] || (primaries[p.Node] && t.IsFailing())
			}
		}
	}
	checks := summarizeChecks(instances)
	for _, id := range slices.Sorted(maps.Keys(checks)) {
		if len(checks[id].notPassing) > 0 {
			continue
		}
		b.Passed = append(b.Passed, id)
		if failsOnPrimary[id] {
			b.ReplicaOnly = append(b.ReplicaOnly, id)
		}
	}
	return b
}

// merged returns the checks of both baselines.
func (b baseline) merged(other baseline) baseline {
	return baseline{Passed: union(b.Passed, other.Passed), ReplicaOnly: union(b.ReplicaOnly, other.ReplicaOnly)}
}

// broken returns the part of the baseline that has regressed.
func (b baseline) broken(instances []ipc.InstanceStatus) (out baseline) {
	for _, r := range b.regressions("", instances) {
		out.Passed = append(out.Passed, r.Tracker)
		if slices.Contains(b.ReplicaOnly, r.Tracker) {
			out.ReplicaOnly = append(out.ReplicaOnly, r.Tracker)
		}
	}
	return out
}

func union(a, b []string) []string {
	return slices.Compact(slices.Sorted(slices.Values(slices.Concat(a, b))))
}

// regressions returns the checks that passed in the baseline and should pass now, but do not.
func (b baseline) regressions(node string, instances []ipc.InstanceStatus) (out []status.Regression) {
	checks := summarizeChecks(instances)
	isPrimary := false
	for _, c := range checks {
		isPrimary = isPrimary || (c.isPrimaryOnly && c.isUp)
	}
	for _, id := range b.Passed {
		c := checks[id]
		mayFail := c.isPrimaryOnly || (isPrimary && slices.Contains(b.ReplicaOnly, id))
		if len(c.notPassing) > 0 && !mayFail {
			out = append(out, status.Regression{Node: node, Tracker: id, Instances: c.notPassing})
		}
	}
	return out
}

// Regressions returns the checks in this node's report that passed when its last maintenance began, and no
// longer do.
func (o *Operator) Regressions(n *status.Node) []status.Regression {
	o.mu.Lock()
	b := o.state.Baseline
	o.mu.Unlock()
	if len(b.Passed) == 0 {
		return nil
	}
	instances := n.Instances
	if o.set.WithScripts != nil {
		instances = o.set.WithScripts(instances)
	}
	return b.regressions(n.Name, instances)
}

// checkSummary is the state of one check across the instances of a node.
type checkSummary struct {
	isPrimaryOnly bool
	isUp          bool     // the result itself, before reverse is applied
	notPassing    []string // the instances for which it fails, is in its grace, or has no result yet
}

// summarizeChecks returns the tracked checks by tracker ID.
func summarizeChecks(instances []ipc.InstanceStatus) map[string]checkSummary {
	checks := map[string]checkSummary{}
	for i := range xslices.Refs(instances) {
		for _, check := range i.Checks {
			term := ipc.Term{Tracker: check.Tracker, State: ipc.TrackerUp} // an instance omits such a term
			if at := slices.IndexFunc(i.Terms, func(t ipc.Term) bool { return t.Tracker == check.Tracker }); at >= 0 {
				term = i.Terms[at]
			}
			c := checks[check.Tracker]
			c.isPrimaryOnly = check.PrimaryOnly
			c.isUp = term.State == ipc.TrackerUp
			if term.IsFailing() || term.State == ipc.TrackerUnknown || check.GraceMS > 0 {
				c.notPassing = append(c.notPassing, i.Name)
			}
			checks[check.Tracker] = c
		}
	}
	return checks
}
