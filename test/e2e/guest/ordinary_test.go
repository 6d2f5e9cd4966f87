package guest

import (
	"errors"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/keepmesh/keepmesh/lab/compare"
)

// TestOrdinaryEvents is the part of the benchmark's measure "ordinary" that needs bonds and VLANs. It
// prints the table and its JSON lines, and fails only if a sample has no outcome. KEEPMESH_CASES
// selects cases by an expression, such as "VLAN.*lb2 holds, racks".
func TestOrdinaryEvents(t *testing.T) {
	if os.Getenv("KEEPMESH_BENCH") == "" {
		t.Skip("a part of make bench; set KEEPMESH_BENCH=1")
	}
	selected, err := regexp.Compile(os.Getenv("KEEPMESH_CASES"))
	if err != nil {
		t.Fatal("KEEPMESH_CASES:", err)
	}
	cases := slices.DeleteFunc(compare.Cases(compare.Events(), compare.Nodes(), compare.Topologies()), func(c compare.Case) bool {
		return !c.Event.NeedsVM() || !selected.MatchString(c.String())
	})
	if len(cases) == 0 {
		t.Fatal("no case matches KEEPMESH_CASES")
	}
	var rows []compare.Row
	for _, c := range cases {
		rows = append(rows, compareInTurn(t, c))
	}
	err = errors.Join(compare.WriteJSON(os.Stdout, rows, compare.Systems()), compare.WriteTable(os.Stdout, rows, compare.Systems()))
	if err != nil {
		t.Error(err)
	}
}

// compareInTurn runs one system after the other, because the guest's only CPU cannot carry three labs.
func compareInTurn(t *testing.T, c compare.Case) compare.Row {
	row := compare.Row{Case: c, Results: map[compare.System]compare.Result{}}
	for _, system := range compare.Systems() {
		rows, err := compare.Run(t.Context(), []compare.Case{c}, compare.Options{Bin: binary, Systems: []compare.System{system}})
		result := rows[0].Results[system]
		row.Results[system] = result
		t.Logf("%s, %s: %s; %s", c, system, result, strings.Join(result.Timeline, ", "))
		if err := errors.Join(err, result.Err); err != nil {
			t.Errorf("%s, %s: %v", c, system, err)
		}
	}
	return row
}
