package e2e

import (
	"strings"
	"testing"
)

// A node that missed three versions starts with the newest, and never runs an obsolete one.
func TestPushedWhileANodeWasAway(t *testing.T) {
	t.Parallel()
	f := newFleet(t, fleetOptions{})
	f.startAll()
	f.pushed(f.node(1), pushText(""), "--now")
	away := f.node(3)
	f.stop(away.proc)
	for _, text := range []string{
		pushText("", second+"/24"),
		strings.Replace(pushText("", second+"/24"), "virtual_router_id 51", "virtual_router_id 77", 1),
		strings.Replace(pushText("", "10.7.0.102/24"), "virtual_router_id 51", "virtual_router_id 77", 1),
	} {
		out := f.pushed(f.node(2), text, "--now")
		if strings.Contains(out, "n3") && !strings.Contains(out, "unreachable: n3") {
			t.Errorf("the absent node is not named:\n%s", out)
		}
	}
	f.holds("10.7.0.102", "n1")
	f.exits(f.node(2), "restart", 0)
	f.cluster(f.node(2), "probe the member that its gossip has forgotten", func(s *statusOf) bool {
		return s.Quorum.Have && len(s.Absent) == 1 && contains(s.Warnings, "keepmesh is not running there")
	})
	f.pushed(f.node(2), strings.Replace(pushText("", "10.7.0.102/24", "10.7.0.103/24"), "virtual_router_id 51", "virtual_router_id 77", 1), "--now", "--skip", "n3")
	f.exits(f.node(2), "config rollback 4 --yes --now", 0, "unreachable: n3")
	p := f.prober()
	f.start(away)
	f.version(away, 6)
	f.joined()
	if out := away.proc.Output(); strings.Contains(out, "reload") {
		t.Errorf("it started with another version first:\n%s", out)
	}
	f.unbroken(p, 0)
	f.holds("10.7.0.102", "n1")
}
