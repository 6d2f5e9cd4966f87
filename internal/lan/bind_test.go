package lan

import (
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/internal/util/xslices"
)

func TestBindTakesAnInterfaceOrASubnet(t *testing.T) {
	floating := netip.MustParseAddr("10.0.1.100")
	own := []hostAddress{
		{netip.PrefixFrom(floating, 24), "eth0"},
		{netip.MustParsePrefix("10.0.3.11/32"), "shim"},
		{netip.MustParsePrefix("10.0.1.11/24"), "eth0"},
		{netip.MustParsePrefix("10.0.2.11/24"), "eth1.7"},
		{netip.MustParsePrefix("fd00::11/24"), "eth0"},
	}
	for bind, want := range map[string]string{
		"eth0":                  "[10.0.1.11]",
		"eth1.7":                "[10.0.2.11]",
		"10.0.0.0/16":           "[10.0.1.11]",
		"10.0.2.11/24":          "the length is ignored",
		"10.0.3.0/24":           "[10.0.3.11]",
		"fd00::/16":             "[fd00::11]",
		"10.0.2.11 eth0":        "[10.0.2.11 10.0.1.11]",
		"10.0.0.0/16 10.0.1.11": "[10.0.2.11 10.0.1.11]",
		"eth0 10.0.0.0/16":      "[10.0.1.11 10.0.2.11]",
		"eth9":                  "no address of this host matches `bind eth9`",
		"10.0.1.100/31":         "no address of this host matches",
		"10.0.0.300":            "10.0.0.300",
		"lb1.internal.example":  "is not an address, a subnet or an interface",
		"eth0 eth0":             "is given twice",
		"eth0 eth1 10.0.0.1":    "is a third address",
	} {
		file := filepath.Join(t.TempDir(), "mesh.conf")
		if err := os.WriteFile(file, []byte("mesh {\n cluster_name a\n encrypt_key_file /k\n bind "+bind+"\n}\n"), 0o600); err != nil {
			t.Fatal(err)
		}
		cfg, problems := config.LoadMeshOn("lb1", file)
		got := fmt.Sprint(problems)
		if len(problems) == 0 {
			got = fmt.Sprint(chooseBinds(cfg, own, BindHints{Floating: []netip.Addr{floating}}))
		}
		if !strings.Contains(got, want) {
			t.Errorf("bind %s: got %s, want %s", bind, got, want)
		}
	}
}

func TestInterfaceStandsForTheAddressThatPeersCanUse(t *testing.T) {
	const both = "10.0.0.1/24 fd00::9/64 fd00::1/64"
	addrs := func(list string) []netip.Addr { return xslices.Map(strings.Fields(list), netip.MustParseAddr) }
	for name, c := range map[string]struct{ own, seeds, members, current, want string }{
		"IPv6 before the lease":       {own: "fd00::1/64", seeds: "10.0.0.2", want: "the other nodes use IPv4"},
		"the same, without DNS":       {own: "fd00::1/64", members: "10.0.0.2", want: "the other nodes use IPv4"},
		"IPv4 before SLAAC":           {own: "10.0.0.1/24", seeds: "fd00::2", want: "the other nodes use IPv6"},
		"the listed address":          {own: both, seeds: "fd00::1 fd00::2", want: "[fd00::1]"},
		"the members' family":         {own: both, members: "fd00::2", want: "[fd00::9]"},
		"a member of the wrong one":   {own: both, seeds: "10.0.0.2", members: "fd00::2", want: "[10.0.0.1]"},
		"outdated seeds":              {own: "fd00::1/64", seeds: "10.0.0.2", members: "fd00::2", want: "[fd00::1]"},
		"seeds of both families":      {own: both, seeds: "10.0.0.2 fd00::1", current: "fd00::1", want: "[10.0.0.1]"},
		"a fallback address stays":    {own: "192.168.1.5/24 10.0.0.1/24", seeds: "10.0.0.2", current: "192.168.1.5", want: "[10.0.0.1]"},
		"an equal address has joined": {own: "10.0.0.7/24 10.0.0.1/24", seeds: "10.0.0.2", current: "10.0.0.1", want: "[10.0.0.1]"},
		"a new lease":                 {own: "10.0.0.7/24", seeds: "10.0.0.1", current: "10.0.0.1", want: "[10.0.0.7]"},
		"another zone":                {own: both, seeds: "10.1.0.2", want: "[10.0.0.1]"},
	} {
		own := xslices.Map(strings.Fields(c.own), func(a string) hostAddress { return hostAddress{netip.MustParsePrefix(a), "eth0"} })
		hints := BindHints{Seeds: addrs(c.seeds), Members: addrs(c.members), Current: addrs(c.current)}
		got := fmt.Sprint(chooseBinds(&config.Mesh{BindTo: []config.BindTarget{{Interface: "eth0"}}}, own, hints))
		if !strings.Contains(got, c.want) {
			t.Errorf("%s: got %s, want %s", name, got, c.want)
		}
	}
}
