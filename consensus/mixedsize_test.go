package consensus_test

import (
	"testing"

	"github.com/keepmesh/keepmesh/lab/virtual"
)

// Nodes that have joined by an invitation may lack bootstrap_expect. After a restore, all start without state.
func TestClusterFormsIfSomeNodesStateItsSize(t *testing.T) {
	for name, expects := range map[string][]int{"two of three": {3, 3, 0}, "one of three": {0, 3, 0}, "a pair and its witness": {2, 2, 0}, "a pair": {0, 2}} {
		virtual.Run(t, name, func(t *testing.T) {
			l := newLAN()
			var nodes []*node
			for n, expect := range expects {
				nodes = append(nodes, l.host(t, n+1, expect).start(t))
			}
			agreed(t, len(nodes), nodes...)
		})
	}
}
