package notify

import (
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/internal/service/alarms"
	"github.com/keepmesh/keepmesh/reasoncode"
)

// The event may have waited for a stalled control process for longer than the alarm lasts.
func TestOverdueDemotionIsAnAlarmThatExpires(t *testing.T) {
	shown := alarms.NewSet()
	s := &Service{set: Settings{NoteAlarm: shown.Note}}
	now := time.Now()
	s.fromVRRP(&ipc.Message{Event: &ipc.Event{At: now.Add(-time.Hour), Code: reasoncode.DemotionTimedOut, Instance: "DB", Text: "too late"}}, nil)
	got := shown.List(now)
	if len(got) != 1 || got[0].Kind != status.OfNotify || got[0].Severity != status.Warning || got[0].Instance != "DB" {
		t.Errorf("got the alarms %+v", got)
	}
	if got := shown.List(now.Add(time.Hour)); len(got) > 0 {
		t.Errorf("the alarm never ends: %+v", got)
	}
}
