package meshpreflight

import (
	"slices"

	"github.com/keepmesh/keepmesh/daemon/preflight"
	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/reasoncode"
)

// addUnicastAlarms adds the errors in the unicast settings to the findings. The test packets cannot show
// them, because they go to every member.
func addUnicastAlarms(v *preflight.Verdict, alarms []status.Alarm) {
	for _, a := range alarms {
		if a.Reason == reasoncode.UnicastSourceLinkLocal {
			// The test packets have that source too, so their loss is not the network's fault.
			v.DropLosses(preflight.Unicast6, a.Node)
		}
		if slices.Contains([]reasoncode.Code{reasoncode.UnicastPeerMissing, reasoncode.UnicastSourceLinkLocal}, a.Reason) {
			v.Findings = append(v.Findings, preflight.Finding{To: a.Node, What: "unicast_peer", Text: a.Text})
		}
	}
}
