package e2e

import (
	"strings"
	"testing"
	"time"
)

// The kernel attaches a macvlan on a macvlan to the device below both, as in a container.
func TestVMACOnAMacvlanIsCreatedOnce(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	h, client := w.host("n1", "eth0", "10.8.0.1/24"), w.host("client", "eth0", "10.9.0.200/24")
	w.run(h, "sh", "-ec", "ip link add inner link eth0 up type macvlan mode bridge; ip addr add 10.9.0.1/24 dev inner")
	p := w.keepmesh(h, edit(t, quick("VI_1", 51, 100, "use_vmac", "10.9.0.100/24"), "eth0", "inner"))
	w.holds("10.9.0.100", "n1")
	w.run(client, "ping", "-n", "-c1", "-w5", "10.9.0.100")
	if n := strings.Count(p.Output(), "virtual interface created"); n != 1 {
		t.Errorf("the interface was created %d times, want once", n)
	}
}

// Another program undoes each repair at once. The daemon slows down, says so, and still repairs
// the object when the other program has stopped.
func TestRepairsBackOffAgainstAnotherProgram(t *testing.T) {
	t.Parallel()
	for name, x := range map[string]struct{ conf, body, undo, intact string }{
		"interface":      {body: "use_vmac", undo: "ip link del vrrp.51", intact: "ip link show vrrp.51"},
		"static address": {conf: "static_ipaddress {\n    10.78.0.1/24 dev eth0\n}\n", undo: "ip addr del 10.78.0.1/24 dev eth0", intact: "ip addr | grep 10.78.0.1/"},
		"static route":   {conf: "static_routes {\n    10.79.0.0/24 via 10.9.0.254 dev eth0\n}\n", undo: "ip route del 10.79.0.0/24", intact: "ip route | grep 10.79.0.0/"},
		"table":          {body: "no_accept", undo: "nft delete table ip keepalived", intact: "nft list table ip keepalived"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := newWorld(t)
			h := w.host("n1", "eth0", "10.9.0.1/24")
			p := w.keepmesh(h, x.conf+quick("VI_1", 51, 100, x.body, "10.9.0.100/24"))
			w.holds("10.9.0.100", "n1")
			succeeds := func(command string) bool {
				code, _ := w.code(h, "sh", "-c", command)
				return code == 0
			}
			w.eventually("the alarm", func() bool {
				succeeds(x.undo)
				return strings.Contains(p.Output(), "further repairs are delayed")
			}, p.Output)
			undone := 0
			for end := time.Now().Add(2 * time.Second); time.Now().Before(end); w.pass(20 * time.Millisecond) {
				if succeeds(x.undo) {
					undone++
				}
			}
			if undone > 3 { // after 0.5 s and 1.5 s, and perhaps one from before
				t.Errorf("%d repairs in two seconds of backoff", undone)
			}
			w.eventually("the delayed repair", func() bool { return succeeds(x.intact) }, p.Output)
		})
	}
}
