package e2e

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/keepmesh/keepmesh/lab"
	"github.com/keepmesh/keepmesh/lab/compare"
)

// ordinaryCases are the events whose counts do not depend on the machine's speed, each with the holder
// for which it is hardest, and the moves that it may cost.
var ordinaryCases = []struct {
	event    string
	holder   compare.Node
	maxMoves int
}{
	{"backup's uplink fails for 1 s", compare.LB2, 0},
	{"holder pauses for 1 s", compare.LB1, 1},
	{"holder's uplink fails for 6 s", compare.LB1, 1},
	{"notify_master restarts the service in 2 s after a daemon restart", compare.LB1, 1},
}

// The README's setups lose no more than keepalived does, apart from one clean move. `make bench` runs
// all events, and compares the times too.
func TestOrdinaryEventsCostNoMoreThanWithKeepalived(t *testing.T) {
	t.Parallel()
	lab.Require(t, lab.Root, lab.Nftables, lab.Keepalived) // keepalived runs no script in a user namespace
	needsIdleMachine(t)
	events := compare.Events()
	var cases []compare.Case
	maxMoves := map[string]int{}
	for _, c := range ordinaryCases {
		at := slices.IndexFunc(events, func(e compare.Event) bool { return e.Name == c.event })
		if at < 0 {
			t.Fatalf("the comparison has no event %q", c.event)
		}
		cases = append(cases, compare.Case{Event: events[at], Holder: c.holder, Topology: compare.Racks})
		maxMoves[c.event] = c.maxMoves
	}
	rows, err := compare.Run(t.Context(), cases, compare.Options{Bin: binary, Systems: compare.Systems(), Labs: 2})
	if err != nil {
		t.Fatal(err)
	}
	for _, row := range rows {
		if problems := countProblems(row, maxMoves[row.Event.Name]); len(problems) > 0 {
			t.Errorf("%s:\n%s", row.Case, strings.Join(problems, "\n"))
		}
	}
}

// countProblems describes what is wrong with a row's counts.
func countProblems(row compare.Row, maxMoves int) (problems []string) {
	for _, system := range compare.Systems() {
		result := row.Results[system]
		if result.Err != nil {
			problems = append(problems, fmt.Sprintf("%s: %v", system, result.Err))
			continue
		}
		if system == compare.Keepalived {
			continue
		}
		verdict, _ := row.Verdict(system)
		losesCount := slices.ContainsFunc(verdict.Losses, func(l compare.Loss) bool { return l != compare.LossTime })
		if losesCount || !result.Clean() || result.Moves > maxMoves {
			problems = append(problems, fmt.Sprintf("%s: %s (%s); keepalived: %s; timeline: %s",
				system, result, verdict, row.Results[compare.Keepalived], strings.Join(result.Timeline, ", ")))
		}
	}
	return problems
}
