package snmp

import (
	"net/netip"
	"testing"

	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/vrrp/vrrptest"
)

// The reason in the MIB follows from what the real state machine reports.
func TestNewMasterReason(t *testing.T) {
	for name, c := range map[string]struct {
		priorities []uint8
		want       MasterReason
	}{
		"no master":             {nil, NoResponse},
		"the master went quiet": {[]uint8{200}, NoResponse},
		"the master resigned":   {[]uint8{200, 0}, ByPriority},
		"a lower priority":      {[]uint8{50, 50, 50}, Preempted},
	} {
		change := vrrptest.Takeover(netip.MustParseAddr("10.0.0.9"), c.priorities...)
		state := ipc.State{Kind: ipc.Instance, Name: "VI_1", From: ipc.Backup, To: ipc.Master, Priority: int(change.Priority), Cause: ipc.CauseOf(change.Cause)}
		if got := NewHistory().Changed(&state); got != c.want {
			t.Errorf("%s: reason %d, want %d", name, got, c.want)
		}
	}
}
