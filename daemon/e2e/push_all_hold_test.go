package e2e

import (
	"strings"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/lab"
)

// If every node holds an address, the canary hands its own over before it applies the new version.
// A version that breaks the address there then causes no outage.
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
