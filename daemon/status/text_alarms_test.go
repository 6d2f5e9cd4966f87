package status

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/keepmesh/keepmesh/internal/util/xslices"
	"github.com/keepmesh/keepmesh/reasoncode"
)

func TestPeopleGetMergedAlarmsWithTheCauseFirst(t *testing.T) {
	down := func(node string, cause Cause, text string) Alarm {
		return Alarm{
			Severity: Warning, Cause: cause, Subject: node, Node: node, Text: text,
			Reason: reasoncode.NodeDown, Incident: string(reasoncode.NodeDown) + "/" + node,
		}
	}
	check := func(name, node, output string) Alarm {
		return Alarm{Severity: Warning, Cause: CauseCheckFails, Subject: SubjectOf("VI_1/"+name, node), Text: name + " fails on " + node + ": " + output}
	}
	outage := Alarm{Severity: Critical, Cause: CauseHolderUnknown, Subject: "VI_1", Text: "holder unknown", Incident: string(reasoncode.NodeDown) + "/lb3"}
	for name, c := range map[string]struct {
		alarms []Alarm
		want   []string
	}{
		"a firewall": {
			[]Alarm{outage, down("lb2", CausePortBlocked, "lb2 is blocked for 12 s"), down("lb3", CausePortBlocked, "lb3 is blocked for 9 s")},
			[]string{"lb2 is blocked for 12 s. lb3 has the same problem", "holder unknown"},
		},
		"two causes": {
			[]Alarm{down("lb2", CausePortBlocked, "lb2 is blocked"), down("lb3", CauseHostSilent, "lb3 is off")},
			[]string{"lb2 is blocked", "lb3 is off"},
		},
		"one check on three nodes": {
			[]Alarm{check("web", "lb1", "refused"), check("web", "lb2", "refused"), check("web", "lb3", "refused")},
			[]string{"web fails on lb1: refused. lb2 and lb3 have the same problem"},
		},
		"different errors": {
			[]Alarm{check("web", "lb1", "refused"), check("web", "lb2", "timeout")},
			[]string{"web fails on lb1: refused", "web fails on lb2: timeout"},
		},
		"a daemon that sends no causes": {
			[]Alarm{{Node: "lb2", Text: "one"}, {Node: "lb3", Text: "other"}, {Text: "third"}, {Text: "fourth"}},
			[]string{"one", "other", "third", "fourth"},
		},
	} {
		s := Status{Alarms: c.alarms}
		if diff := cmp.Diff(c.want, xslices.Map(s.shownAlarms(), func(a Alarm) string { return a.Text })); diff != "" {
			t.Errorf("%s (-want +got):\n%s", name, diff)
		}
	}
}
