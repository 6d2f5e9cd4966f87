package guest

import (
	"fmt"
	"net/netip"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/keepmesh/keepmesh/lab"
)

// place is a kind of interface that a VRRP instance can run on.
type place struct {
	name      string
	prepare   []string // commands, with N/ for the number of the host
	iface     string
	statement string // an extra line of the instance; number expands N/, N; and P;
	instead   string // replaces the interface line, for keepmesh only
}

var (
	vlan = []string{"ip link add link eth0 name eth0.5 type vlan id 5", "ip addr add 10.5.0.N/24 dev eth0.5", "ip link set eth0.5 up"}
	vrf  = []string{"ip link add red type vrf table 10", "ip link set red up", "ip link set eth0 master red"}
)

var places = []place{
	{"VLAN", vlan, "eth0.5", "", ""},
	{"VMAC on a VLAN", vlan, "eth0.5", "use_vmac", ""},
	{"VRF", vrf, "eth0", "", ""},
	{"VMAC in a VRF", vrf, "eth0", "use_vmac", ""},
	{"routed in a VRF", vrf, "eth0", "unicast_src_ip 10.1.0.N;\n    unicast_peer {\n        10.1.0.P;\n    }", "vrf red"},
	{"IPVLAN", nil, "eth0", "use_ipvlan 10.1.0.5N/24", ""},
	{"private IPVLAN", nil, "eth0", "use_ipvlan ipv51 10.1.0.5N/24 private", ""},
	{"IPVLAN and unicast", nil, "eth0", "use_ipvlan 10.1.0.5N/24\n    unicast_peer {\n        10.1.0.5P;\n    }", ""},
	{"VMAC of a bridge", []string{"ip link add br0 type bridge", "ip addr add 10.6.0.N/24 dev br0", "ip link set eth0 master br0", "ip link set br0 up"}, "br0", "use_vmac", ""},
}

func (p *place) conf(by program, n int) string {
	iface := "interface " + p.iface
	if p.instead != "" && by.name == keepmesh.name {
		iface = p.instead // keepalived 2.2.7 requires an interface
	}
	return fmt.Sprintf(`global_defs {
    vrrp_garp_master_delay 0
}
vrrp_instance VI_1 {
    state BACKUP
    %s
    virtual_router_id 51
    priority %d
    advert_int 1
    %s
    virtual_ipaddress {
        10.7.0.10/24
    }
    virtual_routes {
        10.8.0.0/16 via 10.7.0.99
    }
}
`, iface, 300-100*n, number(p.statement, n))
}

// number puts the numbers of a host and of its peer into a text.
func number(text string, n int) string {
	return strings.NewReplacer("P;", strconv.Itoa(3-n), "N;", strconv.Itoa(n), "N/", strconv.Itoa(n)+"/").Replace(text)
}

var (
	// index matches the kernel's interface index, which depends on how many interfaces existed
	// before.
	index = regexp.MustCompile(`(?m)^\d+: `)
	// noise matches a bridge's timers and count of learned addresses, and the addrgenmode of an
	// IPVLAN, which has no link-local address anyway.
	noise = regexp.MustCompile(`\w+_timer +[\d.]+|fdb_n_learned \d+|(ipvlan .*)addrgenmode \w+`)
	// fallbackTunnel matches the devices that appear in every namespace when another test loads a
	// tunnel module.
	fallbackTunnel = regexp.MustCompile(`(?m)^(tunl0|gre0|gretap0|erspan0|ip6tnl0)@NONE\b.*\n`)
)

// links returns the kernel's view of a host's interfaces, addresses and routes.
func (f *farm) links(h *lab.Host) string {
	f.t.Helper()
	var out strings.Builder
	for _, command := range []string{"ip -d -o link", "ip -br addr", "ip route show table all", "ip rule", "ip -6 rule"} {
		text := index.ReplaceAllString(f.run(h, strings.Fields(command)...), "")
		text = fallbackTunnel.ReplaceAllString(text, "")
		fmt.Fprintf(&out, "# %s\n%s", command, noise.ReplaceAllString(text, "$1"))
	}
	return out.String()
}

// settledLinks is like links, but first waits until the interfaces are up. The kernel sets
// a bridge's operational state up to a second late (linkwatch), and shows UNKNOWN or DOWN until then.
func (f *farm) settledLinks(h *lab.Host) string {
	f.t.Helper()
	var pending string
	f.eventually("the interfaces of "+h.Name()+" to be up", func() bool {
		pending = ""
		for line := range strings.Lines(f.run(h, "ip", "-br", "link", "show", "up")) {
			if fields := strings.Fields(line); fields[0] != "lo" && fields[1] != "UP" {
				pending += line
			}
		}
		pending += f.run(h, "ip", "-6", "-o", "addr", "show", "tentative")
		return pending == ""
	}, func() string { return pending })
	return f.links(h)
}

// restored checks that a program has left the host's interfaces, addresses and routes as it found them.
func (f *farm) restored(p program, h *lab.Host, before string) {
	f.t.Helper()
	if diff := cmp.Diff(before, f.links(h)); diff != "" {
		f.t.Errorf("%s has left changes on %s (-before +after):\n%s", p.name, h.Name(), diff)
	}
}

// TestVRRPOnVLANsVRFsAndVirtualInterfaces runs one daemon with the other as its backup on VLANs, in VRFs and on
// virtual interfaces, which not all build machines support.
func TestVRRPOnVLANsVRFsAndVirtualInterfaces(t *testing.T) {
	t.Parallel()
	const address = "10.7.0.10"
	for _, at := range places {
		t.Run(at.name, func(t *testing.T) {
			t.Parallel()
			f := newFarm(t)
			var hosts [2]*lab.Host
			for i := range hosts {
				n := i + 1
				hosts[i] = f.host(machine{name: fmt.Sprintf("n%d", n), ports: []string{fmt.Sprintf("%s 10.1.0.%d/24", outside, n)}})
				for _, command := range at.prepare {
					f.run(hosts[i], strings.Fields(number(command, n))...)
				}
			}
			f.inTurn(func(f *farm, p program, tape *tape) {
				other := keepalived
				if p.name == other.name {
					other = keepmesh
				}
				before := f.settledLinks(hosts[0])
				first := f.start(p, hosts[0], at.conf(p, 1))
				f.holder(address, hosts[0], hosts[1])
				second := f.start(other, hosts[1], at.conf(other, 2))
				f.becomesBackup(second)
				f.stays(address, hosts[0])
				*tape = append(*tape, f.links(hosts[0]))
				f.stop(first)
				f.holder(address, hosts[1], hosts[0])
				f.stop(second)
				f.restored(p, hosts[0], before)
			})
		})
	}
}

// stays checks that the holder keeps the address for longer than a backup's Master_Down_Interval.
func (f *farm) stays(address string, holder *lab.Host) {
	f.t.Helper()
	const timer = 4 * time.Second // 3 adverts and the skew
	for end := time.Now().Add(timer + time.Second); time.Now().Before(end); time.Sleep(100 * time.Millisecond) {
		if got, err := f.Holders(netip.MustParseAddr(address)); err != nil || !slices.Equal(got, []string{holder.Name()}) {
			f.t.Fatalf("%s is on %v, %v; no node hears %s", address, got, err, holder.Name())
		}
	}
}

// becomesBackup waits until a program logs that it is a backup.
func (f *farm) becomesBackup(proc *lab.Proc) {
	f.t.Helper()
	if _, err := proc.WaitOutput(deadline(f.t), regexp.MustCompile(`Entering BACKUP STATE`)); err != nil {
		f.t.Fatal(err)
	}
}

// TestRoutesThatNeedModules compares the kernel's state for routes that label, encapsulate or
// rewrite the locator of packets, and for a route in a VRF.
func TestRoutesThatNeedModules(t *testing.T) {
	t.Parallel()
	f := newFarm(t)
	h := f.host(machine{name: "n1", ports: []string{outside + " 10.1.0.1/24 fd00:1::1/64"}})
	f.run(h, strings.Fields("ip link add red type vrf table 10")...)
	f.run(h, strings.Fields("ip link set red up")...)
	f.run(h, "modprobe", "ila") // the kernel does not autoload it
	const conf = `vrrp_instance VI_1 {
    state BACKUP
    interface eth0
    virtual_router_id 51
    priority 200
    advert_int 1
    virtual_ipaddress {
        10.7.0.10/24
    }
    virtual_routes {
        10.8.0.0/16 via 10.1.0.99 dev eth0 encap mpls 100/200
        10.9.0.0/16 via 10.1.0.99 dev eth0 encap ip id 7 dst 10.1.0.98
        10.10.0.0/16 via 10.1.0.99 dev eth0 encap ip6 id 7 dst fd00:1::98
        fd02::2000:0:0:1/128 via fd00:1::98 dev eth0 encap ila 1:2:3:4
        10.11.0.0/16 via 10.1.0.99 dev eth0 vrf red
    }
}
`
	f.asKeepalived(func(f *farm, p program, tape *tape) {
		before := f.settledLinks(h)
		proc := f.start(p, h, conf)
		f.holder("10.7.0.10", h)
		var routes string
		f.eventually("all routes", func() bool {
			routes = f.run(h, "ip", "-d", "route") + f.run(h, "ip", "-d", "-6", "route") + f.run(h, "ip", "-d", "route", "show", "vrf", "red")
			return strings.Count(routes, "encap") == 4 && strings.Contains(routes, "10.11.0.0/16")
		}, func() string { return routes })
		*tape = append(*tape, routes)
		f.stop(proc)
		f.restored(p, h, before)
	})
}
