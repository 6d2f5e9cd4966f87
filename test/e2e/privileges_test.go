package e2e

import (
	"strconv"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/keepmesh/keepmesh/lab"
)

// Only the vrrp process gives up privileges, and it does so in every thread, also after it has
// re-executed itself for vrrp_rt_priority.
func TestVRRPProcessDropsPrivileges(t *testing.T) {
	t.Parallel()
	lab.Require(t, lab.Root, lab.RealTime)
	w := newWorld(t)
	h := w.host("n1", "eth0", "10.0.0.1/24")
	w.keepmesh(h, realtimeConf)
	w.holds("10.0.0.100", "n1")
	const some = 1<<unix.CAP_DAC_OVERRIDE | 1<<unix.CAP_SETUID | 1<<unix.CAP_CHOWN | 1<<unix.CAP_KILL
	for process, dropped := range map[string]bool{"vrrp": true, "checkers": false, "keepalived": false} {
		pid := strings.TrimSpace(w.text(h, "/run/keepalived/"+process+".pid", `^\d+\n`))
		// A thread may exit between the glob and cat.
		out := w.run(h, "sh", "-c", "cat /proc/"+pid+"/task/*/status | grep -E '^(CapPrm|NoNewPrivs):'").Stdout
		for line := range strings.Lines(out) {
			name, value, _ := strings.Cut(strings.TrimSpace(line), ":\t")
			n, err := strconv.ParseUint(value, 16, 64)
			if err != nil || name == "CapPrm" && (n&some == 0) != dropped || name == "NoNewPrivs" && dropped && n != 1 {
				t.Errorf("a thread of the %s process has %s", process, line)
			}
		}
	}
}
