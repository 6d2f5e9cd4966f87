package e2e

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/keepmesh/keepmesh/lab"
)

// holderOf returns an instance with one deletable object of each kind.
func holderOf(self, priority int, extra string) string {
	return fmt.Sprintf(`vrrp_instance VI_1 {
    state BACKUP
    interface eth0
    virtual_router_id 51
    priority %d
    version 3
    advert_int 0.1
    %s
    virtual_ipaddress {
        10.9.0.100/24
    }
    virtual_ipaddress_excluded {
        10.9.0.102/24 no_track
        fd09::100/64
    }
    virtual_routes {
        172.16.0.0/12 via 10.9.0.254 dev eth0
        172.15.0.0/16 via 10.9.0.254 dev eth0 no_track
    }
    virtual_rules {
        from 10.9.0.100 table 100 priority 500
        from 10.9.0.101 table 100 priority 501 no_track
    }
}
`, priority, extra)
}

// losses are commands that delete an object from a holder, and the commands that show it.
var losses = []struct{ what, take, see, find string }{
	{"the address", "ip addr del 10.9.0.100/24 dev eth0", "ip -o addr show dev eth0", "10.9.0.100/24"},
	{"the excluded address", "ip addr del fd09::100/64 dev eth0", "ip -o addr show dev eth0", "fd09::100/64"},
	{"the route", "ip route del 172.16.0.0/12 proto keepalived", "ip route", "172.16.0.0/12"},
	{"the rule", "ip rule del priority 500", "ip rule", "500:"},
}

func (w *world) sees(h *lab.Host, command, find string) bool {
	w.t.Helper()
	return strings.Contains(w.run(h, strings.Fields(command)...).Stdout, find)
}

// An object that another program deletes is restored without a transition. On the fourth deletion
// the instance hands over, with an event that names the object. Untracked objects are not restored.
func TestExternalDeletionsAreRepairedUntilTheFourth(t *testing.T) {
	t.Parallel()
	lab.Require(t, lab.Keepalived)
	w := newWorld(t)
	a, b := w.dual(1), w.dual(2)
	p := w.keepmesh(a, holderOf(1, 150, ""))
	w.keepalived(b, holderOf(2, 100, ""))
	w.holds(pairVIP, "n1")
	w.eventually("the rules", func() bool { return w.sees(a, "ip rule", "501:") }, p.Output)
	begin := lab.Now()
	for _, l := range losses {
		for n := range 3 {
			w.run(a, strings.Fields(l.take)...)
			w.eventually(fmt.Sprintf("%s for the %d. time", l.what, n+1), func() bool { return w.sees(a, l.see, l.find) }, p.Output)
		}
	}
	for _, command := range []string{"ip addr del 10.9.0.102/24 dev eth0", "ip route del 172.15.0.0/16 proto keepalived", "ip rule del priority 501"} {
		w.run(a, strings.Fields(command)...)
	}
	w.pass(500 * time.Millisecond)
	for command, find := range map[string]string{"ip -o addr": "10.9.0.102", "ip route": "172.15", "ip rule": "501:"} {
		if w.sees(a, command, find) {
			t.Errorf("%s is there again although it is not tracked", find)
		}
	}
	if got := w.sequence(begin, 51); !slices.Equal(got, []string{"n1 150"}) {
		t.Errorf("the repairs caused a transition: %v", got)
	}
	before := lab.Now()
	w.run(a, strings.Fields(losses[2].take)...)
	w.from(t, before, "n1", 51, 0)
	w.eventually("the event", func() bool {
		_, text := w.code(a, binary, "events", "--run-dir", lab.RunDir)
		return strings.Contains(text, "route 172.16.0.0/12 via 10.9.0.254 dev eth0 was deleted by another program 4 times")
	}, func() string { _, text := w.code(a, binary, "events", "--run-dir", lab.RunDir); return text })
}

// lost_address yield behaves like keepalived: each kind of loss gives the same sequence of adverts.
func TestLostAddressYieldEqualsKeepalived(t *testing.T) {
	t.Parallel()
	lab.Require(t, lab.Keepalived)
	courses := map[string][]string{}
	for _, program := range []string{"keepalived", "keepmesh"} {
		w := newWorld(t)
		a := w.dual(1)
		p := programs[program](w, a, holderOf(1, 150, "#keepmesh: lost_address yield"))
		for _, l := range losses {
			w.eventually(l.what+" of "+program, func() bool { return w.sees(a, l.see, l.find) && w.sees(a, "ip rule", "501:") }, p.Output)
			w.from(t, lab.Now(), "n1", 51, 150)
			begin := lab.Now()
			w.run(a, strings.Fields(l.take)...)
			w.from(t, w.from(t, begin, "n1", 51, 0).At, "n1", 51, 150)
			// One more advert may or may not be sent before the loss is noticed.
			sequence := strings.TrimPrefix(strings.Join(w.sequence(begin, 51), ", "), "n1 150, ")
			courses[program] = append(courses[program], l.what+": "+sequence)
		}
	}
	if d := cmp.Diff(courses["keepalived"], courses["keepmesh"]); d != "" {
		t.Errorf("(-keepalived +keepmesh):\n%s", d)
	}
}

// A restarting network manager flushes an interface's addresses and adds its own again. The virtual
// addresses are restored after the interface's own, without a transition. If the interface's
// addresses do not come back, the peer takes over.
func TestRestartOfANetworkManagerMovesNothing(t *testing.T) {
	t.Parallel()
	lab.Require(t, lab.Keepalived)
	w := newWorld(t)
	a, b := w.dual(1), w.dual(2)
	p := w.keepmesh(a, holderOf(1, 150, ""))
	w.keepalived(b, holderOf(2, 100, ""))
	w.holds(pairVIP, "n1")
	w.eventually("the rules", func() bool { return w.sees(a, "ip rule", "501:") }, p.Output)
	begin := lab.Now()
	for _, pause := range []string{"0", "0.05"} {
		w.run(a, "sh", "-c", "ip -4 addr flush dev eth0; sleep "+pause+"; ip addr add 10.9.0.1/24 dev eth0")
		w.eventually("the address and the route", func() bool {
			return w.sees(a, "ip -o addr show dev eth0", "10.9.0.100/24") && w.sees(a, "ip route", "172.16.0.0/12")
		}, p.Output)
	}
	first := strings.Fields(w.run(a, "ip", "-4", "-o", "addr", "show", "dev", "eth0", "primary").Stdout)
	if !slices.Contains(first, "10.9.0.1/24") || slices.Contains(first, "10.9.0.100/24") {
		t.Errorf("the first address of the interface is %v", first)
	}
	w.pass(time.Second)
	if got := w.sequence(begin, 51); !slices.Equal(got, []string{"n1 150"}) {
		t.Errorf("the restart caused a transition: %v", got)
	}
	w.run(a, "ip", "-4", "addr", "flush", "dev", "eth0")
	w.inState(a, "VI_1", "FAULT")
	w.holds(pairVIP, "n2")
	w.run(a, "ip", "addr", "add", "10.9.0.1/24", "dev", "eth0")
	w.holds(pairVIP, "n1")
}

// whilePaused runs ip commands while the vrrp process cannot read their notifications one by one.
func (w *world) whilePaused(h *lab.Host, commands string) {
	w.t.Helper()
	pid, err := strconv.Atoi(strings.TrimSpace(w.shell(h, "cat /run/keepalived/vrrp.pid")))
	if err == nil {
		err = h.Freeze(deadline(w.t, waitTimeout), pid)
	}
	if err != nil {
		w.t.Fatal(err)
	}
	w.shell(h, commands)
	if err := h.Thaw(deadline(w.t, waitTimeout), pid); err != nil {
		w.t.Fatal(err)
	}
}

// The kernel deletes the routes of a MASTER script with an address or an interface. They come back
// however short the outage was, and without a transition.
func TestRoutesOfAMasterScriptComeBack(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct{ extra, route, change string }{
		"virtual address": {"", "dev eth0 src 10.8.0.100", "ip addr del 10.8.0.100/24 dev eth0"},
		"own address":     {"", "dev eth0 src 10.9.0.1", "ip addr del 10.9.0.1/24 dev eth0 && ip addr add 10.9.0.1/24 dev eth0"},
		"interface":       {"", "dev eth0", "ip link set eth0 down && ip link set eth0 up && until ip link show eth0 | grep -q 'state UP'; do sleep 0.01; done"},
		"deleted VMAC":    {"use_vmac", "dev vrrp.51", "ip link del vrrp.51"},
		"VMAC down":       {"use_vmac", "dev vrrp.51", "ip link set vrrp.51 down"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := newWorld(t)
			a := w.host("n1", "eth0", "10.9.0.1/24")
			script := `notify_master "/bin/ip route replace 172.17.0.0/16 via 10.8.0.254 ` + c.route + `" root`
			p := w.keepmesh(a, quick("VI_1", 51, 150, c.extra+"\n"+script, "10.8.0.100/24"))
			hasRoute := func() bool { return w.sees(a, "ip route", "172.17.0.0/16") }
			w.eventually("the script's route", hasRoute, p.Output)
			w.whilePaused(a, c.change+" && ! ip route | grep 172.17")
			w.eventually("the script's route to come back", hasRoute, p.Output)
			w.stayedMaster(p)
		})
	}
}

// A virtual address never stays in front of the host's own, where it would be the source of all connections.
func TestHostKeepsItsSourceAddress(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct{ subnet, remove string }{
		"promoted":                   {"10.9.0", "ip addr del 10.9.0.1/24 dev eth0"},
		"promoted in another subnet": {"10.8.0", "ip addr del 10.8.0.1/24 dev eth0"},
		"restored first":             {"10.8.0", "ip addr flush dev eth0 to 10.8.0.0/24"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := newWorld(t)
			a := w.host("n1", "eth0", "10.9.0.1/24")
			w.shell(a, "echo 1 > /proc/sys/net/ipv4/conf/eth0/promote_secondaries && ip addr add 10.8.0.1/24 dev eth0")
			p := w.keepmesh(a, quick("VI_1", 51, 150, "", c.subnet+".100/24"))
			hasAddress := func() bool { return w.sees(a, "ip -o addr", c.subnet+".100/24") }
			w.eventually("the address", hasAddress, p.Output)
			add := "ip addr add " + c.subnet + ".1/24 dev eth0"
			if name == "promoted" { // within sourceGrace
				w.whilePaused(a, c.remove+" && "+add)
			} else {
				w.whilePaused(a, c.remove)
				w.eventually("the address to stay or return", hasAddress, p.Output)
				w.shell(a, add)
			}
			w.eventually("the address behind the host's own", func() bool {
				return w.sees(a, "ip -o addr show secondary", c.subnet+".100/24")
			}, p.Output)
			w.stayedMaster(p)
		})
	}
}

func (w *world) stayedMaster(p *lab.Proc) {
	w.t.Helper()
	if strings.Contains(p.Output(), "from=MASTER") {
		w.t.Error("the holder has left MASTER")
	}
}

// Each reload of a network manager runs the MASTER scripts of the sync group once, and never hands over.
func TestNetworkReloadsRepeatTheScriptsOfAGroup(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	a := w.host("n1", "eth0", "10.9.0.1/24")
	w.write(a, "/run/count", 0o700, "#!/bin/sh\necho MASTER >>/run/runs\n")
	const group = "vrrp_sync_group G {\n group {\n VI_1\n VI_2\n }\n notify_master /run/count root\n}\n"
	p := w.keepmesh(a, quick("VI_1", 51, 150, "", "10.9.0.100/24")+quick("VI_2", 52, 150, "", "10.9.0.101/24")+group)
	hasRun := func(times int) { w.text(a, "/run/runs", fmt.Sprintf(`^(MASTER\n){%d}$`, times)) }
	hasRun(1)
	w.whilePaused(a, "ip addr del 10.9.0.100/24 dev eth0")
	hasRun(2)
	for n := range 4 {
		w.whilePaused(a, "ip -4 addr flush dev eth0 && ip addr add 10.9.0.1/24 dev eth0")
		hasRun(3 + n)
	}
	w.holds("10.9.0.100", "n1")
	w.stayedMaster(p)
}
