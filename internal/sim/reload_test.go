package sim

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/keepmesh/keepmesh/internal/settings"
)

// Reload gives a node another configuration. A running process applies it as soon as it is
// scheduled, and a later process starts with it.
func (c *Cluster) Reload(name string, next settings.VRRP) error {
	nodes, err := c.named([]string{name})
	if err != nil {
		return err
	}
	n := nodes[0]
	c.log("%s gets another configuration", name)
	n.latest = &next
	n.do(func(p *process) {
		p.reload()
		p.startSpreader()
	})
	return nil
}

// reloadSteps returns the calls of a function that change the Planner or the Router, in order, and
// the conditions under which holders gain addresses.
func reloadSteps(t *testing.T, file, function string) (steps []string) {
	t.Helper()
	source, err := parser.ParseFile(token.NewFileSet(), file, nil, 0)
	if err != nil {
		t.Fatal(err)
	}
	step := regexp.MustCompile(`^p\.(?:(?:planner|picture|speaker)\.)?(Configure|Commit|Forget|Restore|Hold|Release|Grant|gain)$`)
	ast.Inspect(source, func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.FuncDecl:
			return n.Name.Name == function
		case *ast.IfStmt:
			if condition := types.ExprString(n.Cond); strings.Contains(condition, "early") {
				steps = append(steps, "if "+condition)
			}
		case *ast.CallExpr:
			if m := step.FindStringSubmatch(types.ExprString(n.Fun)); m != nil {
				steps = append(steps, m[1])
			}
		}
		return true
	})
	return steps
}

func TestReloadHasTheOrderOfTheDaemon(t *testing.T) {
	for ours, theirs := range map[string]string{"reload": "reconcile", "gain": "gain"} {
		got, want := reloadSteps(t, "reload.go", ours), reloadSteps(t, "../process/vrrpd/reload.go", theirs)
		if len(want) == 0 || !slices.Equal(got, want) {
			t.Errorf("%s: got the steps %q, want the daemon's %q", ours, got, want)
		}
	}
}
