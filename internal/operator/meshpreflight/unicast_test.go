package meshpreflight

import (
	"testing"

	"github.com/keepmesh/keepmesh/daemon/preflight"
	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/reasoncode"
)

func TestPreflightBlamesALinkLocalSourceInsteadOfTheNetwork(t *testing.T) {
	v := preflight.Verdict{Findings: []preflight.Finding{{From: "lb1", To: "lb2", What: "vrrp IPv6-unicast"}, {From: "lb1", To: "lb2", What: "tcp"}}}
	addUnicastAlarms(&v, []status.Alarm{{Reason: reasoncode.UnicastSourceLinkLocal, Node: "lb2"}, {Reason: reasoncode.NoBackup}})
	if len(v.Findings) != 2 || v.Findings[0].What != "tcp" || v.Findings[1].What != "unicast_peer" {
		t.Errorf("got %+v, want tcp and unicast_peer", v.Findings)
	}
}
