package e2e

import (
	"strings"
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

// The hook moves only the instances that the loss of the interface would put into FAULT.
func TestIfdownLeavesUntrackedInstancesAlone(t *testing.T) {
	t.Parallel()
	w := newWorld(t, "lan", "other")
	a := w.twoPorts(1)
	untracked := func(last string) []string {
		return []string{"10.9.0." + last + "/24", "10.8.0." + last + "/24 dev eth1 no_track"}
	}
	onEth1 := func(text string) string { return edit(t, text, "interface eth0", "interface eth1") }
	p := w.keepmesh(a, "vrrp_sync_group G {\n group {\n grouped\n tracking\n }\n}\n"+
		quick("untracked", 51, 100, "", untracked("101")...)+
		quick("weighted", 52, 100, "track_interface {\n eth1 weight -10\n }", untracked("102")...)+
		quick("grouped", 53, 100, "", untracked("103")...)+
		quick("tracking", 54, 100, "track_interface {\n eth1\n }", "10.9.0.104/24")+
		onEth1(quick("sender", 55, 100, "dont_track_primary", "10.8.0.105/24"))+
		onEth1(quick("derived", 56, 100, "dont_track_primary\n use_vmac", "fd08::106/64")))
	w.says(p, `\(derived\) Entering MASTER STATE`)
	for _, address := range []string{"10.9.0.101", "10.9.0.102", "10.9.0.103", "10.8.0.105"} {
		w.holds(address, "n1")
	}
	ifdown := func(method, resigns string, stay ...string) {
		t.Helper()
		w.run(a, "env", "METHOD="+method, binary, "ifdown", "--run-dir", lab.RunDir, "--", "eth1")
		w.says(p, `\(`+resigns+`\) Entering BACKUP STATE from=MASTER`)
		for _, name := range stay {
			if strings.Contains(p.Output(), "("+name+") Entering BACKUP STATE from=MASTER") {
				t.Errorf("with the method %s, the instance %s has resigned", method, name)
			}
		}
	}
	ifdown("manual", "grouped", "untracked", "weighted", "sender", "derived")
	ifdown("static", "sender", "untracked", "weighted", "derived")
}
