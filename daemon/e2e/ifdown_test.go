package e2e

import (
	"testing"

	"github.com/keepmesh/keepmesh/lab"
)

// The hook of ifdown makes the holder resign while it still can, and only on that interface.
func TestIfdownHandsOverItsInterface(t *testing.T) {
	t.Parallel()
	const elsewhere = "10.8.0.100"
	w := newWorld(t, "lan", "other")
	a, b := w.twoPorts(1), w.twoPorts(2)
	conf := func(priority int) string {
		onEth1 := edit(t, quick("VI_2", 52, priority, "", elsewhere+"/24"), "interface eth0", "interface eth1")
		return quick("VI_1", 51, priority, "", pairVIP+"/24") + onEth1
	}
	ifdown := func(dev string) { w.run(a, binary, "ifdown", "--run-dir", lab.RunDir, "--", dev) }
	ifdown("eth0") // without a daemon
	holder := w.keepmesh(a, conf(200))
	w.holds(pairVIP, "n1")
	w.holds(elsewhere, "n1")
	w.keepmesh(b, conf(100))
	ifdown("eth0:1")
	ifdown("--all")
	w.still(pairVIP, "n1")

	began := lab.Now()
	ifdown("eth0")
	w.run(a, "ip", "link", "set", "eth0", "down")
	w.from(t, began, "n1", 51, 0)
	w.holds(pairVIP, "n2")
	w.still(elsewhere, "n1")
	w.says(holder, "ifdown eth0")
	w.run(a, "ip", "link", "set", "eth0", "up")
	w.holds(pairVIP, "n1")
}
