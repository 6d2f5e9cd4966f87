package preemption

import (
	"testing"

	"github.com/keepmesh/keepmesh/daemon/ipc"
)

func TestOutsiderIsALastResort(t *testing.T) {
	type step struct {
		state               string
		excluded, isFailing bool
	}
	for name, c := range map[string]struct {
		weight  int
		steps   []step
		lowered bool
	}{
		"it takes a vacant address":         {-60, []step{{"BACKUP", true, false}, {"MASTER", true, false}}, true},
		"it is a backup":                    {0, []step{{"BACKUP", true, false}}, false},
		"it is a member":                    {0, []step{{"MASTER", false, false}}, false},
		"it held the address before":        {0, []step{{"MASTER", false, false}, {"MASTER", true, false}}, true},
		"the same with a weighted check":    {-60, []step{{"MASTER", false, false}, {"MASTER", true, false}}, false},
		"it has preempted a failing member": {-60, []step{{"BACKUP", true, true}, {"MASTER", true, false}, {"MASTER", true, false}}, false},
		"that member has recovered":         {-60, []step{{"BACKUP", true, true}, {"BACKUP", true, false}, {"MASTER", true, false}}, true},
	} {
		var o Outsider
		lowered := false
		for _, s := range c.steps {
			i := backup("A", 100)
			i.State, i.Checks = s.state, []ipc.Check{{Tracker: "script:web", Weight: c.weight}}
			var failing []string
			if s.isFailing {
				failing = []string{"A"}
			}
			override := o.Overrides(&ipc.Snapshot{Instances: []ipc.InstanceStatus{i}}, failing, s.excluded)
			lowered = override != nil && override(&i).Amount < 0
		}
		if lowered != c.lowered {
			t.Errorf("%s: its priority is lowered: %t", name, lowered)
		}
	}
}

// The node has only its own priority, and starts when the holder's has already dropped.
func TestDisputedPairFollowsAWeightedCheck(t *testing.T) {
	for _, c := range []struct {
		disputed bool
		weight   int
		want     bool
	}{{true, -60, true}, {true, 0, false}, {false, -60, false}} {
		i := backup("A", 100)
		i.Checks = []ipc.Check{{Tracker: "script:web", Weight: c.weight}}
		others := peers(nil, 0)
		others.Disputed = c.disputed
		if got := new(Holders).Failing(&ipc.Snapshot{Instances: []ipc.InstanceStatus{i}}, others); (len(got) > 0) != c.want {
			t.Errorf("%+v: got %q", c, got)
		}
	}
}
