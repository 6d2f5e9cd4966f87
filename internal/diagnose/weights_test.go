package diagnose

import (
	"strings"
	"testing"

	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/daemon/status"
)

func TestNoteForABackupOutOfTheWeightsReach(t *testing.T) {
	for name, c := range map[string]struct {
		check    ipc.Check
		patience string // of lb3
		want     string
	}{
		"a bonus":             {ipc.Check{Weight: 2}, "", "lb3 could not take VI_1 from lb1 if check chk failed there, because the holder's priority falls only to 101. A weight of 3 would suffice"},
		"a penalty":           {ipc.Check{Weight: -2}, "", "A weight of -3 would suffice"},
		"the advised bonus":   {ipc.Check{Weight: 3}, "", ""},
		"the advised penalty": {ipc.Check{Weight: -3}, "", ""},
		"nopreempt":           {ipc.Check{Weight: 2}, "nopreempt", ""},
		"a reversed check":    {ipc.Check{Weight: 2, Reverse: true}, "", ""},
		"it has the warning":  {ipc.Check{Weight: 1}, "", ""},
	} {
		s := &site{tracking(c.check, "MASTER up", "BACKUP up", "BACKUP up")}
		for n, node := range []string{"lb1", "lb2", "lb3"} {
			s.inst(node).Priority = 101 - n
			s.inst(node).Effective = 101 - n + max(c.check.Weight, 0)
		}
		s.inst("lb3").Patience = c.patience
		got := ""
		for _, a := range Assemble(s.Input).Alarms {
			if a.Cause == status.CauseWeightTooSmall && a.Severity == status.Advice {
				got += a.Text
			}
		}
		if !strings.HasSuffix(got, c.want) || (got == "") != (c.want == "") {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

func TestWeightOfACheckThatStopsTheDaemonDoesNotMatter(t *testing.T) {
	for _, stops := range []bool{false, true} {
		in := pair().weighs(2, "")
		in.inst("lb1").Checks[0].StopsDaemon, in.inst("lb2").Checks[0].StopsDaemon = stops, stops
		if s := Assemble(in.Input); (s.Code() == 0) != stops {
			t.Errorf("with StopsDaemon %t, the alarms are %q", stops, s.Warnings)
		}
	}
}
