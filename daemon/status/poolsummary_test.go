package status

import (
	"fmt"
	"strings"
	"testing"

	"github.com/keepmesh/keepmesh/daemon/ipc"
)

func TestTroubleWithAllUnitsIsShownOnce(t *testing.T) {
	for want, change := range map[string]func(*ipc.InstanceStatus){
		"lb1 3, lb2 3, lb3 0 (FAULT)": func(i *ipc.InstanceStatus) { i.State = "FAULT" },
		"lb1 3, lb2 3, lb3 0 (web)":   func(i *ipc.InstanceStatus) { i.Terms = []ipc.Term{{Tracker: "script:web", Amount: -20}} },
	} {
		s := poolStatus(change)
		var out strings.Builder
		s.Write(&out)
		if text := strings.Join(strings.Fields(out.String()), " "); !strings.Contains(text, want) || strings.Contains(text, "INSTANCE") {
			t.Errorf("want %q and no table of instances:\n%s", want, &out)
		}
	}
}

func TestHoldersWithTheSameForecastShareALine(t *testing.T) {
	var s Status
	for n, blocked := range []string{"no majority", "no backup", "no majority", "no majority"} {
		s.Instances = append(s.Instances, Instance{Name: fmt.Sprint("web_", n), Owner: fmt.Sprint("lb", 4-n), Failover: &Failover{Blocked: blocked}})
	}
	var out strings.Builder
	s.writeFailoverTimes(&out)
	want := "No failover possible if lb1, lb2 or lb4 fails: no majority\nNo failover possible if lb3 fails: no backup"
	if got := strings.TrimSpace(out.String()); got != want {
		t.Errorf("got\n%s\nwant\n%s", got, want)
	}
}
