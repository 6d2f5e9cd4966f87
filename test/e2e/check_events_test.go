package e2e

import (
	"strings"
	"testing"

	"github.com/keepmesh/keepmesh/lab"
)

// A check that replaces another inherits its state, but is not reported with the other's result.
func TestReloadRepeatsNoCheckEvent(t *testing.T) {
	t.Parallel()
	const passing = "script /bin/true"
	f := newFleet(t, fleetOptions{nodes: 2, expect: 2, conf: func(_ int, text string) string {
		text = strings.Replace(text, "virtual_ipaddress {", "track_script {\n chk\n }\n virtual_ipaddress {", 1)
		return "vrrp_script chk {\n " + passing + "\n fall 3\n}\n" + text
	}})
	f.startAll()
	n2 := f.node(2)
	f.happened(n2, "chk succeeded")
	f.write(n2.Host, lab.KeepalivedConf, 0o644, strings.Replace(n2.conf, passing, "url tcp://127.0.0.1:81", 1))
	f.mustCLI(n2, "reload")
	f.happened(n2, `chk failed \(`)
	if events := strings.Join(f.history(n2), "\n"); strings.Count(events, "chk succeeded (") != 1 {
		t.Errorf("want one success of the check in:\n%s", events)
	}
}
