package rollout

import (
	"testing"
	"time"
)

func TestChecksThatPassOnOneNode(t *testing.T) {
	leads := []string{"script:leads"}
	primary := Instance{Name: "RW", VIPs: []string{"10.0.0.2/24"}, State: "MASTER"}
	replica, weighted, broken := primary, primary, primary
	replica.State, replica.Failing, replica.FaultChecks = "FAULT", leads, leads
	weighted.State, weighted.Failing = "BACKUP", leads
	broken.State = "FAULT"
	marked, weightedHolder := replica, weighted
	marked.PrimaryOnly, weightedHolder.State = leads, "MASTER"
	backup := Instance{Name: "RW", VIPs: primary.VIPs, State: "BACKUP"}
	on := func(node string, i Instance) Seen {
		return Seen{Node: node, Runs: true, Instances: []Instance{i}, Failing: i.Failing}
	}
	existing := []Seen{on("a", primary), on("b", backup)}
	for _, c := range []struct {
		name          string
		before, after []Seen
		rolledBack    bool
	}{
		{"the canary is a replica", nil, []Seen{{Node: "a"}, on("b", replica)}, false},
		{"the primary holds", nil, []Seen{on("a", primary), on("b", replica)}, false},
		{"with a weight", nil, []Seen{on("a", primary), on("b", weighted)}, false},
		{"no node can hold", nil, []Seen{on("a", replica), on("b", replica)}, true},
		{"a weighted check passes nowhere", nil, []Seen{on("a", weightedHolder), on("b", weighted)}, true},
		{"a FAULT with another cause", nil, []Seen{on("a", primary), on("b", broken)}, true},
		{"an existing instance", existing, []Seen{on("a", primary), on("b", replica)}, true},
		{"an existing instance with primary_only", existing, []Seen{on("a", primary), on("b", marked)}, false},
		{"primary_only passes nowhere", existing, []Seen{on("a", marked), on("b", marked)}, true},
	} {
		j := Judge{Baseline: Before(c.before, Answered{})}
		var bad Bad
		var found bool
		for now := time.Duration(0); now < 10*time.Second && !found; now += time.Second {
			for i := range c.after {
				c.after[i].At = now
			}
			bad, found = j.Look(now, c.after, Answered{At: now})
		}
		if found != c.rolledBack {
			t.Errorf("%s: rolled back is %v (%s)", c.name, found, bad.Why)
		}
	}
}
