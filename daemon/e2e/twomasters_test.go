package e2e

import (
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
