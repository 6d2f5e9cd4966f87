package e2e

import (
	"fmt"
	"strings"
	"testing"

	"github.com/keepmesh/keepmesh/daemon/status"
)

// Unrelated addresses, as kube-proxy has them, used to make the vrrp process's report too large to send.
// Adding them holds the RTNL lock, so this test runs without other labs.
func TestRTNLCommandsWorkOnALargeHost(t *testing.T) {
	f := newFleet(t, fleetOptions{advert: fast})
	var batch strings.Builder
	for link := range 100 {
		fmt.Fprintf(&batch, "link add idle%d type veth\n", link)
		for n := range 200 {
			fmt.Fprintf(&batch, "address add 172.16.%d.%d/32 dev idle%[1]d\n", link, n)
		}
	}
	large := f.node(1)
	f.write(large.Host, "/run/batch", 0o600, batch.String())
	f.run(large.Host, "ip", "-batch", "/run/batch")
	f.startAll()
	f.holds(fleetVIP, "n1")
	f.cluster(large, "be settled", func(s *status.Status) bool { return f.settled(s) })
	for _, command := range []string{"preflight", "maintenance on"} {
		if code, text := f.cli(large, strings.Fields(command)...); code != 0 {
			t.Errorf("%s exits with %d, want 0:\n%s", command, code, text)
		}
	}
	f.holds(fleetVIP, "n2")
}
