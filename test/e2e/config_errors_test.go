package e2e

import (
	"strings"
	"testing"

	"github.com/keepmesh/keepmesh/lab"
)

// newMember returns a sync group of VI_1 and a second instance, which the edits make invalid.
func newMember(edits ...string) func(t *testing.T, priority int) string {
	return func(t *testing.T, priority int) string {
		second := edit(t, quick("VI_2", 52, priority, "", gained), edits...)
		return "vrrp_sync_group G {\n    group {\n        VI_1\n        VI_2\n    }\n}\n" + second + quick("VI_1", 51, priority, "", kept)
	}
}

// An invalid instance is added to a sync group on all nodes. The existing addresses keep working.
// The reload reports the error, and so does status until the file is fixed.
func TestInvalidNewMemberDoesNotBreakItsGroup(t *testing.T) {
	t.Parallel()
	for name, conf := range map[string]func(*testing.T, int) string{
		"interface":  newMember("interface eth0", "interface eth9"),
		"address":    newMember(gained, "10.9.0.102l/24"),
		"number":     newMember("virtual_router_id 52", "virtual_router_id 51"),
		"tracker":    newMember("priority", "track_interface {\n        eth9\n    }\n    priority"),
		"addresses":  newMember("virtual_ipaddress", "virtual_ipadress"),
		"devMissing": newMember(gained, gained+" dev eth9"),
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			lab.Require(t, lab.Netns)
			w := newWorld(t)
			a, b := w.host("n1", "eth0", "10.9.0.1/24"), w.host("n2", "eth0", "10.9.0.2/24")
			before := func(priority int) string {
				return "vrrp_sync_group G {\n    group {\n        VI_1\n    }\n}\n" + quick("VI_1", 51, priority, "", kept)
			}
			w.keepmesh(a, before(150))
			w.keepmesh(b, before(100))
			vip := strings.TrimSuffix(kept, "/24")
			w.holds(vip, "n1")
			for n, h := range []*lab.Host{a, b} {
				w.write(h, lab.KeepalivedConf, 0o644, conf(t, 150-50*n))
				if code, out := w.code(h, binary, "reload"); code != 2 || !strings.Contains(out, "keepalived.conf:") {
					t.Errorf("reload on %s exits with %d:\n%s", h.Name(), code, out)
				}
			}
			w.inState(a, "VI_1", "MASTER")
			w.still(vip, "n1")
			if code, out := w.code(a, binary, "status"); code != 0 || !strings.Contains(out, "keepalived.conf:") {
				t.Errorf("status does not show the error:\n%s", out)
			}
			corrected := newMember()
			for n, h := range []*lab.Host{a, b} {
				w.write(h, lab.KeepalivedConf, 0o644, corrected(t, 150-50*n))
				if code, out := w.code(h, binary, "reload"); code != 0 {
					t.Errorf("the reload of the fixed file on %s exits with %d:\n%s", h.Name(), code, out)
				}
			}
			w.holds(strings.TrimSuffix(gained, "/24"), "n1")
			if _, out := w.code(a, binary, "status"); strings.Contains(out, "keepalived.conf:") {
				t.Errorf("status still shows the fixed error:\n%s", out)
			}
		})
	}
}

// The preferred node starts with an error that drops addresses from its instance. The other node
// has all of them and remains the holder.
func TestNodeWithoutItsAddressesLeavesThemToTheOther(t *testing.T) {
	t.Parallel()
	for name, edits := range map[string][]string{
		"list":        {"virtual_ipaddress", "virtual_ipadress"},
		"line":        {gone, "10.9.0.101l/24"},
		"interface":   {gone, gone + " dev eth9"},
		"placeholder": {kept, "{{ vip }}"},
		"variable":    {gone, "${VIP}"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			lab.Require(t, lab.Netns)
			w := newWorld(t)
			a, b := w.host("n1", "eth0", "10.9.0.1/24"), w.host("n2", "eth0", "10.9.0.2/24")
			conf := quick("VI_1", 51, 100, "", kept, gone)
			w.keepmesh(b, conf)
			w.holds("10.9.0.100", "n2")
			began := lab.Now()
			w.keepmesh(a, edit(t, conf, append(edits, "priority 100", "priority 150")...))
			w.eventually("the other node's adverts", func() bool { return len(w.between(began, 0, "n2", 51)) > 20 }, func() string { return "" })
			w.holds("10.9.0.100", "n2")
			w.holds("10.9.0.101", "n2")
			var out string
			w.eventually("a status that says why", func() (ok bool) {
				var code int
				code, out = w.code(a, binary, "status")
				return code == 0 && (strings.Contains(out, "keepalived.conf:") || strings.Contains(out, "eth9"))
			}, func() string { return out })
		})
	}
}

// A real server whose block is misspelt stays in the table, and lvs reports the error.
func TestServerStaysInTheTableAfterAConfigError(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	h := w.host("n1", "eth0", "10.9.0.1/24")
	p := w.balancing(h, webConf)
	w.eventually("the table", func() bool { return len(w.lvs(h).VirtualServers) > 0 }, p.Output)
	before := len(w.lvs(h).VirtualServers[0].RealServers)
	w.write(h, lab.KeepalivedConf, 0o644, strings.Replace(webConf, "real_server", "real_sever", 1))
	if code, out := w.code(h, binary, "reload"); code != 2 {
		t.Errorf("reload exits with %d:\n%s", code, out)
	}
	if l := w.lvs(h); len(l.VirtualServers[0].RealServers) != before || len(l.Mistakes) != 1 {
		t.Errorf("after the invalid reload: %+v", l)
	}
}
