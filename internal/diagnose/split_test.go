package diagnose

import (
	"slices"
	"testing"

	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/reasoncode"
)

func TestSplitLANWithOneHolderIsAnOutage(t *testing.T) {
	for name, c := range map[string]struct {
		change  func(*Input)
		isSplit bool
	}{
		"a backup reports it":           {func(in *Input) { in.Self.Instances[0].Apart = []string{"lb1"} }, true},
		"it was another holder":         {func(in *Input) { in.Self.Instances[0].Apart = []string{"lb3"} }, false},
		"an unreachable node has it so": {func(in *Input) { in.Others[0].Instances[0].Apart = []string{"lb1"} }, false},
	} {
		in := three()
		c.change(&in)
		s := Assemble(in)
		hasAlarm := slices.ContainsFunc(s.Alarms, func(a status.Alarm) bool { return a.Reason == reasoncode.LANSplit && a.Severity == status.Critical })
		if isOutage := s.Service.State == status.NotServed; hasAlarm != c.isSplit || isOutage != c.isSplit {
			t.Errorf("%s: got %q with the alarms %q", name, s.Service.String(), s.Warnings)
		}
	}
}
