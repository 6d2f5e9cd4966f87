package diagnose

import (
	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/internal/phrase"
	"github.com/keepmesh/keepmesh/reasoncode"
)

// plainReason says why an instance is in its state, without the IDs of built-in trackers.
func plainReason(i *ipc.InstanceStatus) string {
	cause := causeOf(i)
	instance, builtin := phrase.BuiltinTracker(cause.Tracker)
	switch {
	case cause.Code != reasoncode.TrackerFailed || !builtin || cause.Detail == "":
		return i.Reason
	case instance == i.Name:
		return cause.Detail
	}
	return instance + " of its sync group is down: " + cause.Detail
}
