package e2e

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/lab"
)

// shell runs a shell command on a host.
func (w *world) shell(h *lab.Host, line string) string {
	w.t.Helper()
	return w.run(h, "sh", "-c", line).Stdout
}

// A virtual address that an older daemon or an interfaces file left with another prefix length
// would answer alongside the holder. It is removed from a backup and replaced on a holder. The same
// applies if another program adds it later.
func TestAddressWithAnotherPrefixLengthIsRemoved(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	a, b := w.dual(1), w.dual(2)
	const left = "ip addr add 10.9.0.100/32 dev eth0 && ip addr add fd09::100/128 dev eth0 nodad"
	w.shell(a, left)
	w.shell(b, left)
	conf := func(priority int) string {
		return quick("VI_1", 51, priority, "virtual_ipaddress_excluded {\n        fd09::100/64\n    }", "10.9.0.100/24")
	}
	p, q := w.keepmesh(a, conf(150)), w.keepmesh(b, conf(100))
	w.inState(a, "VI_1", "MASTER")
	w.inState(b, "VI_1", "BACKUP")
	has := func(h *lab.Host) string {
		return strings.Join(strings.Fields(w.shell(h, `ip -o addr show dev eth0 | grep -oE '(10.9.0.100|fd09::100)/[0-9]+' || true`)), " ")
	}
	w.eventually("the configured lengths on the holder", func() bool { return has(a) == "10.9.0.100/24 fd09::100/64" }, func() string { return has(a) + p.Output() })
	w.eventually("none on the backup", func() bool { return has(b) == "" }, func() string { return has(b) + q.Output() })
	w.shell(b, "ip addr add 10.9.0.100/16 dev eth0")
	w.eventually("none on the backup again", func() bool { return has(b) == "" }, func() string { return has(b) + q.Output() })
	w.stop(p)
	if got := has(a); got != "" {
		t.Errorf("after the stop there is %s", got)
	}
}

// udev renames an interface through an intermediate name while the daemon is frozen. The address
// must not stay on the renamed interface.
func TestInterfaceRenamedInTwoStepsKeepsNothing(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	a, b := w.host("n1", "eth0", "10.9.0.1/24"), w.host("n2", "eth0", "10.9.0.2/24")
	const dynamic = "global_defs {\n    dynamic_interfaces allow_if_changes\n}\n"
	w.keepmesh(a, dynamic+quick("VI_1", 51, 150, "", pairVIP+"/24"))
	w.keepmesh(b, dynamic+quick("VI_1", 51, 100, "", pairVIP+"/24"))
	w.holds(pairVIP, "n1")
	vrrp := w.family(a)["vrrp"]
	if err := a.Freeze(deadline(t, waitTimeout), vrrp); err != nil {
		t.Fatal(err)
	}
	w.shell(a, "ip link set eth0 down && ip link set eth0 name rename2 && ip link set rename2 name ens3 && ip link set ens3 up")
	if err := a.Thaw(deadline(t, waitTimeout), vrrp); err != nil {
		t.Fatal(err)
	}
	w.holds(pairVIP, "n2")
	w.shell(a, "ip link set ens3 down && ip link set ens3 name eth0 && ip link set eth0 up")
	w.holds(pairVIP, "n1")
}

// A network card is replaced, and the new one gets its name. The virtual interface moves to the new
// card.
func TestVirtualInterfaceFollowsTheNameOfItsParent(t *testing.T) {
	t.Parallel()
	lab.Require(t, lab.Netns, lab.Root)
	w := newWorld(t, "lan", "other")
	a := w.twoPorts(1)
	p := w.keepmesh(a, "global_defs {\n    dynamic_interfaces allow_if_changes\n}\n"+quick("VI_1", 51, 100, "use_vmac", pairVIP+"/24"))
	w.holds(pairVIP, "n1")
	w.shell(a, "ip link set eth0 down && ip link set eth0 name old0 && ip addr flush dev old0 && ip link set eth1 down && ip link set eth1 name eth0 && ip link set eth0 up")
	w.eventually("the virtual interface on the new eth0", func() bool { return w.sees(a, "ip -o link", " vrrp.51@eth0:") }, p.Output)
	there := func() bool {
		links := w.shell(a, "ip -o link; ip -o addr")
		return strings.Contains(links, " vrrp.51@eth0:") && strings.Contains(links, "vrrp.51    inet "+pairVIP) && !strings.Contains(links, "mine0")
	}
	w.eventually("the address there", there, p.Output)
	w.shell(a, "ip link set vrrp.51 down && ip link set vrrp.51 name mine0")
	w.eventually("the address again, on one virtual interface", there, func() string { return w.shell(a, "ip -o link; ip -o addr") })
}

// A converted server whose only address becomes the virtual one is not cut off by a start, a kill
// or a stop.
func TestHostKeepsItsOnlyAddress(t *testing.T) {
	t.Parallel()
	for _, length := range []string{"/24", ""} {
		t.Run("with length "+length, func(t *testing.T) {
			t.Parallel()
			w := newWorld(t)
			a := w.host("n1", "eth0", "10.9.0.100/24")
			b := w.host("n2", "eth0", "10.9.0.2/24")
			flaps := w.watchAddresses(t, a)
			conf := quick("VI_1", 51, 100, "", "10.9.0.100"+length)
			p := w.keepmesh(a, conf)
			w.inState(a, "VI_1", "MASTER")
			if err := p.Crash(deadline(t, waitTimeout)); err != nil {
				t.Fatal(err)
			}
			p = w.keepmesh(a, conf)
			w.inState(a, "VI_1", "MASTER")
			w.run(b, "ping", "-c", "1", "-W", "2", "10.9.0.100")
			w.stop(p)
			if got := w.addresses(a); !slices.Equal(got, []string{"eth0 10.9.0.100/24"}) {
				t.Errorf("after the stop the host has %v", got)
			}
			if out := flaps.Output(); strings.Contains(out, "Deleted") && strings.Contains(out, "10.9.0.100/24") {
				t.Errorf("the host was without its address:\n%s", out)
			}
		})
	}
}

// An address owner in FAULT keeps the address if it is the interface's only one, but stays silent
// so that a backup can answer for it.
func TestOwnerInFaultIsSilent(t *testing.T) {
	t.Parallel()
	lab.Require(t, lab.Root)
	w := newWorld(t)
	a, b := w.host("n1", "eth0", "10.9.0.1/24"), w.host("n2", "eth0", "10.9.0.2/24")
	p := w.keepmesh(a, "vrrp_script fit {\n    script \"/usr/bin/test ! -e /run/unfit\"\n    interval 1\n}\n"+
		quick("VI_1", 51, 255, "track_script {\n        fit\n    }", "10.9.0.1/24"))
	w.inState(a, "VI_1", "MASTER")
	answers := func(want bool) {
		w.eventually(fmt.Sprintf("the address to answer: %v", want), func() bool {
			code, _ := w.code(b, "ping", "-c", "1", "-W", "1", "10.9.0.1")
			return (code == 0) == want
		}, p.Output)
	}
	answers(true)
	w.write(a, "/run/unfit", 0o644, "")
	w.inState(a, "VI_1", "FAULT")
	answers(false)
	if got := w.addresses(a); !slices.Equal(got, []string{"eth0 10.9.0.1/24"}) {
		t.Errorf("in FAULT the host has %v", got)
	}
	w.shell(a, "rm /run/unfit")
	answers(true)
	w.stop(p)
}

// watchAddresses records every change of a host's IPv4 addresses.
func (w *world) watchAddresses(t *testing.T, h *lab.Host) *lab.Proc {
	t.Helper()
	p, err := h.Start(lab.Cmd{Argv: []string{"ip", "-4", "monitor", "address"}})
	return w.started(h, p, err)
}

// Another program replaces a virtual route with its own, which the kernel reports differently from
// a deletion.
func TestReplacedRouteComesBack(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	a := w.dual(1)
	p := w.keepmesh(a, quick("VI_1", 51, 100, "virtual_routes {\n        172.16.0.0/12 via 10.9.0.254\n        fd16::/64 via fd09::254\n    }", pairVIP+"/24"))
	for _, x := range []struct{ family, dst, ours, theirs string }{
		{"-4", "172.16.0.0/12", "10.9.0.254", "10.9.0.253"}, {"-6", "fd16::/64", "fd09::254", "fd09::253"},
	} {
		first := func() string {
			line, _, _ := strings.Cut(w.shell(a, fmt.Sprintf("ip %s route show %s", x.family, x.dst)), "\n")
			return line
		}
		w.eventually("the route to "+x.dst, func() bool { return strings.Contains(first(), x.ours) }, p.Output)
		w.shell(a, fmt.Sprintf("ip %s route replace %s via %s $(ip %s route show %s | grep -o 'metric [0-9]*' || true)", x.family, x.dst, x.theirs, x.family, x.dst))
		w.says(p, `deleted by another program: adding it again.*`+x.dst)
		w.eventually("the route to "+x.dst+" again", func() bool { return strings.Contains(first(), x.ours) }, first)
	}
}

// When the MAC address changes, as on a bridge or a bond, the held addresses are announced again as
// after a takeover.
func TestAnotherMACAddressIsAnnounced(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	a := w.host("n1", "eth0", "10.9.0.1/24")
	p := w.keepmesh(a, quick("VI_1", 51, 100, "garp_master_delay 0\n    garp_master_repeat 2", pairVIP+"/24"))
	w.holds(pairVIP, "n1")
	w.eventually("the first announcements", func() bool { return w.announced(0, "n1", mustAddr(pairVIP)) >= 2 }, p.Output)
	before := lab.Now()
	w.shell(a, "ip link set eth0 address 02:00:00:00:77:01")
	w.says(p, "MAC address of the interface changed")
	w.eventually("new announcements", func() bool {
		return w.announced(before, "n1", mustAddr(pairVIP))+w.announced(before, "", mustAddr(pairVIP)) >= 2
	}, p.Output)
}

// Rerunning a hardening script resets the sysctls that a virtual interface needs.
func TestSysctlsOfAVirtualInterfaceAreRestored(t *testing.T) {
	t.Parallel()
	lab.Require(t, lab.Netns, lab.Root)
	w := newWorld(t)
	a := w.host("n1", "eth0", "10.9.0.1/24")
	p := w.keepmesh(a, quick("VI_1", 51, 100, "use_vmac", pairVIP+"/32"))
	w.holds(pairVIP, "n1")
	read := func(name string) string { return strings.TrimSpace(w.shell(a, "cat /proc/sys/net/ipv4/conf/"+name)) }
	w.shell(a, "cd /proc/sys/net/ipv4/conf && echo 0 >vrrp.51/accept_local && echo 1 >vrrp.51/rp_filter && echo 1 >all/rp_filter")
	w.eventually("the sysctls to be restored", func() bool {
		return read("all/rp_filter")+read("vrrp.51/rp_filter")+read("vrrp.51/accept_local") == "001"
	}, p.Output)
	begin := time.Now()
	w.shell(a, "echo 0 >/proc/sys/net/ipv4/conf/vrrp.51/arp_ignore") // the kernel sends no notification for this one
	w.eventually("the polled sysctl to be restored", func() bool { return read("vrrp.51/arp_ignore") == "1" }, p.Output)
	t.Logf("found after %s", time.Since(begin).Round(time.Millisecond))
}
