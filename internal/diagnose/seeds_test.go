package diagnose

import (
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/daemon/status"
)

func TestSeedAlarmsOfAllNodesTakeOneLine(t *testing.T) {
	now := time.Now()
	node := func(name string, alarms ...status.Alarm) status.Node {
		return status.Node{Name: name, Live: true, Clock: now, Alarms: alarms}
	}
	var got alarmList
	got.reported(&Input{
		Now:  now,
		Self: node("lb1", status.Alarm{Kind: status.OfSeed, Severity: status.Advice, Text: "timeout"}),
		Others: []status.Node{
			node("lb2", status.Alarm{Kind: status.OfSeed, Severity: status.Warning, Text: "node refused", At: now}),
			node("lb3", status.Alarm{Kind: status.OfSeed, Severity: status.Warning, Text: "another key"}),
		},
	})
	if len(got) != 1 || got[0].Text != "lb3: another key" {
		t.Fatalf("got %+v", got)
	}
	if pending := (&status.Status{Alarms: []status.Alarm{got[0].Alarm}}).Pending(); len(pending) > 0 {
		t.Errorf("status --wait waits for %q", pending)
	}
}
