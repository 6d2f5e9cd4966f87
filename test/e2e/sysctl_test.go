package e2e

import (
	"strings"
	"testing"

	"github.com/keepmesh/keepmesh/lab"
)

// promote_secondaries and disable_local_igmp set sysctls while the daemon runs. With them, deleting
// an interface's first address keeps the others, and no IGMP report is sent for link-local groups.
func TestSysctlsFollowTheirKeywords(t *testing.T) {
	t.Parallel()
	for _, program := range []string{"keepalived", "keepmesh"} {
		t.Run(program, func(t *testing.T) {
			t.Parallel()
			lab.Require(t, lab.Netns, lab.Root, lab.Keepalived)
			w := newWorld(t)
			a := w.host("n1", "eth0", "10.9.0.1/24")
			read := func(name string) string { return strings.TrimSpace(w.run(a, "cat", "/proc/sys/net/ipv4/"+name).Stdout) }
			const promote, reports = "conf/eth0/promote_secondaries", "igmp_link_local_mcast_reports"
			if read(promote) != "0" || read(reports) != "1" {
				t.Fatalf("before the start: %s %s, %s %s", promote, read(promote), reports, read(reports))
			}
			p := programs[program](w, a, "global_defs {\n    disable_local_igmp\n}\n"+quick("VI_1", 51, 100, "promote_secondaries", "10.9.0.100/24", "10.9.0.101/24"))
			w.holds("10.9.0.101", "n1")
			if read(promote) != "1" || read(reports) != "0" {
				t.Errorf("while it runs: %s %s, %s %s", promote, read(promote), reports, read(reports))
			}
			w.stop(p)
			if read(promote) != "0" || read(reports) != "1" {
				t.Errorf("afterwards: %s %s, %s %s", promote, read(promote), reports, read(reports))
			}
		})
	}
}
