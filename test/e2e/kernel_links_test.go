package e2e

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/lab"
)

// twoPorts returns a host with eth0 for VRRP and a second interface, eth1.
func (w *world) twoPorts(number int) *lab.Host {
	w.t.Helper()
	return w.hostWith(fmt.Sprintf("n%d", number), lab.HostOptions{Interfaces: []lab.Iface{
		{Name: "eth0", Addr: mustPrefix(fmt.Sprintf("10.9.0.%d/24", number)), Switch: "lan"},
		{Name: "eth1", Addr: mustPrefix(fmt.Sprintf("10.8.0.%d/24", number)), Switch: "other"},
	}})
}

// compared runs a test with each program alone and compares what it returns.
func compared(t *testing.T, run func(t *testing.T, program string) []string) {
	t.Parallel()
	lab.Require(t, lab.Netns, lab.Keepalived)
	seen := map[string][]string{}
	for _, program := range []string{"keepalived", "keepmesh"} {
		seen[program] = run(t, program)
	}
	if d := cmp.Diff(seen["keepalived"], seen["keepmesh"]); d != "" {
		t.Errorf("(-keepalived +keepmesh):\n%s", d)
	}
}

// Static objects are restored after a deletion and when their interface comes back. While it is
// down, only the members of their track_group are in FAULT.
func TestStaticObjectsAndTheirTrackGroup(t *testing.T) {
	compared(t, func(t *testing.T, program string) []string {
		w := newWorld(t, "lan", "other")
		a := w.twoPorts(1)
		p := programs[program](w, a, `
track_group G {
    group {
        VI_1
    }
}
static_ipaddress {
    10.8.0.77/24 dev eth1 track_group G
    10.9.0.78/24 dev eth0 no_track
}
static_routes {
    172.20.0.0/16 via 10.8.0.254 dev eth1 track_group G
}
static_rules {
    from 10.8.0.77 iif eth1 table 99 priority 99 track_group G
    from 10.8.0.78 table 99 priority 98 no_track
}
`+quick("VI_1", 51, 100, "", "10.9.0.100/24")+quick("VI_2", 52, 100, "", "10.9.0.101/24"))
		w.holds("10.9.0.100", "n1")
		w.holds("10.9.0.101", "n1")
		there := func() bool {
			return w.sees(a, "ip addr", "10.8.0.77/24") && w.sees(a, "ip route", "172.20.0.0/16 via 10.8.0.254 dev eth1 proto keepalived") && w.sees(a, "ip rule", "99:")
		}
		w.eventually("all static objects", there, p.Output)
		for _, command := range []string{"ip addr del 10.8.0.77/24 dev eth1", "ip route del 172.20.0.0/16", "ip rule del priority 99", "ip addr del 10.9.0.78/24 dev eth0", "ip rule del priority 98"} {
			w.run(a, strings.Fields(command)...)
		}
		w.eventually("all static objects again", there, p.Output)
		w.still("10.9.0.100", "n1")

		begin := w.from(t, w.from(t, lab.Now(), "n1", 51, 100).At, "n1", 52, 100).At
		w.from(t, begin, "n1", 51, 100) // the first advert of the compared sequence
		w.run(a, "ip", "link", "set", "eth1", "down")
		w.from(t, begin, "n1", 51, 0)
		w.holds("10.9.0.100")
		w.run(a, "ip", "link", "set", "eth1", "up")
		w.holds("10.9.0.100", "n1")
		w.holds("10.9.0.101", "n1")
		w.eventually("the objects that were lost with the interface", there, p.Output)
		if w.sees(a, "ip addr", "10.9.0.78") || w.sees(a, "ip rule", "98:") {
			t.Errorf("%s restores untracked objects", program)
		}
		w.stop(p)
		if there() || w.sees(a, "ip addr", "10.8.0.77") || w.sees(a, "ip rule", "99:") {
			t.Errorf("%s leaves static objects behind", program)
		}
		return []string{strings.Join(w.sequence(begin, 51), ", "), strings.Join(w.sequence(begin, 52), ", ")}
	})
}

// The interfaces named by addresses, routes and rules are tracked, even if track_interface gives
// them a weight.
func TestInterfacesOfAddressesRoutesAndRulesAreTracked(t *testing.T) {
	compared(t, func(t *testing.T, program string) []string {
		w := newWorld(t, "lan", "other")
		a := w.twoPorts(1)
		weighted := "track_interface {\n        eth1 weight -20\n    }"
		programs[program](w, a,
			quick("VI_1", 51, 100, weighted, "10.9.0.100/24", "10.8.0.100/24 dev eth1")+
				quick("VI_2", 52, 100, weighted, "10.9.0.101/24", "10.8.0.101/24 dev eth1 no_track")+
				quick("VI_3", 53, 100, "virtual_routes {\n        172.16.0.0/12 via 10.8.0.254 dev eth1\n    }", "10.9.0.102/24")+
				quick("VI_4", 54, 100, "virtual_rules {\n        iif eth1 table 100 priority 500\n    }", "10.9.0.103/24")+
				quick("VI_5", 55, 100, "virtual_routes {\n        172.17.0.0/16 via 10.8.0.254 dev eth1 no_track\n    }", "10.9.0.104/24"))
		for n := range 5 {
			w.holds(fmt.Sprintf("10.9.0.%d", 100+n), "n1")
		}
		begin := w.from(t, lab.Now(), "n1", 51, 100).At - 1
		fault, err := a.CarrierDown("eth1")
		if err != nil {
			t.Fatal(err)
		}
		for _, vrid := range []uint8{51, 53, 54} {
			w.from(t, begin, "n1", vrid, 0)
		}
		w.from(t, begin, "n1", 52, 80)
		w.undo(fault)
		for n := range 5 {
			w.holds(fmt.Sprintf("10.9.0.%d", 100+n), "n1")
		}
		w.from(t, lab.Now(), "n1", 52, 100)
		var out []string
		for vrid := uint8(51); vrid <= 55; vrid++ {
			// One more advert may or may not be sent before the carrier is lost.
			out = append(out, fmt.Sprintf("%d: %s", vrid, strings.TrimPrefix(strings.Join(w.sequence(begin, vrid), ", "), "n1 100, ")))
		}
		return out
	})
}

// With interface_up_down_delays, a short outage is ignored, and a long one and the recovery each
// count only after their delay. After the short outage the addresses are announced again, because
// switches have forgotten them.
func TestInterfaceDelays(t *testing.T) {
	compared(t, func(t *testing.T, program string) []string {
		w := newWorld(t)
		a := w.host("n1", "eth0", "10.9.0.1/24")
		p := programs[program](w, a, "interface_up_down_delays {\n    eth0 1.5 1\n}\n"+
			edit(t, quick("VI_1", 51, 100, "garp_master_delay 0", "10.9.0.100/24"), "advert_int 0.1", "advert_int 1"))
		w.holds("10.9.0.100", "n1")
		begin := w.from(t, lab.Now(), "n1", 51, 100).At - 1
		fault, err := a.CarrierDown("eth0")
		if err != nil {
			t.Fatal(err)
		}
		w.pass(500 * time.Millisecond)
		back := lab.Now()
		w.undo(fault)
		if program == "keepmesh" {
			w.eventually("the announcement after the loss", func() bool { return w.announced(back, "n1", mustAddr("10.9.0.100")) > 0 }, p.Output)
		}
		w.from(t, back, "n1", 51, 100)
		if fault, err = a.CarrierDown("eth0"); err != nil {
			t.Fatal(err)
		}
		down := lab.Now()
		w.holds("10.9.0.100")
		if took := lab.Now() - down; took < time.Second {
			t.Errorf("%s gave the address up after %s", program, took)
		}
		w.undo(fault)
		up := lab.Now()
		back = w.from(t, up, "n1", 51, 100).At
		// The delay of a second, three intervals and a skew.
		if took := back - up; took < 4*time.Second {
			t.Errorf("%s came back after %s", program, took)
		}
		return w.sequence(begin, 51)
	})
}

// linkbeat_use_polling, globally or in an instance, polls the driver of the instance's own
// interface.
func TestPollingOfTheInstancesOwnInterface(t *testing.T) {
	t.Parallel()
	for name, x := range map[string][2]string{"all": {"linkbeat_use_polling\n", ""}, "instance": {"", "linkbeat_use_polling"}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := newWorld(t)
			a := w.host("n1", "eth0", "10.9.0.1/24")
			p := w.keepmesh(a, x[0]+quick("VI_1", 51, 100, x[1], "10.9.0.100/24"))
			w.holds("10.9.0.100", "n1")
			fault, err := a.CarrierDown("eth0")
			if err != nil {
				t.Fatal(err)
			}
			w.says(p, `driver reports a carrier change.*iface=eth0 up=false`)
			w.undo(fault)
			w.says(p, `driver reports a carrier change.*iface=eth0 up=true`)
			w.holds("10.9.0.100", "n1")
		})
	}
}

// A reload that changes static objects changes these alone.
func TestReloadOfStaticObjects(t *testing.T) {
	t.Parallel()
	w := newWorld(t, "lan", "other")
	a := w.twoPorts(1)
	instance := quick("VI_1", 51, 100, "", "10.9.0.100/24")
	conf := `static_ipaddress {
    10.8.0.77/24 dev eth1
    10.8.0.78/24 dev eth1
}
static_routes {
    172.20.0.0/16 via 10.8.0.254 dev eth1
}
static_rules {
    from 10.8.0.77 table 99 priority 99
}
` + instance
	p := w.keepmesh(a, conf)
	w.holds(pairVIP, "n1")
	w.eventually("the rule", func() bool { return w.sees(a, "ip rule", "99:") }, p.Output)
	begin := w.from(t, lab.Now(), "n1", 51, 100).At
	w.reload(a, p, edit(t, conf, "10.8.0.78/24", "10.8.0.79/24", "172.20.0.0/16", "172.21.0.0/16", "priority 99", "priority 98"))
	w.eventually("the new objects", func() bool {
		return w.sees(a, "ip addr", "10.8.0.79/24") && w.sees(a, "ip route", "172.21.0.0/16") && w.sees(a, "ip rule", "98:")
	}, p.Output)
	if w.sees(a, "ip addr", "10.8.0.78") || w.sees(a, "ip route", "172.20.0.0") || w.sees(a, "ip rule", "99:") || !w.sees(a, "ip addr", "10.8.0.77/24") {
		t.Errorf("after the reload:\n%s", w.run(a, "sh", "-c", "ip addr; ip route; ip rule").Stdout)
	}
	w.reload(a, p, instance)
	w.eventually("no static object", func() bool { return !w.sees(a, "ip addr", "10.8.0.7") && !w.sees(a, "ip rule", "98:") }, p.Output)
	w.from(t, lab.Now(), "n1", 51, 100)
	if got := w.sequence(begin, 51); !slices.Equal(got, []string{"n1 100"}) {
		t.Errorf("the reloads caused a transition: %v", got)
	}
}

// linkbeat_interfaces polls the driver for the carrier.
func TestLinkbeatQueriesTheDriver(t *testing.T) {
	compared(t, func(t *testing.T, program string) []string {
		w := newWorld(t, "lan", "other")
		a := w.twoPorts(1)
		p := programs[program](w, a, "linkbeat_interfaces {\n    eth1 ETHTOOL\n}\n"+
			quick("VI_1", 51, 100, "track_interface {\n        eth1\n    }", "10.9.0.100/24"))
		w.holds("10.9.0.100", "n1")
		begin := w.from(t, lab.Now(), "n1", 51, 100).At - 1
		fault, err := a.CarrierDown("eth1")
		if err != nil {
			t.Fatal(err)
		}
		w.holds("10.9.0.100")
		if program == "keepmesh" {
			w.says(p, `driver reports a carrier change.*iface=eth1 up=false.*ETHTOOL`)
		}
		back := lab.Now()
		w.undo(fault)
		w.from(t, back, "n1", 51, 100)
		return w.sequence(begin, 51)
	})
}

// A route that this kernel does not support keeps the instance in FAULT with a reason, and the peer
// without that route serves the address.
func TestRouteThatTheKernelLacksIsAFault(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	a, b := w.host("n1", "eth0", "10.9.0.1/24"), w.host("n2", "eth0", "10.9.0.2/24")
	kinds := []string{"mpls 100", "ila 1:2:3:4"}
	lacks := slices.IndexFunc(kinds, func(kind string) bool {
		_, text := w.code(a, "sh", "-c", "ip route add 172.16.0.0/12 encap "+kind+" via 10.9.0.254; ip route del 172.16.0.0/12")
		return strings.Contains(text, "not supported")
	})
	if lacks < 0 {
		t.Log("this kernel has every encapsulation: the route must be there")
		w.keepmesh(a, quick("VI_1", 51, 150, "virtual_routes {\n        172.16.0.0/12 encap mpls 100 via 10.9.0.254\n    }", "10.9.0.100/24"))
		w.eventually("the route", func() bool { return w.sees(a, "ip route", "encap mpls") }, func() string { return "" })
		return
	}
	route := "virtual_routes {\n        172.16.0.0/12 encap " + kinds[lacks] + " via 10.9.0.254\n    }"
	p := w.keepmesh(a, quick("VI_1", 51, 150, route, "10.9.0.100/24"))
	w.keepmesh(b, quick("VI_1", 51, 100, "", "10.9.0.100/24"))
	i := w.reports(a, "VI_1", "to be in FAULT", func(i *status.Instance) bool { return i.State == "FAULT" })
	if !strings.Contains(i.Reason, "encapsulation type not supported") || !strings.Contains(i.Reason, "172.16.0.0/12") {
		t.Errorf("the reason is %q", i.Reason)
	}
	w.holds(pairVIP, "n2")
	w.reload(a, p, quick("VI_1", 51, 150, "", "10.9.0.100/24"))
	w.holds(pairVIP, "n1")
}

// Multicast being off on an interface is reported, and a holder keeps its address.
func TestMulticastSwitchedOffIsNamed(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	a := w.host("n1", "eth0", "10.9.0.1/24")
	w.run(a, "ip", "link", "set", "eth0", "multicast", "off")
	p := w.keepmesh(a, quick("VI_1", 51, 100, "", "10.9.0.100/24"))
	i := w.reports(a, "VI_1", "to be in FAULT", func(i *status.Instance) bool { return i.State == "FAULT" })
	if !strings.Contains(i.Reason, "ip link set eth0 multicast on") {
		t.Errorf("the reason is %q", i.Reason)
	}
	w.run(a, "ip", "link", "set", "eth0", "multicast", "on")
	w.holds(pairVIP, "n1")
	w.run(a, "ip", "link", "set", "eth0", "multicast", "off")
	w.eventually("an alarm", func() bool {
		_, text := w.code(a, binary, "events", "--run-dir", lab.RunDir)
		return strings.Contains(text, "ALARM") && strings.Contains(text, "multicast is switched off on interface eth0")
	}, p.Output)
	w.still(pairVIP, "n1")
}

// An interface is renamed, deleted and recreated. Nothing of ours stays on the renamed interface,
// and the instance serves again once the name exists.
func TestInterfaceRenamedAndRecreated(t *testing.T) {
	t.Parallel()
	for _, vmac := range []bool{false, true} {
		t.Run(map[bool]string{false: "plain", true: "use_vmac"}[vmac], func(t *testing.T) {
			t.Parallel()
			w := newWorld(t)
			a := w.host("n1", "eth0", "10.9.0.1/24")
			b := w.host("n2", "eth0", "10.9.0.2/24")
			make7 := func() {
				w.run(a, "sh", "-c", "ip link add eth7 type veth peer name peer7 && ip link set eth7 up && ip link set peer7 up && ip addr add 10.7.0.1/24 dev eth7")
			}
			make7()
			own := quick("VI_7", 57, 100, map[bool]string{true: "use_vmac"}[vmac], "10.7.0.100/24")
			p := w.keepmesh(a, "global_defs {\n    dynamic_interfaces allow_if_changes\n}\n"+
				quick("VI_1", 51, 150, "", "10.9.0.100/24")+edit(t, own, "interface eth0", "interface eth7"))
			w.keepmesh(b, quick("VI_1", 51, 100, "", "10.9.0.100/24"))
			w.holds(pairVIP, "n1")
			w.inState(a, "VI_7", "MASTER")
			begin := lab.Now()

			w.run(a, "sh", "-c", "ip link set eth7 name eth8")
			i := w.inState(a, "VI_7", "FAULT")
			if !strings.Contains(i.Reason, "eth7 does not exist") {
				t.Errorf("the reason is %q", i.Reason)
			}
			w.eventually("the address to be gone", func() bool { return !w.sees(a, "ip -o addr", "10.7.0.100") }, p.Output)
			w.run(a, "ip", "link", "set", "eth8", "name", "eth7")
			w.inState(a, "VI_7", "MASTER")
			w.eventually("the address on eth7 again", func() bool { return w.sees(a, "ip -o addr", "10.7.0.100/24") }, p.Output)

			w.run(a, "ip", "link", "del", "eth7")
			w.inState(a, "VI_7", "FAULT")
			make7()
			w.inState(a, "VI_7", "MASTER")
			w.eventually("the address on the new eth7", func() bool { return w.sees(a, "ip -o addr", "10.7.0.100/24") }, p.Output)
			w.advertisesAlone(t, begin, lab.Now(), "n1", 51)
			w.stop(p)
			if w.sees(a, "ip -o addr", "10.7.0.100") || w.sees(a, "ip -o link", "vrrp.57") {
				t.Error("something is left behind")
			}
		})
	}
}
