package e2e

import (
	"fmt"
	"testing"
	"time"

	"github.com/vishvananda/netlink"

	"github.com/keepmesh/keepmesh/lab"
)

// The tests in this file hold the machine's RTNL lock, so they are not parallel, and .ci/test
// runs them by themselves. They rely on the gate: an address replies only as long as its holder
// keeps sending adverts and renewing its lease.

// withRTNLHeld runs do while the lock is held, and verifies that it was held throughout.
func (w *world) withRTNLHeld(do func()) {
	w.t.Helper()
	release, err := lab.HoldRTNL()
	if err != nil {
		w.t.Fatal(err)
	}
	defer release()
	witness := make(chan struct{})
	go func() {
		_, _ = netlink.QdiscList(nil) // only the time at which it returns matters
		close(witness)
	}()
	do()
	select {
	case <-witness:
		w.t.Fatal("a netlink request finished although the RTNL lock should have been held")
	default:
	}
}

// Each host gives its daemon another reason to take the lock. The changes are made while the
// daemons are frozen, so that each one learns of its change when the lock is already held.
func TestAdvertsContinueWhileRTNLIsHeld(t *testing.T) {
	lab.Require(t, lab.Root)
	const veth = "ip link add a0 up type veth peer name b0; ip link add br0 type bridge; ip link set b0 master br0 up"
	hosts := []struct {
		name             string
		conf             string // in addition to the instance whose address is checked
		change           string // a shell command that runs while the daemon is frozen
		repaired, silent string // a command that succeeds once the lock is free; why the address must be silent
	}{
		{name: "frozen", silent: "its daemon stays frozen"},
		{name: "new-link", change: veth},
		{name: "new-address", change: "ip addr add 10.77.0.1/24 dev eth0"},
		{name: "linkbeat", conf: "linkbeat_interfaces {\n    eth0 ETHTOOL\n}\n"},
		{
			name: "static", conf: "static_ipaddress {\n    10.78.0.1/24 dev eth0\n}\n",
			change: "ip addr del 10.78.0.1/24 dev eth0", repaired: "ip addr | grep 10.78.0.1/24",
		},
		{
			name: "vmac", conf: quick("VI_2", 100, 100, "use_vmac", "10.9.0.250/24"),
			change: "ip link del vrrp.100", repaired: "ip addr show vrrp.100 | grep 10.9.0.250/24",
		},
		{
			name: "sysctl", conf: quick("VI_2", 101, 100, "use_vmac", "10.9.0.251/24"),
			change:   "cd /proc/sys/net; echo 0 >ipv6/conf/vrrp.101/disable_ipv6; echo 1 >ipv4/conf/vrrp.101/rp_filter",
			repaired: "grep 1 /proc/sys/net/ipv6/conf/vrrp.101/disable_ipv6",
		},
		{
			name: "socket", conf: "global_defs {\n    dynamic_interfaces\n}\n" + edit(t, quick("VI_2", 102, 100, "", "10.79.0.100/24"), "eth0", "a0"),
			change: veth + "; ip addr add 10.79.0.1/24 dev a0", repaired: "ip addr | grep 10.79.0.100/24",
		},
	}
	w := newWorld(t)
	client := w.host("client", "eth0", "10.9.0.200/24")
	vip := func(n int) string { return fmt.Sprintf("10.9.0.%d", 101+n) }
	var machines []*lab.Host
	var trees [][]int
	var procs []*lab.Proc
	for n, x := range hosts {
		h := w.host(x.name, "eth0", fmt.Sprintf("10.9.0.%d/24", n+1))
		machines = append(machines, h)
		procs = append(procs, w.keepmesh(h, x.conf+quick("VI_1", n+1, 100, once, vip(n)+"/24")))
	}
	for n, x := range hosts {
		w.holds(vip(n), x.name)
	}
	w.pass(time.Second) // the gates are attached
	for n, h := range machines {
		tree, err := procs[n].Tree()
		if err == nil {
			err = h.Freeze(deadline(t, waitTimeout), tree...)
		}
		if err != nil {
			t.Fatal(err)
		}
		trees = append(trees, tree)
		w.run(h, "sh", "-ec", hosts[n].change)
	}
	w.withRTNLHeld(func() {
		for n, h := range machines {
			if hosts[n].silent != "" {
				continue
			}
			if err := h.Thaw(deadline(t, waitTimeout), trees[n]...); err != nil {
				t.Fatal(err)
			}
		}
		w.pass(2 * time.Second)
		for n, x := range hosts {
			code, _ := w.code(client, "ping", "-n", "-c1", "-i0.1", "-w1", vip(n))
			if replies := code == 0; replies != (x.silent == "") {
				t.Errorf("%s: the address replies: %t", x.name, replies)
			}
		}
	})
	for n, x := range hosts {
		w.eventually("the repair on "+x.name, func() bool {
			code, _ := w.code(machines[n], "sh", "-c", x.repaired)
			return code == 0
		}, procs[n].Output)
	}
}

// With linkbeat_interfaces, the holder and the voters all need the lock once a second.
func TestLeasesContinueWhileRTNLIsHeld(t *testing.T) {
	lab.Require(t, lab.Root)
	f := newFleet(t, fleetOptions{advert: fast, mesh: underQuorum(""), conf: func(_ int, text string) string {
		return "linkbeat_interfaces {\n    eth0 ETHTOOL\n}\n" + text
	}})
	f.startAll()
	r := f.measured("the RTNL lock is held", func() { f.withRTNLHeld(func() { f.pass(4 * time.Second) }) })
	f.neverUnheld(r, "the address was unreachable")
	f.still(fleetVIP, "n1")
}
