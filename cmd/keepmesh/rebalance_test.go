package main

import (
	"encoding/json"
	"net/http"
	"strings"
	"testing"

	"github.com/keepmesh/keepmesh/daemon/client"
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

// A pool looks even if the only other node is missing from the status.
func TestRebalanceWaitsForABusyNode(t *testing.T) {
	runDir := fakeDaemon(t, func(w http.ResponseWriter, r *http.Request) {
		pool := status.Pool{Name: "spread", Units: 2, Nodes: []status.PoolNode{{Node: "n1", Held: 2, Share: 2}}}
		if r.Header.Get("Prefer") != "" {
			pool.Nodes = []status.PoolNode{{Node: "n1", Held: 2, Share: 1}, {Node: "n2", Share: 1}}
			pool.Moves = 1
		}
		_ = json.NewEncoder(w).Encode(status.Status{Pools: []status.Pool{pool}})
	})

	plan, err := startRebalance(t.Context(), client.New(runDir), true)
	if err != nil {
		t.Fatal(err)
	}
	var out strings.Builder
	printRebalance(&out, plan.Pools)
	if want := "n1 1, n2 1; 1 move"; !strings.Contains(out.String(), want) {
		t.Errorf("got %q, want %q", out.String(), want)
	}
}
