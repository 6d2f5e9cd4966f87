package effects

import (
	"net/netip"
	"strings"
	"testing"

	"github.com/keepmesh/keepmesh/config"
)

func readAs(t *testing.T, node, text string) *config.Config {
	t.Helper()
	c, problems := config.Load(config.Bundle{Name: "k.conf", Files: []config.BundleFile{{Path: "k.conf", Text: text}}}, config.Options{NodeID: node})
	if c == nil {
		t.Fatal(problems)
	}
	return c
}

// two has two instances, the first of which has two addresses.
const two = `vrrp_instance VI_1 {
    interface eth0
    virtual_router_id 51
@lb1 priority 150
@lb2 priority 100
    virtual_ipaddress {
        10.0.0.1/24
        10.0.0.2/24
    }
}
vrrp_instance VI_2 {
    interface eth0
    virtual_router_id 52
    virtual_ipaddress {
        10.0.0.3/24
    }
}
`

// After each change, routers with the old and the new configuration either accept each other's
// adverts or clash. The same rule applies to a router that keeps the old one and to a router that
// has not switched yet.
func TestChangesThatCauseTwoHolders(t *testing.T) {
	const secret = "hex:000102030405060708090a0b0c0d0e0f101112131415161718191a1b1c1d1e1f"
	const other = "hex:ff0102030405060708090a0b0c0d0e0f101112131415161718191a1b1c1d1e1f"
	hmac := func(lines string) string { return "virtual_router_id 51\n    auth_hmac {\n" + lines + "    }\n" }
	both := "key 1 " + secret + "\nkey 2 " + other + "\n"
	for _, c := range []struct {
		name, was, old, new string // was replaces old in the active configuration
		want                string // the reason; empty: no clash
	}{
		{"nothing", "", "", "", ""},
		{"priority", "", "priority 150", "priority 90", ""},
		{"another VRID", "", "virtual_router_id 51", "virtual_router_id 61", "virtual_router_id 51 -> 61"},
		{"another name", "", "VI_1", "VI_web", ""},
		{"version", "", "virtual_router_id 51", "virtual_router_id 51\n    version 3", "version 2 -> 3"},
		{"authentication", "", "virtual_router_id 51", "virtual_router_id 51\n    authentication {\n        auth_type PASS\n        auth_pass rosebud\n    }", "authentication"},
		{"interval under version 2", "", "virtual_router_id 51", "virtual_router_id 51\n    advert_int 2", "advert_int 1s -> 2s"},
		{"interval under version 3", "virtual_router_id 51\n    version 3", "virtual_router_id 51", "virtual_router_id 51\n    version 3\n    advert_int 2", ""},
		{"multicast group", "", "virtual_router_id 51", "virtual_router_id 51\n    mcast_dst_ip 224.0.0.99", "the multicast group"},
		{"unicast", "", "virtual_router_id 51", "virtual_router_id 51\n    unicast_peer {\n        10.0.0.12\n    }", "multicast and unicast"},
		{"auth_hmac", "", "virtual_router_id 51", hmac("key 1 " + secret + "\nactive_key 1\n"), "auth_hmac"},
		{"auth_hmac, permissive on both", hmac("key 1 " + secret + "\nactive_key 1\nmode receive-only\n"), "virtual_router_id 51", hmac("key 1 " + secret + "\nactive_key 1\nmode permissive\n"), ""},
		{"an additional key", hmac("key 1 " + secret + "\nactive_key 1\n"), "virtual_router_id 51", hmac(both + "active_key 1\n"), ""},
		{"the next key, which all have", hmac(both + "active_key 1\n"), "virtual_router_id 51", hmac(both + "active_key 2\n"), ""},
		{"the next key, which only some have", hmac("key 1 " + secret + "\nactive_key 1\n"), "virtual_router_id 51", hmac(both + "active_key 2\n"), "auth_hmac"},
		{"another interface", "", "interface eth0", "interface eth1", "interface eth0 -> eth1"},
		{"without the prefix length", "", "10.0.0.2/24", "10.0.0.2", ""},
		{"an additional address", "", "10.0.0.2/24", "10.0.0.2/24\n10.0.0.9/24", ""},
		{"an address that moves", "", "        10.0.0.2/24\n    }\n}\nvrrp_instance VI_2 {\n    interface eth0\n    virtual_router_id 52\n    virtual_ipaddress {\n",
			"    }\n}\nvrrp_instance VI_2 {\n    interface eth0\n    virtual_router_id 52\n    virtual_ipaddress {\n        10.0.0.2\n", "it moves from VI_1 to VI_2"},
	} {
		t.Run(c.name, func(t *testing.T) {
			now, next := two, strings.Replace(two, c.old, c.new, 1)
			if c.was != "" {
				now = strings.Replace(two, c.old, c.was, 1)
			}
			if c.old != "" && next == two {
				t.Fatal("the configuration did not change")
			}
			for _, stays := range []bool{true, false} {
				one := Router{Name: "lb1", Now: readAs(t, "lb1", now), Next: readAs(t, "lb1", next)}
				if stays {
					one.Next, one.Keeps = nil, Detached
				}
				all := []Router{one, {Name: "lb2", Now: readAs(t, "lb2", now), Next: readAs(t, "lb2", next)}}
				got := Clashes(all)
				if len(got) == 0 != (c.want == "") || len(got) > 0 && (got[0].Why != c.want || got[0].One != "lb1" || got[0].Stays != stays) {
					t.Errorf("it stays: %v; got %+v, want %q", stays, got, c.want)
				}
				if refused := Refusal(all, got); (refused != "") != (stays && c.want != "") {
					t.Errorf("it stays: %v; refused: %q", stays, refused)
				}
			}
		})
	}
}

// An address goes from one set of nodes to another: no node alone sees that it moves.
func TestAddressThatMovesBetweenNodes(t *testing.T) {
	now := strings.Replace(two, "        10.0.0.2/24", "@lb1 10.0.0.2/24", 1)
	next := strings.Replace(two, "        10.0.0.2/24\n", "", 1)
	next = strings.Replace(next, "        10.0.0.3/24", "        10.0.0.3/24\n@lb2 10.0.0.2", 1)
	all := []Router{{Name: "lb1", Now: readAs(t, "lb1", now), Next: readAs(t, "lb1", next)}, {Name: "lb2", Now: readAs(t, "lb2", now), Next: readAs(t, "lb2", next)}}
	got := Clashes(all)
	if len(got) != 1 || got[0].Address != netip.MustParseAddr("10.0.0.2") || got[0].One != "lb1" || got[0].Other != "lb2" {
		t.Errorf("got %+v", got)
	}
}

// A node that is down gets the new configuration when it returns. It must not then take an address
// that another node still holds.
func TestNodeThatComesBackBesideOneThatStays(t *testing.T) {
	next := strings.Replace(two, "        10.0.0.2/24\n", "", 1)
	next = strings.Replace(next, "        10.0.0.3/24", "        10.0.0.3/24\n@lb3 10.0.0.2/24", 1)
	all := []Router{
		{Name: "lb1", Now: readAs(t, "lb1", two), Next: readAs(t, "lb1", next), Keeps: Detached},
		{Name: "lb2", Now: readAs(t, "lb2", two), Next: readAs(t, "lb2", next)},
		{Name: "lb3", Next: readAs(t, "lb3", next), Keeps: Absent},
	}
	if got := Judge(all); !strings.Contains(got.Refusal, "lb1 is detached") || got.Together {
		t.Errorf("got %+v", got)
	}
	all[0].Keeps = Reached
	if got := Judge(all); got.Refusal != "" || got.Together {
		t.Errorf("when no node keeps the old configuration: %+v", got)
	}
}

// A push is not blamed for two virtual routers that already clash.
func TestExistingClashIsIgnored(t *testing.T) {
	own := strings.Replace(two, "virtual_router_id 51", "virtual_router_id 61", 1)
	next := strings.Replace(two, "10.0.0.3/24", "10.0.0.3/24\n10.0.0.4/24", 1)
	all := []Router{{Name: "lb1", Now: readAs(t, "lb1", own), Keeps: Detached}, {Name: "lb2", Now: readAs(t, "lb2", two), Next: readAs(t, "lb2", next)}}
	if got := Clashes(all); len(got) > 0 {
		t.Errorf("got %+v", got)
	}
}

// Two nodes whose configurations already clash must switch at the same time. Otherwise the first
// would take an address that the other holds under its previous configuration.
func TestNodesThatClashedSwitchTogether(t *testing.T) {
	old, next := readAs(t, "lb1", two), readAs(t, "lb1", strings.ReplaceAll(two, "virtual_router_id 5", "virtual_router_id 6"))
	v := Judge([]Router{{Name: "lb1", Now: old, Next: next}, {Name: "lb2", Now: next, Next: next}})
	if !v.Together || v.Refusal != "" {
		t.Errorf("%+v", v)
	}
	// A clash that the push leaves unchanged does not count, or every push would lose its canary.
	if v := Judge([]Router{{Name: "lb1", Now: old, Next: old}, {Name: "lb2", Now: next, Next: next}}); v.Together {
		t.Errorf("nothing changes between the two: %+v", v)
	}
}

// keepalived before 2.3.3 refuses adverts with other addresses than its own.
func TestKeepalivedBesideAChangeOfAddresses(t *testing.T) {
	group := readAs(t, "lb2", two)
	group.Instances = group.Instances[:1]
	old := Router{Name: "10.0.0.50", Now: group, Keeps: Stranger, Lists: true}
	for text, want := range map[string]string{
		"10.0.0.2/24":              "",
		"10.0.0.2":                 "",
		"10.0.0.2/24\n10.0.0.9/24": "virtual_ipaddress 2 -> 3 addresses, which keepalived refuses before 2.3.3",
		"":                         "virtual_ipaddress 2 -> 1 addresses, which keepalived refuses before 2.3.3",
		"10.0.0.9/24":              "virtual_ipaddress has other addresses, which keepalived refuses before 2.3.3",
		"10.0.0.2/24\n}\nvirtual_ipaddress_excluded {\n10.0.0.9/24": "",
	} {
		next := strings.Replace(two, "10.0.0.2/24", text, 1)
		all := []Router{old, {Name: "lb2", Now: readAs(t, "lb2", two), Next: readAs(t, "lb2", next)}}
		got := Clashes(all)
		if len(got) == 0 != (want == "") || len(got) > 0 && got[0].Why != want {
			t.Errorf("%q: %+v, want %q", text, got, want)
		}
		if refused := Refusal(all, got); want != "" && (!strings.Contains(refused, "10.0.0.50") || !strings.Contains(refused, "at the same moment and add --force --now")) {
			t.Errorf("%q: %s", text, refused)
		}
	}
}

// A unicast router only receives adverts from routers that list it as a peer.
func TestPeerThatIsLeftOut(t *testing.T) {
	text := func(peers string) string {
		return strings.ReplaceAll(two, "interface eth0", "interface eth0\n    unicast_peer {\n"+peers+"\n    }")
	}
	now, next := text("10.0.0.11\n10.0.0.12"), text("10.0.0.12")
	all := []Router{
		{Name: "lb1", Now: readAs(t, "lb1", now), Keeps: LeftOut, Sources: []netip.Addr{netip.MustParseAddr("10.0.0.11")}},
		{Name: "lb2", Now: readAs(t, "lb2", now), Next: readAs(t, "lb2", next)},
	}
	if got := Clashes(all); len(got) == 0 || got[0].Why != "10.0.0.11 is no longer a unicast_peer" {
		t.Errorf("got %+v", got)
	}
}

// A sync group is split on all nodes at once, but created node by node.
func TestSplittingASyncGroupSwitchesAllNodesTogether(t *testing.T) {
	group := func(names ...string) string {
		return two + "vrrp_sync_group G {\n    group {\n" + strings.Join(names, "\n") + "\n    }\n}\n"
	}
	for _, c := range []struct {
		now, next string
		want      bool
	}{
		{group("VI_1", "VI_2"), two, true},
		{group("VI_1", "VI_2"), group("VI_1"), true},
		{two, group("VI_1", "VI_2"), false},
		{group("VI_1", "VI_2"), strings.Replace(group("VI_1", "VI_2"), "_group G", "_group H", 1), false},
	} {
		all := []Router{{Name: "lb1", Now: readAs(t, "lb1", c.now), Next: readAs(t, "lb1", c.next)}, {Name: "lb2", Now: readAs(t, "lb2", c.now), Next: readAs(t, "lb2", c.next)}}
		if got := Judge(all); got.Together != c.want || got.Refusal != "" {
			t.Errorf("from\n%s\nto\n%s\ngot %+v", c.now, c.next, got)
		}
	}
}

// Two hosts have their ports the other way round, so the names cannot show that the LAN changes.
func TestChangeOfTheSubnetClashesWhateverTheNames(t *testing.T) {
	on := func(subnet, name string) *config.Config {
		c := readAs(t, "lb1", strings.ReplaceAll(two, "interface eth0", "interface "+subnet))
		c.ResolveSubnets(map[string]string{subnet: name}, nil)
		return c
	}
	all := []Router{
		{Name: "lb1", Now: on("10.0.0.0/24", "eth0"), Next: on("10.1.0.0/24", "eth1")},
		{Name: "lb2", Now: on("10.0.0.0/24", "eth1"), Next: on("10.1.0.0/24", "eth0")},
	}
	if !Judge(all).Together {
		t.Error("the nodes would switch one at a time")
	}
}
