package e2e

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/lab"
)

// Unicast instances need no interface. Adverts follow the routing table, and the source address
// must exist. The peer is keepalived, which checks their source.
func TestUnicastWithoutAnInterface(t *testing.T) {
	t.Parallel()
	for family, net := range map[string]string{"IPv4": "10.9.0.", "IPv6": "fd09::"} {
		t.Run(family, func(t *testing.T) {
			t.Parallel()
			lab.Require(t, lab.Netns, lab.Keepalived)
			w := newWorld(t)
			a, b := w.host("n1", "eth0", "10.9.0.1/24"), w.host("n2", "eth0", "10.9.0.2/24")
			length := "/24"
			if family == "IPv6" {
				length = "/64"
				w.run(a, "ip", "addr", "add", net+"1/64", "dev", "eth0", "nodad")
				w.run(b, "ip", "addr", "add", net+"2/64", "dev", "eth0", "nodad")
			}
			vip := net + "100" // a host address, because removing one with a prefix could remove the source too
			conf := func(self, peer int) string {
				return quick("VI_1", 51, 200-50*self, fmt.Sprintf("unicast_src_ip %s%d\n    unicast_peer {\n        %s%d\n    }", net, self, net, peer), vip)
			}
			// Another instance shares the adverts' destination address.
			other := quick("VI_2", 52, 100, "unicast_src_ip 10.9.0.1\n    unicast_peer {\n        10.9.0.2\n    }", "10.9.0.102/32")
			p := w.keepmesh(a, edit(t, conf(1, 2), "    interface eth0\n", "")+other)
			w.holds(vip, "n1")
			peer := w.keepalived(b, conf(2, 1)+edit(t, other, "10.9.0.1\n", "10.9.0.X\n", "10.9.0.2\n", "10.9.0.1\n", "10.9.0.X\n", "10.9.0.2\n", "priority 100", "priority 120"))
			w.says(peer, `\(VI_1\) Entering BACKUP STATE`)
			w.holds("10.9.0.102", "n2")
			w.still(vip, "n1")
			w.run(a, "ip", "addr", "del", net+"1"+length, "dev", "eth0")
			w.holds(vip, "n2")
			w.reports(a, "VI_1", "to name the address", func(i *status.Instance) bool {
				return i.State == "FAULT" && strings.Contains(i.Reason, net+"1 is not on this host")
			})
			w.run(a, "ip", "addr", "add", net+"1"+length, "dev", "eth0", "nodad")
			w.holds(vip, "n1")
			if strings.Contains(p.Output(), "unknown router") {
				t.Error("it reports its own peers as unknown routers")
			}
		})
	}
}

// A host does not receive adverts to an address that it lacks. Without its source address the
// instance holds nothing, whatever its priority. With it, the instance works normally.
func TestUnicastNeedsItsSourceAddress(t *testing.T) {
	t.Parallel()
	for priority, master := range map[int]string{150: "n1", 50: "n2"} {
		t.Run(fmt.Sprintf("priority %d", priority), func(t *testing.T) {
			t.Parallel()
			lab.Require(t, lab.Netns, lab.Keepalived)
			w := newWorld(t)
			a, b := w.host("n1", "eth0", "10.9.0.1/24"), w.host("n2", "eth0", "10.9.0.2/24")
			conf := func(priority int, self, peer string) string {
				return quick("VI_1", 51, priority, fmt.Sprintf("unicast_src_ip %s\n    unicast_peer {\n        %s\n    }", self, peer), pairVIP+"/24")
			}
			w.keepalived(b, conf(100, "10.9.0.2", "10.9.0.11"))
			w.holds(pairVIP, "n2")
			w.keepmesh(a, conf(priority, "10.9.0.11", "10.9.0.2"))
			for range 2 {
				w.reports(a, "VI_1", "to name the address", func(i *status.Instance) bool {
					return i.State == "FAULT" && strings.Contains(i.Reason, "10.9.0.11 is not on this host")
				})
				w.holds(pairVIP, "n2")
				w.pass(time.Second) // longer than its timer
				w.still(pairVIP, "n2")
				w.run(a, "ip", "addr", "add", "10.9.0.11/24", "dev", "eth0")
				w.inState(a, "VI_1", map[string]string{"n1": "MASTER", "n2": "BACKUP"}[master])
				w.holds(pairVIP, master)
				w.run(a, "ip", "addr", "del", "10.9.0.11/24", "dev", "eth0")
			}
		})
	}
}

// The source address may be a virtual address of another instance.
func TestUnicastFromAnAddressThatMoves(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	h := w.host("n1", "eth0", "10.9.0.1/24")
	w.keepmesh(h, quick("VI_1", 51, 100, "unicast_src_ip 10.9.0.11\n    unicast_peer {\n        10.9.0.2\n    }", pairVIP+"/24")+
		quick("VI_2", 52, 100, "", "10.9.0.11/24"))
	w.holds("10.9.0.11", "n1")
	w.holds(pairVIP, "n1")
}
