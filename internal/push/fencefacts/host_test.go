package fencefacts

import (
	"net/netip"
	"slices"
	"testing"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/netif"
)

func TestDescribe(t *testing.T) {
	const text = "vrrp_instance A {\n interface eth0\n virtual_router_id 1\n virtual_ipaddress {\n  10.0.0.100/24\n  10.0.9.1/32 dev lo\n }\n}\n" +
		"vrrp_instance B {\n interface eth1\n virtual_router_id 2\n virtual_ipaddress {\n  fd00::1/64\n }\n}\n"
	model, problems := config.Load(config.Bundle{Name: "k", Files: []config.BundleFile{{Path: "k", Text: text}}}, config.Options{})
	instances := Instances(model)
	if len(instances) != 2 || !slices.Equal(instances[0].Devs, []string{"eth0", "lo"}) || !instances[0].HasLAN || instances[1].HasLAN {
		t.Fatalf("got %+v with the problems %v", instances, problems)
	}
	on := func(addresses ...string) (prefixes []netip.Prefix) {
		for _, a := range addresses {
			prefixes = append(prefixes, netip.PrefixFrom(netip.MustParseAddr(a), 24))
		}
		return prefixes
	}
	links := []netif.Link{
		{Index: 1, Name: "lo", Loopback: true},
		{Index: 2, Name: "eth0", Addrs: on("10.0.0.1", "10.0.0.100")},
		{Index: 3, Name: "v5", Kind: "vlan", Parent: 2, Addrs: on("10.0.5.1")},
		{Index: 4, Name: "eth1", Addrs: on("10.0.1.1")},
	}
	first := netip.MustParseAddr("10.0.0.1")
	for second, isSingle := range map[string]bool{"10.0.0.1": true, "10.0.5.1": true, "10.0.1.1": false} {
		m := describe(links, []netip.Addr{first, netip.MustParseAddr(second)}, instances)
		if (m.OnlyPath != "") != isSingle || m.Ports["v5"] != "eth0" || len(m.Own) != 3 || m.Ports["lo"] != "" {
			t.Errorf("with the second address %s, got %+v", second, m)
		}
	}
}
