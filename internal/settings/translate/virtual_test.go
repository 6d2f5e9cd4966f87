package translate

import (
	"net/netip"
	"testing"

	"github.com/google/go-cmp/cmp"
	"golang.org/x/sys/unix"

	"github.com/keepmesh/keepmesh/netif"
	"github.com/keepmesh/keepmesh/vrrp"
)

func cmpAddr(a, b netip.Addr) bool { return a == b }

// The expected values are what keepalived 2.2.7 created for the same instances.
func TestVirtualInterfacesAreNamedAndUsedAsByKeepalived(t *testing.T) {
	got, _ := VRRP(load(t, `
vrrp_instance A {
  interface eth0
  virtual_router_id 51
  use_vmac
  virtual_ipaddress {
    10.9.0.100
    10.9.0.101 dev eth0
    10.9.1.100 dev eth1
  }
}
vrrp_instance B {
  interface eth0
  virtual_router_id 51
  use_vmac
  virtual_ipaddress { fe80::100 }
}
vrrp_instance C {
  interface eth0
  virtual_router_id 53
  use_vmac my.53 00:11:22:33:44:55
  vmac_xmit_base
  virtual_ipaddress { 10.9.0.105 }
}
vrrp_instance D {
  interface eth0
  virtual_router_id 54
  virtual_ipaddress {
    10.9.0.106 use_vmac
    10.9.0.107 dev eth1 use_vmac
    10.9.0.108
  }
}
`), nil)
	type shape struct {
		Sends    string
		Virtuals []netif.Virtual
		VIPs     []string
	}
	var shapes []shape
	for n, i := range got.Instances {
		s := shape{Sends: got.Router.Instances[n].Key.Interface, Virtuals: i.Virtuals}
		for _, a := range i.VIPs {
			s.VIPs = append(s.VIPs, a.Dev)
		}
		shapes = append(shapes, s)
		if i.Base != "eth0" {
			t.Errorf("instance %d has the base interface %q", n, i.Base)
		}
		for _, v := range i.Virtuals {
			if !hasTracker(&got.Router.Instances[n], "vmac:"+v.Name) {
				t.Errorf("instance %d does not depend on %s", n, v)
			}
		}
	}
	on := func(name, parent string, mac netif.MAC, v6 bool) netif.Virtual {
		return netif.Virtual{Name: name, Parent: parent, Kind: netif.MACVLAN, MAC: mac, V6: v6}
	}
	want := []shape{
		{"vrrp.51", []netif.Virtual{on("vrrp.51", "eth0", netif.VirtualMAC(51, false), false)}, []string{"vrrp.51", "vrrp.51", "eth1"}},
		{"vrrp6.51", []netif.Virtual{on("vrrp6.51", "eth0", netif.VirtualMAC(51, true), true)}, []string{"vrrp6.51"}},
		{"eth0", []netif.Virtual{on("my.53", "eth0", netif.MAC{0, 0x11, 0x22, 0x33, 0x44, 0x55}, false)}, []string{"my.53"}},
		{"eth0", []netif.Virtual{
			on("vrrp.54", "eth0", netif.VirtualMAC(54, false), false), on("vrrp1.54", "eth1", netif.VirtualMAC(54, false), false),
		}, []string{"vrrp.54", "vrrp1.54", "eth0"}},
	}
	if diff := cmp.Diff(want, shapes); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}

// Group 0 can be requested explicitly. Without the option, the parent's group applies.
func TestGroupOfAVirtualInterface(t *testing.T) {
	for words, want := range map[string]netif.Virtual{"": {}, "group 0": {HasGroup: true}, "group 7": {Group: 7, HasGroup: true}} {
		got, _ := VRRP(load(t, "vrrp_instance A {\n  interface eth0\n  virtual_router_id 51\n  use_vmac "+words+"\n  virtual_ipaddress {\n    10.9.0.100\n  }\n}\n"), nil)
		if v := got.Instances[0].Virtuals[0]; v.Group != want.Group || v.HasGroup != want.HasGroup {
			t.Errorf("use_vmac %s: %+v", words, v)
		}
	}
}

// keepalived accepts single-digit bytes and a trailing colon.
func TestMACOfAVirtualInterfaceMayBeWrittenShort(t *testing.T) {
	for word, want := range map[string]netif.MAC{"2:0:0:A:1:33": {2, 0, 0, 10, 1, 0x33}, "02:00:00:0a:01:": {2, 0, 0, 10, 1, 51}, "2:0:0:a:1": {2, 0, 0, 10, 1, 51}} {
		got, notes := VRRP(load(t, "vrrp_instance A {\n  interface eth0\n  virtual_router_id 51\n  use_vmac "+word+"\n  virtual_ipaddress {\n    10.9.0.100\n  }\n}\n"), nil)
		if v := got.Instances[0].Virtuals[0]; v.MAC != want || len(notes) > 0 {
			t.Errorf("use_vmac %s gives %s, want %s; notes: %v", word, v.MAC, want, notes)
		}
	}
}

// This is how keepalived 2.2.7 places addresses that are not of the instance's own family and
// interface.
func TestAddressesThatAVirtualInterfaceDoesNotTake(t *testing.T) {
	got, _ := VRRP(load(t, `
vrrp_instance A {
  interface eth0
  virtual_router_id 51
  use_vmac
  virtual_ipaddress { 10.9.0.100 }
  virtual_ipaddress_excluded {
    fd00::100
    10.9.1.100 dev eth1
  }
}
vrrp_instance B {
  interface eth0
  virtual_router_id 52
  use_vmac_addr
  virtual_ipaddress { 10.9.0.101 }
  virtual_ipaddress_excluded {
    fd00::101
    10.9.1.101 dev eth1
  }
}
vrrp_instance C {
  interface eth0
  virtual_router_id 53
  use_vmac 02:00:00:11:22:33
  use_vmac_addr
  virtual_ipaddress { 10.9.0.102 }
  virtual_ipaddress_excluded {
    fd00::102
    fd01::102 dev eth1
    10.9.1.102 dev eth1
  }
}
`), nil)
	var devs [][]string
	for _, i := range got.Instances {
		var row []string
		for _, a := range i.Addresses() {
			row = append(row, a.Dev)
		}
		devs = append(devs, row)
	}
	want := [][]string{{"vrrp.51", "eth0", "eth1"}, {"eth0", "vrrp.52", "vrrp1.52"}, {"vrrp.53", "vrrp.53", "vrrp6.53", "vrrp6.53"}}
	if d := cmp.Diff(want, devs); d != "" {
		t.Errorf("(-want +got):\n%s", d)
	}
	for _, v := range got.Instances[2].Virtuals {
		if !v.Dual || v.MAC != (netif.MAC{2, 0, 0, 0x11, 0x22, 0x33}) {
			t.Errorf("%s has MAC %s, both families: %t", v, v.MAC, v.Dual)
		}
	}
}

func hasTracker(i *vrrp.InstanceConfig, id string) bool {
	for _, tr := range i.Trackers {
		if string(tr.ID) == id {
			return true
		}
	}
	return false
}

func TestRulesAndRoutesKeepEveryOption(t *testing.T) {
	got, notes := VRRP(load(t, `
vrrp_instance A {
  interface eth0
  virtual_router_id 51
  virtual_ipaddress { 10.9.0.100 }
  virtual_rules {
    from 10.9.0.1 ipproto tcp sport 1000-2000 dport 80-80 table 100 priority 5
    from 10.9.0.2 uidrange 5-9 fwmark 8/15 tunnel-id 77 suppress_ifgroup 4 table 100 priority 6
    from 10.9.0.3 realms 1/2 table 100 priority 7
    from 10.9.0.4 goto 600 priority 8
  }
  virtual_routes {
    192.168.0.0/24 via 10.9.0.1 mtu lock 1400 initcwnd 20 rtt 10ms congctl cubic
    fd05::/64 via fd00::1 pref high
    192.168.1.0/24 encap ip id 7 dst 10.9.0.2 ttl 5 dev eth0
    192.168.2.0/24 nexthop via 10.9.0.1 encap mpls 100/200 nexthop via 10.9.0.2 weight 3
  }
}
`), nil)
	if len(notes) != 0 || len(got.Instances) != 1 {
		t.Fatalf("notes %v", notes)
	}
	from := func(s string) netip.Prefix { return netip.MustParsePrefix(s + "/32") }
	wantRules := []netif.Rule{
		{From: from("10.9.0.1"), Table: 100, Priority: 5, IPProto: 6, SPort: [2]uint16{1000, 2000}, DPort: [2]uint16{80, 80}},
		{From: from("10.9.0.2"), Table: 100, Priority: 6, Mark: 8, Mask: 15,
			UIDs: [2]uint32{5, 9}, HasUIDs: true, TunnelID: 77, Suppress: netif.SuppressIfs{Group: 4, Set: true}},
		{From: from("10.9.0.3"), Table: 100, Priority: 7, Realms: 1<<16 | 2},
		{From: from("10.9.0.4"), Priority: 8, Action: unix.FR_ACT_GOTO, Goto: 600},
	}
	if diff := cmp.Diff(wantRules, got.Instances[0].Rules, cmp.Comparer(func(a, b netip.Prefix) bool { return a == b })); diff != "" {
		t.Errorf("rules (-want +got):\n%s", diff)
	}
	wantRoutes := []netif.Route{
		{Dst: netip.MustParsePrefix("192.168.0.0/24"), Via: netip.MustParseAddr("10.9.0.1"), Type: unix.RTN_UNICAST, CongCtl: "cubic", Metrics: []netif.Metric{
			{Kind: unix.RTAX_MTU, Value: 1400, Locked: true}, {Kind: unix.RTAX_RTT, Value: 1600}, {Kind: unix.RTAX_INITCWND, Value: 20}}},
		{Dst: netip.MustParsePrefix("fd05::/64"), Via: netip.MustParseAddr("fd00::1"), V6: true, Type: unix.RTN_UNICAST, Pref: netif.PrefHigh},
		{Dst: netip.MustParsePrefix("192.168.1.0/24"), Dev: "eth0", Type: unix.RTN_UNICAST, Encap: netif.Encap{Kind: netif.EncapIP, ID: 7,
			Dst: netip.MustParseAddr("10.9.0.2"), TTL: 5, Has: netif.EncapHasID | netif.EncapHasTTL}},
		{Dst: netip.MustParsePrefix("192.168.2.0/24"), Type: unix.RTN_UNICAST, NextHops: []netif.NextHop{
			{Via: netip.MustParseAddr("10.9.0.1"), Weight: 1, Encap: netif.Encap{Kind: netif.EncapMPLS, Labels: []uint32{100, 200}}},
			{Via: netip.MustParseAddr("10.9.0.2"), Weight: 3}}},
	}
	if diff := cmp.Diff(wantRoutes, got.Instances[0].Routes, cmp.Comparer(cmpAddr), cmp.Comparer(func(a, b netip.Prefix) bool { return a == b })); diff != "" {
		t.Errorf("routes (-want +got):\n%s", diff)
	}
}

// keepalived 2.2.7 avoids the names of other interfaces, and reuses an interface of its own.
func TestVirtualInterfaceNamesAvoidCollisions(t *testing.T) {
	vmac := func(name string, parent int, v6 bool) netif.Link {
		return netif.Link{Name: name, Kind: netif.MACVLAN, HardwareAddr: netif.VirtualMAC(51, v6), Parent: parent}
	}
	eth0, dummy := netif.Link{Name: "eth0", Index: 2, Kind: "veth"}, netif.Link{Name: "vrrp.51", Kind: "dummy"}
	for _, c := range []struct {
		what, words, vip string
		on               Machine
		want             string
	}{
		{"nothing there", "", "10.9.0.100", Machine{Links: []netif.Link{eth0}}, "vrrp.51"},
		{"the name is taken", "", "10.9.0.100", Machine{Links: []netif.Link{eth0, dummy}}, "vrrp1.51"},
		{"taken, IPv6", "", "fe80::100", Machine{Links: []netif.Link{eth0, dummy}}, "vrrp6.51"},
		{"the configured one is taken", "lb0", "10.9.0.100", Machine{Links: []netif.Link{eth0, {Name: "lb0", Kind: "bridge"}}}, "vrrp.51"},
		{"left by an earlier run", "", "10.9.0.100", Machine{Links: []netif.Link{eth0, vmac("vrrp.51", 2, false)}}, "vrrp.51"},
		{"still there when the name is free again", "", "10.9.0.100", Machine{Links: []netif.Link{eth0, vmac("vrrp1.51", 2, false)}}, "vrrp1.51"},
		{"that of another parent", "", "10.9.0.100", Machine{Links: []netif.Link{eth0, vmac("vrrp1.51", 3, false)}}, "vrrp.51"},
		{"another MAC after a reload", "lb0 02:00:00:00:00:07", "10.9.0.100", Machine{
			Links: []netif.Link{eth0, vmac("lb0", 2, false)}, Made: []netif.Virtual{{Name: "lb0"}},
		}, "lb0"},
	} {
		got, _ := VRRPOn(load(t, "vrrp_instance A {\n  interface eth0\n  virtual_router_id 51\n  use_vmac "+c.words+"\n  virtual_ipaddress {\n    "+c.vip+"\n  }\n}\n"), nil, &c.on)
		if name := got.Instances[0].Virtuals[0].Name; name != c.want || got.Instances[0].VIPs[0].Dev != name {
			t.Errorf("%s: %s, the address on %s, want %s", c.what, name, got.Instances[0].VIPs[0].Dev, c.want)
		}
	}
}
