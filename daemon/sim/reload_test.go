package sim

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/keepmesh/keepmesh/daemon/core/gatedeadline"
	"github.com/keepmesh/keepmesh/daemon/settings"
	"github.com/keepmesh/keepmesh/netif"
	"github.com/keepmesh/keepmesh/netif/plan"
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

// reload applies the latest configuration in the same order as the vrrp process: it removes what
// instances lose, changes the Router, and then adds what holders have gained.
func (p *process) reload() {
	if p.latest == nil {
		return
	}
	p.latestText()
	set := &p.VRRP
	next, err := p.speaker.Prepare(set.Router, p.packets())
	if err != nil {
		p.cluster.failed = fmt.Errorf("the reload of %s: %w", p.Name, err)
		return
	}
	links, known := p.interfaces()
	p.speaker.SetLinks(links)
	for _, l := range known {
		if p.picture.Link(l.Name) == nil {
			p.picture.See(netif.LinkChanged{Link: l})
		}
	}
	owners := p.assign(next)
	var gained []plan.ID
	for _, o := range owners {
		if p.holders[o.ID].Holding {
			gained = append(gained, o.ID)
		}
	}
	p.apply(p.picture.Configure(owners...))
	if p.gate != nil {
		before := p.gate
		p.gate = newGate(p)
		copy(p.gate.until, before.until)
		for _, id := range next.Added {
			p.gate.until[id+1] = gatedeadline.Open
		}
		p.keeper.Deadlines = p.gate
	}
	early := len(next.Removed) == 0
	if early {
		p.gain(gained)
	}
	p.speaker.Commit(next)
	var removed []plan.ID
	for _, id := range next.Removed {
		removed = append(removed, plan.ID(id))
	}
	p.picture.Forget(removed...)
	if !early {
		p.gain(gained)
	}
	p.inform(next)
	p.cluster.held.changed(p.node)
}

func (p *process) gain(gained []plan.ID) {
	for _, id := range gained {
		if p.holders[id].Holding {
			p.apply(p.picture.Restore(plan.Lost, id))
		}
	}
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
		got, want := reloadSteps(t, "reload_test.go", ours), reloadSteps(t, "../vrrpd/reload.go", theirs)
		if len(want) == 0 || !slices.Equal(got, want) {
			t.Errorf("%s: got the steps %q, want the daemon's %q", ours, got, want)
		}
	}
}
