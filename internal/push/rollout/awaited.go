package rollout

import (
	"slices"

	"github.com/keepmesh/keepmesh/daemon/versions"
)

// Awaited returns those pending checks of a node with the new version that the push waits for.
func Awaited(before *versions.Baseline, node string, pending []string) []string {
	j := Judge{Baseline: *before}
	return slices.DeleteFunc(slices.Clone(pending), func(check string) bool {
		return !j.hasNewPending(Seen{Node: node, Runs: true, Pending: []string{check}})
	})
}
