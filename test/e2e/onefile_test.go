package e2e

import (
	"fmt"
	"strings"
	"testing"
)

// printsOnce runs a command without repeating it. The command must print a text.
func (f *fleet) printsOnce(m *member, want string, args ...string) {
	f.t.Helper()
	if _, out := f.cli(m, args...); !strings.Contains(flat(out), want) {
		f.t.Errorf("%v does not print %q:\n%s", args, want, out)
	}
}

func TestInterfaceIsChosenByItsSubnet(t *testing.T) {
	t.Parallel()
	f := newFleet(t, fleetOptions{nodes: 2, apart: true, advert: fast})
	f.startAll()
	m := f.node(2)
	text := edit(t, pushText(""), "interface eth0", "interface 10.7.0.0/24")
	f.pushed(m, text, "--now")
	f.run(m.Host, "ip", "link", "add", "spare", "type", "veth", "peer", "name", "spare-peer")
	f.run(m.Host, "ip", "address", "add", "10.7.0.77/24", "dev", "spare")
	warns := func(s *statusOf) bool { return contains(s.Warnings, "would be in FAULT after a restart") }
	f.cluster(m, "warn of the second match", warns)

	// The choice outlasts a second match.
	f.printsOnce(m, "0 problems", "reload")
	f.printsOnce(m, "Restarted", "restart")
	f.printsOnce(m, "interface eth0", "config", "show", "--effective")
	f.joined()
	f.cluster(m, "warn after the restart", warns)
	f.pushed(m, edit(t, text, "priority 200", "priority 201"), "--now")

	f.run(m.Host, "sh", "-c", "ip link set eth0 down && ip link set eth0 name ens18 && ip link set ens18 up")
	f.cluster(m, "name both interfaces", func(s *statusOf) bool {
		return contains(s.Warnings, "FAULT: 10.7.0.0/24 matches the interfaces ens18 and spare")
	})
	f.run(m.Host, "ip", "link", "del", "spare")
	f.cluster(m, "use ens18", func(s *statusOf) bool {
		i := found(s)
		return i != nil && i.Interface == "ens18" && i.State == "BACKUP"
	})

	f.run(m.Host, "sh", "-c", "ip link add br0 up type bridge && ip address flush dev ens18 && ip link set ens18 master br0 && ip address add 10.7.0.2/24 dev br0")
	f.cluster(m, "follow the address into a bridge", func(s *statusOf) bool {
		i := found(s)
		return i != nil && i.Interface == "br0" && i.State == "BACKUP" && !warns(s)
	})
}

// The members are listed by global addresses, which are neither their sources nor those of the cluster.
func TestOneIPv6PeerListServesAllNodes(t *testing.T) {
	t.Parallel()
	text := func(peers, vips string) string {
		return fmt.Sprintf("vrrp_instance VI_6 {\n interface eth0\n virtual_router_id 6\n advert_int 0.2\n@n1 priority 200\n"+
			" unicast_peer {\n%s\n }\n virtual_ipaddress {\n%s\n }\n}\n", peers, vips)
	}
	f := newFleet(t, fleetOptions{nodes: 2, advert: fast})
	for n, m := range f.nodes {
		f.run(m.Host, "ip", "address", "add", fmt.Sprintf("fd07::%d/64", n+1), "dev", "eth0", "nodad")
	}
	f.startAll()
	m := f.node(1)
	f.pushed(m, text("fd07::1", "fd07::100/64"), "--now", "--force")
	const missing = "n2 is missing from unicast_peer"
	f.cluster(m, "name n2", func(s *statusOf) bool { return contains(s.Warnings, missing) })
	f.printsOnce(m, missing, "preflight")

	const both = "fd07::1\nfd07::2"
	f.pushed(m, text(both, "fd07::100/64"), "--now")
	f.pushed(m, text(both, "fd07::100/64\nfd07::101/64"), "--now") // refused beside a foreign router
}
