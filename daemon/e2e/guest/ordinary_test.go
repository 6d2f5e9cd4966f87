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
	rows, err := compare.Run(t.Context(), cases, compare.Options{
		Bin: binary, Systems: compare.Systems(), Attempts: 2,
		Progress: func(c compare.Case, system compare.System, r compare.Result) {
			t.Logf("%s, %s: %s; %s %v", c, system, r, strings.Join(r.Timeline, ", "), r.Err)
		},
	})
	err = errors.Join(err, compare.WriteJSON(os.Stdout, rows, compare.Systems()), compare.WriteTable(os.Stdout, rows, compare.Systems()))
	if err != nil {
		t.Error(err)
	}
	for _, row := range rows {
		for system, result := range row.Results {
			if result.Err != nil {
				t.Errorf("%s, %s: %v", row.Case, system, result.Err)
			}
		}
	}
}
