package e2e

import (
	"strings"
	"testing"
	"time"
)

// Every node knows a sync group, its candidates and its holder. That includes a detached node whose
// own configuration differs.
func TestSyncGroupIsKnownToAllNodes(t *testing.T) {
	t.Parallel()
	f := newFleet(t, fleetOptions{unfenced: true})
	f.startAll()
	text := pushText("") + strings.NewReplacer(fleetName, "VI_2", "virtual_router_id 51", "virtual_router_id 52", fleetVIP, second).Replace(pushText(""))
	f.pushed(f.node(1), text+"vrrp_sync_group G {\n    group {\n        VI_1\n        VI_2\n    }\n}\n", "--now")
	group := func(what string, ok func(holder, nodes, differs string) bool) {
		t.Helper()
		for _, m := range f.nodes {
			f.cluster(m, "report that the group "+what, func(s *statusOf) bool {
				for _, g := range s.Groups {
					var differs []string
					for _, d := range g.Differs {
						differs = append(differs, d.Node+" "+d.What)
					}
					if g.Name == "G" && strings.Join(g.Instances, " ") == "VI_1 VI_2" {
						return ok(g.Holder, strings.Join(g.Nodes, " "), strings.Join(differs, ", "))
					}
				}
				return false
			})
		}
	}
	group("is held by n1", func(holder, nodes, differs string) bool {
		return holder == "n1" && nodes == "n1 n2 n3" && differs == ""
	})
	if code, out := f.cli(f.node(3), "config", "detach"); code != 0 {
		t.Fatalf("detach exits with %d: %s", code, out)
	}
	group("differs on n3", func(_, _, differs string) bool { return differs == "n3 lacks VI_2" })
	if _, out := f.cli(f.node(1), "status"); !strings.Contains(out, "detached from the cluster's configuration") {
		t.Errorf("status does not say that n3 is detached:\n%s", out)
	}
	if code, out := f.cli(f.node(3), "config", "release"); code != 0 {
		t.Fatalf("release exits with %d: %s", code, out)
	}
	group("is the same on all", func(_, _, differs string) bool { return differs == "" })
	// A holder with only part of the group yields to a node with all of it, and holds it if there
	// is no such node.
	p := f.prober()
	if code, out := f.cli(f.node(1), "config", "detach"); code != 0 {
		t.Fatalf("detach exits with %d: %s", code, out)
	}
	f.holds(second, "n2")
	f.holds(fleetVIP, "n2")
	f.unbroken(p, time.Second)
	for _, m := range f.nodes[1:] {
		f.stop(m.proc)
	}
	f.holds(fleetVIP, "n1")
}
