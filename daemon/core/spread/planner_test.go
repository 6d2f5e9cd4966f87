package spread

import "testing"

// A node's units reach their heirs one by one, and gossip reports each arrival late. The last unit
// must keep its heir meanwhile, or it has to move a second time.
func TestLastUnitOfAnUnfitNodeKeepsItsHeir(t *testing.T) {
	tests := map[string]struct {
		own  Unit // lb1's state of the units that it does not hold
		want string
	}{
		"maintenance":     {Unit{Standby: true, Overridden: true}, "lb3"},
		"a failed check":  {Unit{Standby: true, Penalty: 20}, "lb3"},
		"the state FAULT": {Unit{}, "lb3"},
		// A healthy node has not lost them, so their holder may be one that gossip does not show.
		"a healthy node": {Unit{Standby: true}, "lb2"},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			nodes := []Node{{Name: "lb1", Weight: 1}, {Name: "lb2", Weight: 1}, {Name: "lb3", Weight: 1}}
			add := func(unit string, states ...Unit) {
				for n, state := range states {
					state.Name = unit
					state.Pool = "p"
					nodes[n].Add(state)
				}
			}
			holder := Unit{Holds: true, Decision: Decision{Level: Holder}}
			heir := Unit{Standby: true, Decision: Decision{Level: Heir}}
			backup := Unit{Standby: true}
			add("arrived", test.own, backup, holder)
			add("unreported1", test.own, heir, backup)
			add("unreported2", test.own, heir, backup)
			add("last", holder, backup, heir)

			var planner Planner
			view := View{Self: nodes[0], Others: nodes[1:]}
			planner.Step(0, view)
			planner.Step(warmUp, view)
			if got, _ := planner.Decision("last"); got.Heir != test.want {
				t.Errorf("the heir is %q, want %q", got.Heir, test.want)
			}
		})
	}
}
