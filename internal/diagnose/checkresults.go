package diagnose

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/daemon/status"
)

// checkResults lists the checks of all nodes with a current report, sorted by name and node.
func checkResults(in *Input) (out []status.CheckResult) {
	for _, node := range append([]status.Node{in.Self}, in.Others...) {
		if !isTrusted(&node) {
			continue
		}
		index := map[string]int{} // into out, by tracker ID
		for n := range node.Instances {
			v := &view{node: &node, inst: &node.Instances[n]}
			for _, check := range v.inst.Checks {
				at, found := index[check.Tracker]
				if !found {
					at, index[check.Tracker] = len(out), len(out)
					out = append(out, newCheckResult(node.Name, check, in.Now))
				}
				addCheckResult(&out[at], v.inst.Name, check, v.term(check.Tracker))
			}
		}
	}
	slices.SortStableFunc(out, func(a, b status.CheckResult) int {
		return cmp.Or(strings.Compare(a.Name, b.Name), strings.Compare(a.Kind, b.Kind), strings.Compare(a.Node, b.Node))
	})
	return out
}

func newCheckResult(node string, check ipc.Check, now time.Time) status.CheckResult {
	kind, name, _ := strings.Cut(check.Tracker, ":")
	c := status.CheckResult{Name: name, Kind: kind, Node: node, State: status.HealthUp, MayFail: true, Output: check.Output, GraceMS: check.GraceMS}
	if check.AgeMS > 0 {
		c.Since = now.Add(-time.Duration(check.AgeMS) * time.Millisecond)
	}
	return c
}

// addCheckResult records that an instance tracks the check, with the given effect on its priority.
func addCheckResult(c *status.CheckResult, instance string, check ipc.Check, term ipc.Term) {
	c.Instances = append(c.Instances, instance)
	c.MayFail = c.MayFail && (check.PrimaryOnly || check.Reverse)
	c.Cause = cmp.Or(c.Cause, term.Cause)
	switch {
	case term.State != ipc.TrackerUp:
		c.State = term.State
	case c.Kind == "file" && term.Fault: // a file has a value, and is never down by itself
		c.State = status.HealthDown
	}
}
