package e2e

import (
	"fmt"
	"net/netip"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/keepmesh/keepmesh/lab"
	"github.com/keepmesh/keepmesh/netif"
)

// virtuals is a host's configuration with every kind of virtual interface.
const virtuals = `
global_defs {
    nftables mytable
    nftables_priority -7
    nftables_counters
    nftables_ifindex
    vmac_prefix vm
    vmac_addr_prefix va
}
vrrp_instance V1 {
    interface eth0
    virtual_router_id 51
    use_vmac
    virtual_ipaddress {
        10.9.0.51/24
    }
    virtual_ipaddress_excluded {
        10.8.0.51/24 dev eth1
    }
}
vrrp_instance V2 {
    interface eth0
    virtual_router_id 52
    use_vmac mine.52 02:00:00:11:22:33
    vmac_xmit_base
    virtual_ipaddress {
        10.9.0.52/24
    }
}
vrrp_instance V3 {
    interface eth0
    virtual_router_id 51
    use_vmac
    virtual_ipaddress {
        fe80::51/64
        fd09::151/64
    }
}
vrrp_instance V4 {
    interface eth0
    virtual_router_id 54
    use_vmac_addr
    virtual_ipaddress {
        10.9.0.54/24
    }
    virtual_ipaddress_excluded {
        fd09::54/64
        10.8.0.54/24 dev eth1
    }
}
vrrp_instance V5 {
    interface eth0
    virtual_router_id 55
    virtual_ipaddress {
        10.9.0.55/24 use_vmac
        10.9.0.155/24
    }
}
vrrp_instance V6 {
    interface eth0
    virtual_router_id 56
    use_vmac
    no_accept
    virtual_ipaddress {
        10.9.0.56/24
    }
}
vrrp_instance V7 {
    interface eth0
    virtual_router_id 57
    no_accept
    virtual_ipaddress {
        fe80::57/64
        fd09::57/64
    }
}
`

// virtualState returns the user-visible state of virtual interfaces.
func (w *world) virtualState(h *lab.Host) map[string][]string {
	w.t.Helper()
	script := `ip -d -o link show type macvlan | sed 's/^[0-9]*: //; s/promiscuity.*macvlan/macvlan/; s/numtxqueues.*//'
echo =addresses
ip -o addr | sed 's/^[0-9]*: //; s/valid_lft.*//' | grep -v ' lo ' | grep -v ' fe80::.*:fe'
echo =settings
for i in $(ls /proc/sys/net/ipv4/conf); do for s in arp_ignore arp_filter accept_local promote_secondaries rp_filter; do echo $i $s $(cat /proc/sys/net/ipv4/conf/$i/$s); done; done
for i in $(ls /proc/sys/net/ipv6/conf); do for s in disable_ipv6 addr_gen_mode; do echo $i $s $(cat /proc/sys/net/ipv6/conf/$i/$s); done; done
echo =filter
nft list ruleset`
	out := map[string][]string{}
	part := "links"
	for line := range strings.SplitSeq(w.run(h, "sh", "-c", script).Stdout, "\n") {
		line = strings.TrimSpace(volatileFilter.ReplaceAllString(line, ""))
		if part == "addresses" {
			line = addressMark.ReplaceAllString(line, "")
		}
		switch {
		case strings.HasPrefix(line, "="):
			part = line[1:]
		case strings.HasPrefix(line, "eth1 rp_filter"): // keepalived handles this for only one parent interface
		case line != "":
			out[part] = append(out[part], line)
		}
	}
	for _, sorted := range []string{"links", "addresses", "settings"} {
		slices.Sort(out[sorted])
	}
	return out
}

// volatileFilter matches what differs between runs: counters, the program's name and the host's own
// address.
var volatileFilter = regexp.MustCompile(`packets \d+ bytes \d+| # progname \S+|\\|fe80::\S+:fe\S+ `)

// since23 adjusts the state of keepalived 2.2.7 to that of later releases, in which an IPv6 VMAC
// does not answer for its parent's addresses.
func since23(state map[string][]string) map[string][]string {
	lines := func(list []string, pairs ...string) []string {
		return strings.Split(strings.NewReplacer(pairs...).Replace(strings.Join(list, "\n")), "\n")
	}
	state["settings"] = lines(state["settings"], "va.54 arp_ignore 0", "va.54 arp_ignore 1", "vm6.51 arp_ignore 0", "vm6.51 arp_ignore 1")
	const own, solicit = `elements = { "vm6.51", "va.54" }` + "\n}\n", `icmpv6 type nd-router-solicit meta oifkind "macvlan" oif @vmac_set counter  drop` + "\n"
	state["filter"] = lines(state["filter"],
		own, own+`set mld-report {
type icmpv6_type
flags constant
elements = { mld-listener-report,
mld-listener-done,
mld2-listener-report }
}
set answers {
type icmpv6_type
flags constant
elements = { echo-reply,
nd-neighbor-advert }
}
set parent_link_local {
type ipv6_addr . iface_index
elements = { . "vm6.51" }
}
`,
		"type mld2-listener-report", "type @mld-report",
		solicit, solicit+"icmpv6 type @answers ip6 saddr . oif @parent_link_local counter  drop\n")
	return state
}

// The same configuration gives the same interfaces, addresses, sysctls and nftables rules under
// both programs. Unlike keepalived, keepmesh restores everything when it stops.
func TestVirtualInterfacesMatchKeepalived(t *testing.T) {
	t.Parallel()
	lab.Require(t, lab.Netns, lab.Root, lab.Keepalived)
	w := newWorld(t, "a", "b")
	seen := map[string]map[string][]string{}
	for n, program := range []string{"keepalived", "keepmesh"} {
		h := w.hostWith(program, lab.HostOptions{
			Sysctls: map[string]string{
				"net.ipv6.conf.default.accept_dad": "0", "net.ipv6.conf.all.disable_ipv6": "0", "net.ipv4.conf.all.rp_filter": "1",
			},
			Interfaces: []lab.Iface{
				{Name: "eth0", Addr: mustPrefix("10.9.0.1/24"), More: []netip.Prefix{mustPrefix("fd09::1/64")}, Switch: "ab"[n : n+1]},
				{Name: "eth1", Addr: mustPrefix("10.8.0.1/24"), Switch: "ab"[n : n+1]},
			},
		})
		before := w.virtualState(h)
		p := programs[program](w, h, virtuals)
		w.eventually("the last address of "+program, func() bool {
			s := strings.Join(w.virtualState(h)["addresses"], "\n")
			for _, a := range []string{"10.9.0.51", "10.9.0.52", "fd09::151", "10.8.0.54", "10.9.0.155", "10.9.0.56", "fd09::57"} {
				if !strings.Contains(s, a+"/") {
					return false
				}
			}
			return true
		}, func() string { return fmt.Sprint(w.virtualState(h), p.Output()) })
		seen[program] = w.virtualState(h)
		w.stop(p)
		after := w.virtualState(h)
		if program == "keepmesh" {
			if d := cmp.Diff(before, after); d != "" {
				t.Errorf("it leaves behind (-before +after):\n%s", d)
			}
		}
	}
	if d := cmp.Diff(since23(seen["keepalived"]), seen["keepmesh"]); d != "" {
		t.Errorf("(-keepalived +keepmesh):\n%s", d)
	}
}

// Both sides use virtual MACs, with each program as the preferred one. The address moves, the MAC
// stays, no packet is rejected, and a no_accept address does not answer pings.
func TestVirtualMACsBesideKeepalived(t *testing.T) {
	t.Parallel()
	for _, six := range []bool{false, true} {
		for _, base := range []bool{false, true} {
			name := map[bool]string{false: "IPv4", true: "IPv6"}[six] + map[bool]string{true: " vmac_xmit_base"}[base]
			t.Run(name, func(t *testing.T) {
				beside(t, func(t *testing.T, w *world, first, second starter) {
					conf := func(self, priority int) string {
						return v3{self: self, priority: priority, interval: "0.1", six: six,
							extra: "use_vmac\n    no_accept" + map[bool]string{true: "\n    vmac_xmit_base"}[base]}.String()
					}
					vip := v3{six: six}.vip()
					a, b, client := w.dual(1), w.dual(2), w.dual(9)
					c := w.capture()
					q := second(w, b, conf(2, 100))
					w.holds(vip, "n2")
					p := first(w, a, conf(1, 150))
					w.holds(vip, "n1")
					mac := w.macOf(client, vip)
					if want := map[bool]string{false: "00:00:5e:00:01:33", true: "00:00:5e:00:02:33"}[six]; mac != want {
						t.Errorf("n1 answers with %s, want %s", mac, want)
					}
					if code, _ := w.code(client, "ping", "-c", "1", "-W", "1", vip); code == 0 {
						t.Error("a no_accept address answers a ping")
					}
					w.stop(p)
					w.holds(vip, "n2")
					if again := w.macOf(client, vip); again != mac {
						t.Errorf("n2 answers with %s, n1 did with %s", again, mac)
					}
					w.preemptedAndReturned(100 * time.Millisecond)
					w.judged(c)
					w.quiet(p, q)
				})
			})
		}
	}
}

// macOf returns the link-layer address that a host learns for an address.
func (w *world) macOf(h *lab.Host, address string) string {
	w.t.Helper()
	w.run(h, "ip", "neigh", "flush", "all")
	var text string
	w.eventually("the link-layer address of "+address, func() bool {
		_, _ = w.code(h, "ping", "-c", "1", "-W", "1", address)
		text = w.run(h, "ip", "neigh", "show", address).Stdout
		return strings.Contains(text, "lladdr")
	}, func() string { return text })
	return regexp.MustCompile(`lladdr (\S+)`).FindStringSubmatch(text)[1]
}

// A virtual interface that is set down or deleted is restored at once with its addresses. Adverts
// are still sent and received on it.
func TestVirtualInterfaceDeletedOrSwitchedOffComesBack(t *testing.T) {
	t.Parallel()
	for _, six := range []bool{false, true} {
		t.Run(map[bool]string{false: "IPv4", true: "IPv6"}[six], func(t *testing.T) {
			t.Parallel()
			lab.Require(t, lab.Keepalived)
			w := newWorld(t)
			a, b := w.dual(1), w.dual(2)
			conf := v3{self: 1, priority: 100, interval: "0.2", six: six, extra: "use_vmac\n    virtual_routes {\n        172.16.0.0/12 via 10.9.0.254\n    }"}
			const dev = "vrrp.51"
			p := w.keepmesh(a, conf.String())
			w.holds(conf.vip(), "n1")
			begin := lab.Now()
			for _, command := range []string{"ip link set " + dev + " down", "ip link del " + dev} {
				at := lab.Now()
				w.run(a, strings.Fields(command)...)
				w.eventually("the address after "+command, func() bool {
					_, addresses := w.code(a, "ip", "-o", "addr", "show", "dev", dev) // fails while it is missing
					return strings.Contains(addresses, conf.vip()) && strings.Contains(w.run(a, "ip", "link", "show", "dev", dev).Stdout, "UP,LOWER_UP")
				}, p.Output)
				w.from(t, at, "n1", 51, 100)
				w.from(t, lab.Now(), "n1", 51, 100)
			}
			if got := w.sequence(begin, 51); !slices.Equal(got, []string{"n1 100"}) {
				t.Errorf("the repair caused a transition: %v", got)
			}
			other := conf
			other.self, other.priority, other.extra = 2, 150, "use_vmac"
			q := w.keepalived(b, other.String())
			w.holds(conf.vip(), "n2")
			w.inState(a, "VI_1", "BACKUP")
			w.stop(q)
			w.holds(conf.vip(), "n1")
		})
	}
}

// A link-local address that a reload removes must not become the source address of a virtual
// interface that the same reload creates, because another node may hold it from then on.
func TestReloadDoesNotReuseARemovedVirtualAddress(t *testing.T) {
	t.Parallel()
	lab.Require(t, lab.Netns)
	w := newWorld(t)
	h := w.host("n1", "eth0", "10.9.0.1/24")
	p := w.keepmesh(h, quick("VI_1", 51, 100, "", "fe80::51/64"))
	w.eventually("fe80::51", func() bool { return w.sees(h, "ip addr", "fe80::51/64") }, p.Output)
	w.reload(h, p, quick("VI_2", 52, 100, "use_vmac", "fe80::52/64"))
	w.eventually("fe80::52", func() bool { return w.sees(h, "ip addr", "fe80::52/64") }, p.Output)
	if w.sees(h, "ip addr", "fe80::51/64") {
		t.Errorf("the previous address is still there:\n%s", w.run(h, "ip", "addr").Stdout)
	}
}

// An IPv6 VMAC works over an interface without a link-local address, as with systemd-networkd's
// LinkLocalAddressing=no. Until the interface gets one, the adverts' source is derived from its
// MAC.
func TestVMACOverAnInterfaceWithoutLinkLocalAddress(t *testing.T) {
	t.Parallel()
	lab.Require(t, lab.Netns)
	w := newWorld(t)
	a := w.hostWith("n1", lab.HostOptions{
		Sysctls:    map[string]string{"net.ipv6.conf.default.addr_gen_mode": "1"},
		Interfaces: []lab.Iface{{Name: "eth0", Addr: mustPrefix("10.9.0.1/24")}},
	})
	if w.sees(a, "ip addr show dev eth0", "fe80:") {
		t.Fatal("eth0 has a link-local address")
	}
	p := w.keepmesh(a, quick("VI_1", 51, 100, "use_vmac", "fe80::51/64"))
	const on = "vrrp.51    inet6 "
	vmac := func(source string) func() bool {
		return func() bool {
			return w.sees(a, "ip -o addr", on+"fe80::51/64") && w.sees(a, "ip -o addr", on+source)
		}
	}
	mac := netif.MAC(a.MAC(0)).LinkLocal().String() + "/64"
	w.eventually("the addresses", vmac(mac), p.Output)
	w.run(a, "ip", "addr", "add", "fe80::aa/64", "dev", "eth0", "nodad")
	w.eventually("the new source address", vmac("fe80::aa/64"), p.Output)
	if w.sees(a, "ip -o addr", on+mac) {
		t.Errorf("%s is still there", mac)
	}
	w.run(a, "ip", "addr", "del", "fe80::aa/64", "dev", "eth0")
	w.eventually("the first source address", vmac(mac), p.Output)
	if strings.Contains(p.Output(), "FAULT") {
		t.Error("it was in FAULT")
	}
}
