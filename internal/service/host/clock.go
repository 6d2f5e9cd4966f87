package host

import (
	"time"

	"github.com/keepmesh/keepmesh/internal/diagnose/history"
)

// ClockHeader carries the wall clock of the responding node.
const ClockHeader = "Keepmesh-Clock"

// ClockOffset returns what to add to another node's times to convert them to this node's clock.
// That node read its clock at some time between sent and received, so a slow reply proves no offset.
func ClockOffset(theirs string, sent, received time.Time) time.Duration {
	t, err := time.Parse(time.RFC3339Nano, theirs)
	isOff := sent.Sub(t) > history.ClockTolerance || t.Sub(received) > history.ClockTolerance
	if err != nil || !isOff {
		return 0
	}
	return received.Sub(t)
}
