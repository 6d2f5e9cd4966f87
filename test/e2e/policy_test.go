package e2e

import (
	"strings"
	"testing"
)

// All nodes use one fencing policy. A file that differs causes an alarm and has no effect until all
// files agree.
func TestFencingPolicyIsTheSameOnAllNodes(t *testing.T) {
	t.Parallel()
	f := newFleet(t, fleetOptions{unfenced: true, mesh: func(n int, text string) string {
		if n == 3 {
			return edit(t, text, "policy availability", "policy quorum")
		}
		return text
	}})
	f.startAll()
	goesBy := func(policy string) {
		t.Helper()
		for _, m := range f.nodes {
			f.cluster(m, "use the policy "+policy, func(s *statusOf) bool { i := found(s); return i != nil && i.Fencing.Policy == policy })
		}
	}
	says := func(what string, differs bool) {
		t.Helper()
		f.cluster(f.node(1), what, func(s *statusOf) bool {
			said := false
			for _, a := range s.Alarms {
				said = said || a.Node == "n3" && strings.Contains(a.Text, "its mesh.conf has the fencing policy quorum, but it uses the cluster's policy availability")
			}
			return said == differs
		})
	}
	says("report that n3's file differs", true)
	goesBy("availability")
	// This also holds from its next start, whichever other nodes are up.
	f.stop(f.node(3).proc)
	f.start(f.node(3))
	says("report it after a restart too", true)
	goesBy("availability")
	for _, m := range f.nodes[:2] {
		f.rewrite(m, "policy availability", "policy quorum")
	}
	goesBy("quorum")
	says("clear the alarm", false)
	f.holds(fleetVIP, "n1")
}
