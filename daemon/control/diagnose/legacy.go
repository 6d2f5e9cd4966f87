package diagnose

import (
	"regexp"
	"strings"

	"github.com/keepmesh/keepmesh/daemon/events"
	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/reasoncode"
)

// Nodes of releases up to 4c10602d report sentences without codes. This file recovers the codes.
// The patterns describe those releases, so they must not follow later changes of wording.

var legacyTrackerFailure = regexp.MustCompile(`(?s)^(\w+:\S+) is down: (.*)`)

// causeOf returns why an instance is in its state.
func causeOf(i *ipc.InstanceStatus) ipc.Cause {
	if i.Cause.Code != "" {
		return i.Cause
	}
	if match := legacyTrackerFailure.FindStringSubmatch(i.Reason); match != nil {
		return ipc.Cause{Code: reasoncode.TrackerFailed, Tracker: match[1], Detail: match[2]}
	}
	return events.LegacyCause(i.Reason)
}

// verdictCodeOf returns the cause of an instance's verdict.
func verdictCodeOf(i *ipc.InstanceStatus) reasoncode.Code {
	switch {
	case i.VerdictCode != "":
		return i.VerdictCode
	case strings.Contains(i.VerdictText, "no advert on the LAN"):
		return reasoncode.VerdictLANSilent
	case strings.Contains(i.VerdictText, " has auth_type AH and "):
		return reasoncode.VerdictAuthMismatch
	}
	return reasoncode.Unspecified
}
