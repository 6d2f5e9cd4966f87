package e2e

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/keepmesh/keepmesh/daemon/status"
)

// sharedMeshConf turns mesh.conf into the README's, which names neither the node nor its address.
func sharedMeshConf(t *testing.T) func(int, string) string {
	return func(n int, text string) string {
		return edit(t, text, fmt.Sprintf("node_name n%d\n    bind 10.7.0.%[1]d", n), "bind eth0")
	}
}

func (f *fleet) setHostName(m *member, name string) {
	f.t.Helper()
	f.run(m.Host, "hostname", name)
}

// keepOnlyIPv6 makes node n look like a dual-stack host that has no DHCP lease yet.
func (f *fleet) keepOnlyIPv6(m *member, n int) {
	f.t.Helper()
	f.shell(m.Host, fmt.Sprintf("echo 0 >/proc/sys/net/ipv6/conf/eth0/disable_ipv6; ip addr add fd07::%d/64 dev eth0 nodad; ip -4 addr flush dev eth0", n))
}

// listsAlive waits until m has a live member with this name and address.
func (f *fleet) listsAlive(m *member, name, address string) {
	f.t.Helper()
	f.cluster(m, "list "+name+" at "+address, func(s *statusOf) bool {
		return slices.ContainsFunc(s.Members, func(x status.Member) bool {
			return x.Name == name && x.Addr == address+":7946" && x.Status == status.MemberAlive
		})
	})
}

func TestNodeFollowsTheAddressOfItsInterface(t *testing.T) {
	t.Parallel()
	f := newFleet(t, fleetOptions{advert: fast, mesh: func(n int, text string) string { return underQuorum("")(n, sharedMeshConf(t)(n, text)) }})
	f.startAll()
	holder, late := f.node(1), f.node(2)
	f.stop(late.proc)
	f.keepOnlyIPv6(late, 2)
	f.says(f.start(late), "the other nodes use IPv4")
	f.shell(late.Host, "ip addr add 10.7.0.2/24 dev eth0")
	f.joined()

	f.shell(late.Host, "ip -4 addr flush dev eth0; ip addr add 10.7.0.22/24 dev eth0")
	f.listsAlive(holder, "n2", "10.7.0.22")
	f.listsAlive(f.node(3), "n2", "10.7.0.22")
	f.powerOff(holder)
	f.holds(fleetVIP, "n2")
}

func TestMemberKeepsItsName(t *testing.T) {
	t.Parallel()
	f := newFleet(t, fleetOptions{advert: fast, mesh: sharedMeshConf(t)})
	bootAs := func(name string) {
		for _, m := range f.nodes {
			f.setHostName(m, name)
			f.says(f.start(m), "Startup complete")
		}
	}
	listsUsualNames := func() {
		for n, m := range f.nodes {
			f.listsAlive(f.node(1), m.Name(), f.meshAddr(n+1))
		}
		f.joined()
	}
	// New nodes follow their hosts.
	bootAs("localhost")
	for _, m := range f.nodes {
		f.setHostName(m, m.Name())
	}
	listsUsualNames()
	for _, m := range f.nodes {
		f.text(m.Host, "/var/lib/keepmesh/own_name", m.Name())
	}
	for _, m := range f.nodes {
		f.stop(m.proc)
	}
	bootAs("debian")
	listsUsualNames()

	// node_name renames a member, and a reset gives it its host's name.
	renamed, reset := f.node(2), f.node(3)
	f.stop(renamed.proc)
	renamed.mesh = edit(t, renamed.mesh, "bind eth0", "bind eth0\n node_name second")
	f.start(renamed)
	f.listsAlive(f.node(1), "second", "10.7.0.2")
	f.mustCLI(reset, "cluster", "reset", "--force")
	f.listsAlive(f.node(1), "debian", "10.7.0.3")
	f.cluster(reset, "use its new name", func(s *statusOf) bool { return s.Node == "debian" })
}

// A pair boots before its DHCP server, and advertises from fallback addresses meanwhile.
func TestTemporaryAddressOfAMemberIsNoOutsider(t *testing.T) {
	t.Parallel()
	f := newFleet(t, fleetOptions{nodes: 2, advert: fast})
	for n, m := range f.nodes {
		f.shell(m.Host, fmt.Sprintf("ip -4 addr flush dev eth0; ip addr add 192.168.1.%d/24 dev eth0", n+1))
		f.start(m)
	}
	var report string
	remembers := func() bool {
		_, report = f.cli(f.node(2), "explain", fleetName)
		return strings.Contains(report, "192.168.1.1  ") // its line among the routers
	}
	f.eventually("an advert from the fallback address", remembers, func() string { return report })
	for n, m := range f.nodes {
		f.shell(m.Host, fmt.Sprintf("ip addr add 10.7.0.%d/24 dev eth0; ip addr del 192.168.1.%[1]d/24 dev eth0", n+1))
	}
	f.joined()
	f.eventually("the fallback address to be forgotten", func() bool { return !remembers() }, func() string { return report })
}
