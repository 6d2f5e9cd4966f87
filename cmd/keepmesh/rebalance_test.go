package main

import (
	"strings"
	"testing"

	"github.com/keepmesh/keepmesh/daemon/status"
)

func TestRebalanceDoesNotCallAnUnheldPoolEven(t *testing.T) {
	var out strings.Builder
	printRebalance(&out, []status.Pool{
		{Name: "a", Units: 2, Nodes: []status.PoolNode{{Node: "lb1"}, {Node: "lb2"}}},
		{Name: "b", Units: 2, Nodes: []status.PoolNode{{Node: "lb1", Held: 1}, {Node: "lb2", Held: 1}}},
	})
	want := "a: lb1 0, lb2 0; no moves, but the reachable nodes hold only 0 of 2 units; see `keepmesh status`\nb: lb1 1, lb2 1; already even\n"
	if out.String() != want {
		t.Errorf("got\n%swant\n%s", &out, want)
	}
}
