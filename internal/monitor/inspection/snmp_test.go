package inspection

import (
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/internal/monitor/snmp"
)

// A reload can turn SNMP on, which then reports the uptime and the reason of an earlier takeover.
func TestSNMPRecordsTransitionsWhileOff(t *testing.T) {
	s := New(t.Context(), new(fakeProcess), Settings{Traps: NewTraps(t.Context())}).SNMP
	at := time.Unix(1000, 0)
	s.Subscriptions().StateChanged(&ipc.State{Kind: ipc.Instance, Name: "VI", From: ipc.Init, To: ipc.Master, At: at})
	if got, want := s.history.Past("VI"), (snmp.Past{Left: at, Reason: snmp.NoResponse}); got != want {
		t.Errorf("got %+v, want %+v", got, want)
	}
}
