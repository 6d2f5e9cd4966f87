package e2e

import (
	"strings"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/lab"
)

// If every node holds an address, a holder is the canary. It hands its addresses over only for a
// change that could cut it off, and a check that fails there causes no outage.
func TestPushWhereEveryNodeHoldsSomething(t *testing.T) {
	t.Parallel()
	f := newFleet(t, fleetOptions{})
	f.startAll()
	// n3 is the canary when all nodes are otherwise equal. It holds the probed address.
	order := func(best, next, last string) string {
		return strings.NewReplacer("@n1 priority 250", "@"+best+" priority 250", "@n2 priority 200", "@"+next+" priority 200", "@n3 priority 150", "@"+last+" priority 150").Replace(pushText(""))
	}
	more := func(name, vrid, vip, text string) string {
		return strings.NewReplacer(fleetName, name, "virtual_router_id 51", "virtual_router_id "+vrid, fleetVIP, vip).Replace(text)
	}
	text := more("VI_2", "52", "10.7.0.102", order("n1", "n2", "n3")) + more("VI_3", "53", "10.7.0.103", order("n2", "n1", "n3"))
	f.pushed(f.node(1), order("n3", "n1", "n2")+text, "--now")
	f.holds(fleetVIP, "n3")
	f.holds("10.7.0.102", "n1")
	f.holds("10.7.0.103", "n2")
	f.joined()
	p, since := f.prober(), lab.Now()
	good := order("n3", "n1", "n2") + text
	raised := strings.NewReplacer("priority 250", "priority 254", "priority 200", "priority 253", "priority 150", "priority 252").Replace(good)
	for _, next := range []string{"# a comment\n" + good, raised} {
		if out := f.pushed(f.node(1), next, "--watch", "1s"); announcesMove(out) {
			t.Errorf("the push announces a move:\n%s", out)
		}
	}
	f.pushed(f.node(1), good, "--now")
	if n := len(f.between(since, 0, "n1", fleetVRID)) + len(f.between(since, 0, "n2", fleetVRID)); n > 0 {
		t.Errorf("backups sent %d adverts during pushes that need no move", n)
	}

	routed := "static_routes {\n    192.0.2.0/24 dev eth0\n}\n" + good
	f.write(f.node(1).Host, pushFile, 0o600, routed)
	f.mustRun(t, f.node(1), "config plan "+pushFile, "VI_1 ("+fleetVIP+") moves from n3 to another node")
	f.mustRun(t, f.node(1), "config plan --json "+pushFile, `"reason": "canary"`)
	f.pushed(f.node(1), routed, "--watch", "1s")
	if len(f.between(since, 0, "n1", fleetVRID)) == 0 {
		t.Error("the canary kept its address while it tried a static route")
	}
	f.holds(fleetVIP, "n3")

	text = "static_routes {\n    192.0.2.0/24 dev eth0\n}\n" + text
	since = lab.Now()
	bad := "vrrp_script chk_never {\n    script /bin/false\n    interval 1\n    fall 1\n}\n" +
		strings.Replace(order("n3", "n1", "n2"), "    advert_int 1\n", "    advert_int 1\n@n3 track_script {\n@n3     chk_never\n@n3 }\n", 1)
	if code, out := f.push(f.node(1), bad+text, "--watch", "6s"); code == 0 || !strings.Contains(out, "VI_1 is in FAULT on n3") || !strings.Contains(out, "to n3, then") {
		t.Errorf("the push exits with %d:\n%s", code, out)
	}
	if len(f.between(since, 0, "n1", fleetVRID)) == 0 {
		t.Error("n1 never held the address of n3")
	}
	f.holds(fleetVIP, "n3")
	f.unbroken(p, time.Second) // n1 waits its Skew_Time
}
