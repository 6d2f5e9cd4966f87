package push

import (
	"slices"
	"testing"

	"github.com/keepmesh/keepmesh/daemon/status"
)

func TestPolicyChangesWhenAllFilesAgree(t *testing.T) {
	const a, q = "availability", "quorum"
	for _, c := range []struct {
		agreed string
		files  []string
		want   string
	}{
		{"", []string{a, a, q}, a},
		{"", []string{a, q, q}, q},
		{"", []string{a, q}, q},
		{"", []string{q, ""}, ""}, // a node of an older release
		{a, []string{q, q, a}, a}, // the files are changed one at a time
		{a, []string{q, q, q}, q},
		{q, []string{a, q, q}, q},
		{q, []string{a, a, a}, a},
		{q, []string{a, a, ""}, q},
	} {
		if got := nextPolicy(c.agreed, c.files); got != c.want {
			t.Errorf("after %q, with %q in the files, it is %q, not %q", c.agreed, c.files, got, c.want)
		}
	}
}

// Metrics only count alarms of these kinds.
func TestAlarmsOfThePolicyAreOfAKnownKind(t *testing.T) {
	n := &node{w: new(world), alarms: map[string]status.Alarm{}}
	(&Pusher{host: n}).alarmPolicy("availability", "quorum")
	if len(n.alarms) != 1 {
		t.Errorf("got %v", n.alarms)
	}
	for _, a := range n.alarms {
		if !slices.Contains(status.Kinds, a.Kind) {
			t.Errorf("%q is of the kind %q", a.Text, a.Kind)
		}
	}
}
