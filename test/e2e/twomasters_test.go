package e2e

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/lab"
)

// Two masters without a cluster stop answering each other. Each reports the other for as long as that remains,
// also after a restart.
func TestTwoMastersSettleAndRaiseAnAlarm(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	a, b := w.host("n1", "eth0", "10.9.0.1/24"), w.host("n2", "eth0", "10.9.0.2/24")
	for _, h := range []*lab.Host{a, b} {
		w.run(h, "nft", "table ip filtered { chain in { type filter hook input priority 0; ip protocol 112 drop; }; }")
	}
	first := w.keepmesh(a, quick("VI_1", 51, 200, "garp_master_delay 0", pairVIP+"/24"))
	w.holds(pairVIP, "n1")
	w.keepmesh(b, quick("VI_1", 51, 100, "garp_master_delay 0\n    garp_master_refresh 1", pairVIP+"/24"))
	reports := func(h, other *lab.Host) bool {
		code, text := w.code(h, binary, "status", "--check", "--run-dir", lab.RunDir)
		return code == 2 && strings.Contains(flat(text), "Duplicate IP: "+other.MAC(0).String()) && strings.Contains(flat(text), "allow VRRP")
	}
	w.eventually("an alarm on both hosts", func() bool { return reports(a, b) && reports(b, a) }, first.Output)
	w.pass(8 * time.Second)
	w.run(a, binary, "restart", "--run-dir", lab.RunDir)
	settled, logged := lab.Now(), len(first.Output())
	w.eventually("three refreshes", func() bool { return w.announced(settled, "n2", mustAddr(pairVIP)) >= 3 }, first.Output)
	// With accept_local, the kernel of n1 sends n2 a reply to each refresh, which the tape counts too.
	answers := w.announced(settled, "n1", mustAddr(pairVIP)) - w.announced(settled, "n2", mustAddr(pairVIP))
	if answers > 1 && !strings.Contains(first.Output()[logged:], lateTimersMessage) {
		t.Errorf("n1 has answered the refreshes %d times", answers)
	}
	w.eventually("the alarm to outlast the restart", func() bool { return reports(a, b) }, first.Output)

	w.run(b, "nft", "delete table ip filtered")
	w.holds(pairVIP, "n1")
	released := lab.Now()
	w.eventually("the survivor's announcement", func() bool { return w.announced(released, "n1", mustAddr(pairVIP)) > 1 }, first.Output)
	w.eventually("the alarm to end", func() bool { return !reports(a, b) }, first.Output)
}

// The instances on a port probe one after the other, so the last of 30 gets its turn after more than 30 s.
func TestSurvivorAnnouncesManyInstancesTogether(t *testing.T) {
	t.Parallel()
	const instances = 30
	w := newWorld(t)
	a, b := w.host("n1", "eth0", "10.9.0.1/24"), w.host("n2", "eth0", "10.9.0.2/24")
	for _, h := range []*lab.Host{a, b} {
		w.run(h, "nft", "table ip filtered { chain in { type filter hook input priority 0; ip protocol 112 drop; }; }")
	}
	vip := func(n int) string { return fmt.Sprint("10.9.0.", 100+n) }
	config := func(priority int) string {
		var text strings.Builder
		for n := range instances {
			text.WriteString(quick(fmt.Sprint("VI_", n), n+1, priority, "garp_master_delay 0", vip(n)+"/24"))
		}
		return text.String()
	}
	first := w.keepmesh(a, config(200))
	w.holds(vip(instances-1), "n1")
	w.pass(2 * time.Second)
	w.keepmesh(b, config(100))
	w.eventually("the second master", func() bool { return w.announced(0, "n2", mustAddr(vip(instances-1))) > 0 }, first.Output)
	w.pass(3 * time.Second)

	w.run(b, "nft", "delete table ip filtered")
	released := lab.Now()
	w.pass(10 * time.Second)
	for n := range instances {
		if w.announced(released, "n1", mustAddr(vip(n))) == 0 {
			t.Errorf("n1 has not announced %s", vip(n))
		}
	}
}
