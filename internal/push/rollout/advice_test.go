package rollout

import (
	"strings"
	"testing"
	"time"
)

func TestRollbackForAFailingCheckNamesNow(t *testing.T) {
	for name, c := range map[string]struct {
		node     Seen
		namesNow bool
	}{
		"a virtual server":         {Seen{Failing: []string{"virtual server web"}}, true},
		"a check without a weight": {Seen{Instances: []Instance{{Name: "VI", State: "FAULT", FaultChecks: []string{"script:chk"}}}}, true},
		"a missing interface":      {Seen{Instances: []Instance{{Name: "VI", State: "FAULT"}}}, false},
	} {
		var j Judge
		c.node.Node, c.node.Runs = "lb1", true
		j.Look(0, []Seen{c.node}, Answered{})
		c.node.At = time.Minute
		if bad, found := j.Look(time.Minute, []Seen{c.node}, Answered{}); !found || strings.Contains(bad.Why, "--now") != c.namesNow {
			t.Errorf("%s: got %q", name, bad.Why)
		}
	}
}

// With --now alone, a version is still rolled back if it leaves no healthy node for an address.
func TestRollbackForATrackedCheckNamesForce(t *testing.T) {
	failing := []string{"script:chk"}
	for name, c := range map[string]struct {
		node       Seen
		namesForce bool
	}{
		"a virtual server":         {Seen{Failing: []string{"virtual server web"}}, false},
		"a check with a weight":    {Seen{Failing: failing, Instances: []Instance{{Name: "VI", State: "BACKUP", Failing: failing}}}, true},
		"a check without a weight": {Seen{Instances: []Instance{{Name: "VI", State: "FAULT", FaultChecks: failing}}}, true},
	} {
		var j Judge
		c.node.Node, c.node.Runs = "lb1", true
		j.Look(0, []Seen{c.node}, Answered{})
		c.node.At = time.Minute
		if bad, found := j.Look(time.Minute, []Seen{c.node}, Answered{}); !found || strings.Contains(bad.Why, "--force") != c.namesForce {
			t.Errorf("%s: got %q", name, bad.Why)
		}
	}
}
