package alarms

import (
	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/daemon/status"
)

// SuspendedBFD returns a warning for each BFD session that its neighbour has shut down.
func SuspendedBFD(sessions []ipc.BFDStatus) (out []status.Alarm) {
	for _, s := range sessions {
		if s.Suspended {
			out = append(out, status.NewAlarm(status.OfBFD, "BFD session "+s.Name+" was shut down by its neighbour (AdminDown). "+
				"It counts as up, and detects no failure until the neighbour enables it again"))
		}
	}
	return out
}
