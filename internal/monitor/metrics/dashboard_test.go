package metrics

import (
	"encoding/json"
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/lab/slow"
)

// verdictQueries returns the queries of the dashboard's verdict and its cause.
func verdictQueries(t *testing.T) (verdict, cause string) {
	t.Helper()
	text, err := os.ReadFile("../../../deploy/prometheus/grafana.json")
	if err != nil {
		t.Fatal(err)
	}
	var board struct {
		Panels []struct{ Targets []struct{ Expr string } }
	}
	if err := json.Unmarshal([]byte(strings.ReplaceAll(string(text), "$cluster", "keepmesh")), &board); err != nil {
		t.Fatal(err)
	}
	return board.Panels[0].Targets[0].Expr, board.Panels[1].Targets[0].Expr
}

func TestDashboardHasTheSameVerdictWithoutACluster(t *testing.T) {
	slow.Test(t)
	const redundant, noSpare, notServed, noReply = 0, 1, 2, 3
	verdict, cause := verdictQueries(t)
	set := func(nodes []status.Node, state string) {
		for n := range nodes {
			nodes[n].Instances[0].State, nodes[n].Instances[0].Heard = state, nil
		}
	}
	file := "tests:\n"
	for name, c := range map[string]struct {
		fault   func([]status.Node)
		verdict int
		cause   string // one of them
	}{
		"all is well":                {func([]status.Node) {}, redundant, ""},
		"one backup is cut off":      {func(n []status.Node) { set(n[2:], "FAULT") }, redundant, ""},
		"both backups are cut off":   {func(n []status.Node) { set(n[1:], "FAULT") }, noSpare, ""},
		"both backups are dead":      {func(n []status.Node) { n[1].Live, n[2].Live = false, false }, noSpare, ""},
		"the backups' check fails":   {func(n []status.Node) { failCheck(n[1:]) }, noSpare, "check_failed"},
		"the holder's check fails":   {func(n []status.Node) { failCheck(n[:1]) }, notServed, "check_failed"},
		"two nodes hold the address": {func(n []status.Node) { set(n[:2], "MASTER") }, notServed, "two_holders"},
		"no node holds the address":  {func(n []status.Node) { set(n, "FAULT") }, notServed, "no_holder"},
		"all nodes are dead":         {func(n []status.Node) { n[0].Live, n[1].Live, n[2].Live = false, false, false }, noReply, ""},
	} {
		for _, isPlain := range []bool{false, true} {
			series := scraped(t, func(nodes []status.Node, in []Input) {
				c.fault(nodes)
				if isPlain {
					withoutCluster(in)
				}
			})
			file += fmt.Sprintf("  - name: %q\n    interval: 1m\n    input_series:\n%s    promql_expr_test:\n", fmt.Sprint(name, ", plain: ", isPlain), history(series, series))
			expect := func(query string, value int) {
				file += fmt.Sprintf("      - {expr: %q, eval_time: 1m, exp_samples: [{labels: '{}', value: %d}]}\n", query, value)
			}
			expect(verdict, c.verdict)
			if c.cause != "" {
				expect(fmt.Sprintf(`group((%s) and on (reason) label_replace(vector(1), "reason", %q, "", ""))`, cause, c.cause), 1)
			} else if c.verdict == redundant {
				expect("absent("+cause+")", 1)
			}
		}
	}
	runPromtool(t, file)
}
