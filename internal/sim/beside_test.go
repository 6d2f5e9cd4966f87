package sim

import (
	"strings"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/daemon/versions"
)

// A push is rolled back if a silent keepalived in the group ignores the new adverts. That works even
// if the node that probes the address is cut off from the LAN, because the holder probes too.
func TestPushIsRolledBackWhenTheProbingNodeIsCutOff(t *testing.T) {
	text := strings.Replace(one, "    priority PRIORITY\n", "@lb1 priority 200\n@lb2 priority 150\n@lb3 priority 100\n@old priority 20\n", 1)
	w := newPushed(t, 3, "availability", text, text, Options{Seed: 1})
	defer w.Close()
	w.live(15 * time.Second)
	suffer(t, w.Cluster, "lb2 cut from the lan for 1m")
	w.live(5 * time.Second)
	next := strings.Replace(text, "virtual_router_id 51\n", "virtual_router_id 51\n    authentication {\n        auth_type PASS\n        auth_pass secret\n    }\n", 1)
	if next == text {
		t.Fatal("the configuration did not change")
	}
	if why := w.push(w.members[0], next, versions.Options{Watch: 5 * time.Second}); why != "" {
		t.Fatal(why)
	}
	w.live(30 * time.Second)
	last := w.head.History[len(w.head.History)-1]
	if last.Outcome != versions.Undone || !strings.Contains(last.Why, "beside lb1") {
		t.Errorf("the outcome is %s: %s", last.Outcome, last.Why)
	}
}

// Another cluster on the LAN uses the same virtual_router_id. A push that changes the ID succeeds,
// and each address has one holder throughout.
func TestPushAwayFromTheVRIDOfAnotherCluster(t *testing.T) {
	theirs := strings.NewReplacer("10.0.0.100", "10.0.0.200", "PRIORITY", "250").Replace(one)
	ours := strings.Replace(one, "    priority PRIORITY\n", "@lb1 priority 200\n@lb2 priority 150\n@lb3 priority 100\n", 1)
	w := newPushed(t, 3, "availability", ours, theirs, Options{Seed: 1})
	defer w.Close()
	w.live(20 * time.Second)
	since := w.now
	if why := w.push(w.members[0], strings.Replace(ours, "virtual_router_id 51", "virtual_router_id 102", 1), versions.Options{Watch: 5 * time.Second}); why != "" {
		t.Fatal(why)
	}
	w.live(time.Minute)
	if last := w.head.History[len(w.head.History)-1]; last.Outcome != versions.Kept {
		t.Errorf("the outcome is %s: %s", last.Outcome, last.Why)
	}
	for _, x := range w.Shifts(since) {
		if x.To-x.From > 1500*time.Millisecond {
			t.Error(x)
		}
	}
}
