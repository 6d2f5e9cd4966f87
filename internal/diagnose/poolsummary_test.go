package diagnose

import (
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
