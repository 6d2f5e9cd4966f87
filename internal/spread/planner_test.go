package spread

import (
	"fmt"
	"net/netip"
	"testing"
	"time"
)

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
			holder := Unit{Holds: true, Level: Holder}
			heir := Unit{Standby: true, Level: Heir}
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

// The new holder of a lost unit names an heir of its own, which gossip may show before the holder.
func TestLostUnitCountsForTheHeirThatAdvertisesIt(t *testing.T) {
	nodes := []Node{{Name: "lb1", Weight: 1}, {Name: "lb2", Weight: 1}, {Name: "lb3", Weight: 1}}
	source := func(n int) netip.Addr { return netip.AddrFrom4([4]byte{10, 0, 0, byte(n + 1)}) }
	add := func(unit string, states ...Unit) {
		for n, state := range states {
			state.Name = unit
			state.Pool = "p"
			state.Source = source(n)
			nodes[n].Add(state)
		}
	}
	heir := Unit{Standby: true, Level: Heir}
	add("lost", Unit{Standby: true, Overridden: true, Master: source(2)}, heir, heir)
	add("last", Unit{Holds: true, Overridden: true, Level: Holder}, heir, Unit{Standby: true})

	var planner Planner
	view := View{Self: nodes[0], Others: nodes[1:]}
	planner.Step(0, view)
	planner.Step(warmUp, view)
	if got, _ := planner.Decision("last"); got.Heir != "lb2" {
		t.Errorf("the heir is %q, want lb2, because lb3 has taken the other unit", got.Heir)
	}
}

func TestOnlyAnImpairedHolderWithoutAnHeirMakesABackupRise(t *testing.T) {
	holder := Unit{Holds: true, Level: Holder, Heir: "lb3"}
	impaired := Unit{Holds: true, Penalty: 20, Decision: holder.Decision}
	held := Unit{Holds: true, Penalty: 20, Overridden: true}
	heir := Unit{Standby: true, Level: Heir}
	impairedHeir := Unit{Standby: true, Penalty: 20, Decision: heir.Decision}
	tests := map[string]struct {
		own    Unit
		others []Unit
		paused bool
		want   Level
	}{
		"only the adverts show it":     {own: Unit{Standby: true, MasterPriority: 220}, want: Heir},
		"only gossip shows it":         {others: []Unit{impaired}, want: Heir},
		"the heir is impaired too":     {own: Unit{Standby: true}, others: []Unit{impaired, impairedHeir}, want: Heir},
		"the heir is healthy":          {own: Unit{Standby: true, MasterPriority: 220}, others: []Unit{impaired, heir}},
		"the holder is healthy":        {own: Unit{Standby: true, MasterPriority: 239}, others: []Unit{holder}},
		"the last advert is old":       {own: Unit{MasterPriority: 150}, others: []Unit{holder}},
		"this node is impaired too":    {own: Unit{Standby: true, Penalty: 20}, others: []Unit{impaired}},
		"this node is in maintenance":  {own: Unit{Standby: true, Overridden: true}, others: []Unit{impaired}},
		"an operator has placed it":    {own: Unit{Standby: true}, others: []Unit{held}},
		"a configuration is on trial":  {own: Unit{Standby: true, MasterPriority: 150}, paused: true},
		"no advert has been heard yet": {own: Unit{Standby: true}},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			test.own.Failover = 3 * time.Second
			view := View{Paused: test.paused}
			for n, state := range append([]Unit{test.own}, test.others...) {
				state.Name = "VI_1"
				state.Pool = "p"
				node := Node{Name: fmt.Sprint("lb", n+1), Weight: 1}
				node.Add(state)
				view.Others = append(view.Others, node)
			}
			view.Self, view.Others = view.Others[0], view.Others[1:]

			var planner Planner
			planner.Step(0, view)
			planner.Step(7*time.Second, view)
			if got, _ := planner.Decision("VI_1"); got.Level != Hashed {
				t.Errorf("got the level %v before an heir had time to preempt", got.Level)
			}
			planner.Step(8*time.Second, view)
			if got, _ := planner.Decision("VI_1"); got.Level != test.want {
				t.Errorf("got the level %v, want %v", got.Level, test.want)
			}
		})
	}
}

// If both gave way to the other, neither would stay high for long enough to preempt.
func TestBackupThatHasRisenStaysBesideAnotherHeir(t *testing.T) {
	node := func(name string, state Unit) Node {
		state.Name = "VI_1"
		state.Pool = "p"
		return Node{Name: name, Weight: 1, Units: map[string]Unit{state.Name: state}}
	}
	holder := node("lb2", Unit{Holds: true, Penalty: 20, Level: Holder, Heir: "lb4"})
	view := View{Self: node("lb1", Unit{Standby: true}), Others: []Node{holder}}
	var planner Planner
	planner.Step(0, view)
	planner.Step(time.Minute, view)

	view.Others = append(view.Others, node("lb3", Unit{Standby: true, Level: Heir}))
	planner.Step(time.Minute+time.Second, view)
	if got, _ := planner.Decision("VI_1"); got.Level != Heir {
		t.Errorf("got the level %v, want %v", got.Level, Heir)
	}
}
