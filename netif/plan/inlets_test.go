package plan

import (
	"net/netip"
	"slices"
	"testing"

	"github.com/keepmesh/keepmesh/netif"
)

func TestInletsAreTheIngressInterfaces(t *testing.T) {
	links := []netif.Link{
		{Index: 1, Name: "lo", Loopback: true},
		{Index: 2, Name: "eth0", Kind: "device"}, // down, but may come up during a stall
		{Index: 3, Name: "eth1", Kind: "device", AdminUp: true},
		{Index: 4, Name: "vrrp.51", Kind: netif.MACVLAN, Parent: 3, AdminUp: true},
		{Index: 5, Name: "on-eth0", Kind: netif.MACVLAN, Parent: 2, AdminUp: true},
		{Index: 6, Name: "from-outside", Kind: netif.MACVLAN, Parent: netif.Nowhere, AdminUp: true},
		{Index: 7, Name: "br0", Kind: "bridge", AdminUp: true},
		{Index: 8, Name: "port", Kind: "veth", Parent: 9, Master: 7, AdminUp: true},
		{Index: 9, Name: "to-port", Kind: "veth", Parent: 8, AdminUp: true},
		{Index: 10, Name: "routed", Kind: "veth", Parent: netif.Nowhere, AdminUp: true},
		{Index: 11, Name: "down", Kind: "veth", Parent: netif.Nowhere},
		{Index: 12, Name: "loop-a", Kind: "veth", Parent: 13, AdminUp: true},
		{Index: 13, Name: "loop-b", Kind: "veth", Parent: 12, AdminUp: true},
		{Index: 14, Name: "dummy0", Kind: "dummy", AdminUp: true},
		{Index: 15, Name: "on-port", Kind: netif.MACVLAN, Parent: 8, AdminUp: true},
	}
	p := New()
	p.Read(links)
	p.Configure(Owner{Home: "eth1", Addresses: []netif.Address{netif.VIP(netip.MustParsePrefix("10.0.0.1/24"), "vrrp.51")}})
	for _, c := range []struct{ only, want []string }{
		{nil, []string{"eth1", "vrrp.51", "eth0", "from-outside", "br0", "to-port", "routed", "on-port"}},
		{[]string{"eth*"}, []string{"eth1", "vrrp.51", "eth0"}},
		{[]string{"on-eth0"}, []string{"eth1", "vrrp.51", "on-eth0"}}, // its parent has no gate now
	} {
		var got []string
		for _, index := range p.Inlets(c.only) {
			got = append(got, p.Links[index].Name)
		}
		if !slices.Equal(got, c.want) {
			t.Errorf("Inlets(%q) = %q, want %q", c.only, got, c.want)
		}
	}
}
