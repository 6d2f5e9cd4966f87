package e2e

import (
	"slices"
	"strings"
	"testing"

	"github.com/keepmesh/keepmesh/daemon/status"
)

// newGraceFleet starts a pair whose service is down while the file /run/down exists. n1 holds, and
// the MASTER script of n2 stops the service.
func newGraceFleet(t *testing.T, masterScript string) *fleet {
	t.Helper()
	f := newFleet(t, fleetOptions{nodes: 2, conf: func(n int, text string) string {
		lines := "    track_script {\n web\n }\n"
		if n == 2 {
			lines += "    nopreempt\n    notify_master /etc/promote\n"
		}
		return "vrrp_script web {\n script \"/usr/bin/test ! -e /run/down\"\n interval 0.2\n timeout 10\n fall 2\n}\n" +
			strings.Replace(text, "    virtual_ipaddress", lines+"    virtual_ipaddress", 1)
	}})
	f.write(f.node(2).Host, "/etc/promote", 0o755, "#!/bin/sh\n[ -e /run/armed ] || exit 0\ntouch /run/down\n"+masterScript)
	f.startAll()
	f.holds(fleetVIP, "n1")
	f.write(f.node(2).Host, "/run/armed", 0o644, "")
	f.write(f.node(1).Host, "/run/down", 0o644, "")
	return f
}

// The MASTER script restarts the service, and the holder stays. A later failure counts.
func TestMasterScriptMayRestartTheService(t *testing.T) {
	t.Parallel()
	f := newGraceFleet(t, "sleep 2\nrm /run/down\n")
	n2 := f.node(2)
	f.happened(n2, "script:web passes again within its grace")
	f.holds(fleetVIP, "n2")
	if events := f.history(n2); contains(events, "script:web failed") {
		t.Errorf("the restart has counted as a failure:\n%s", strings.Join(events, "\n"))
	}
	f.write(n2.Host, "/run/down", 0o644, "")
	f.inState(n2.Host, fleetName, "FAULT")
}

// The MASTER script hangs, and the service stays dead. Status shows the grace, which ends.
func TestGraceOfAHungScriptEnds(t *testing.T) {
	t.Parallel()
	f := newGraceFleet(t, "exec sleep 60\n")
	f.cluster(f.node(1), "show the grace", func(s *status.Status) bool {
		inGrace := slices.ContainsFunc(s.Checks, func(c status.CheckResult) bool { return c.Node == "n2" && c.GraceMS > 0 })
		return inGrace && contains(s.Warnings, "check web fails on n2 right after a takeover")
	})
	f.run(f.node(1).Host, "rm", "/run/down")
	f.happened(f.node(2), "script:web still fails .* at the end of its grace")
	f.holds(fleetVIP, "n1")
}
