package rollout

import (
	"testing"
	"time"
)

// An address that had no probe before the push may have been unreachable all along.
func TestOnlySampledAddressesCountAgainstAVersion(t *testing.T) {
	vips := []string{"10.0.0.1/24"}
	for name, c := range map[string]struct {
		before, later Answered
		bad, doubts   bool
	}{
		"it replied before":     {Answered{}, Answered{None: vips}, true, false},
		"it was not probed":     {Answered{Unprobed: vips}, Answered{None: vips, Several: vips, Pending: vips}, false, false},
		"it has missed a probe": {Answered{}, Answered{Pending: vips}, false, true},
	} {
		nodes := []Seen{{Node: "a", Runs: true, Instances: []Instance{{Name: "VI_1", VIPs: vips, State: "MASTER"}}}}
		j, bad := Judge{Baseline: Before(nodes, c.before)}, false
		for now := time.Second; now < 5*time.Second; now += time.Second {
			nodes[0].At, c.later.At = now, now
			_, bad = j.Look(now, nodes, c.later)
		}
		if bad != c.bad || j.Doubts != c.doubts {
			t.Errorf("%s: rolled back %v, doubts %v", name, bad, j.Doubts)
		}
	}
}
