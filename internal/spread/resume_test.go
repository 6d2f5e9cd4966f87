package spread

import (
	"testing"
	"time"
)

// The Planner of a restarted process waits only for the rest of a unit's Delay.
func TestAnInheritedDelayContinues(t *testing.T) {
	view := View{Self: Node{Name: "lb1", Units: map[string]Unit{"VI_1": {Pool: "web", Standby: true, Policy: Policy{Delay: time.Minute}}}}}
	var first, next Planner
	first.Step(time.Second, view)
	next.Inherit(0, first.HealthyFor(41*time.Second))
	next.Step(time.Second, view)
	if wait := next.Wait(time.Second, "VI_1"); wait != 19*time.Second {
		t.Errorf("it waits for %s, want 19s", wait)
	}
}
