package effects

import (
	"fmt"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/internal/push/rollout"
	"github.com/keepmesh/keepmesh/internal/settings/translate"
)

// router returns an instance for the nodes a, b and c with the address 10.0.0.VRID.
func router(vrid, a, b, c int, more ...string) string {
	return fmt.Sprintf("vrrp_instance V%d {\ninterface eth0\nvirtual_router_id %[1]d\n@a priority %d\n@b priority %d\n@c priority %d\n%s\nvirtual_ipaddress {\n10.0.0.%[1]d\n}\n}\n",
		vrid, a, b, c, strings.Join(more, "\n"))
}

func TestRolloutMovesOnlyWhatItMust(t *testing.T) {
	one := router(1, 150, 100, 50)
	three := one + router(2, 50, 150, 100) + router(3, 100, 50, 150)
	const static = "static_routes {\n192.0.2.0/24 via 10.0.0.254\n}\n"
	script := func(weight int) string {
		return fmt.Sprintf("vrrp_script chk {\nscript /bin/true\nweight %d\n}\n", weight)
	}
	const tracks = "track_script {\nchk\n}"
	group := func(more string) string { return "vrrp_sync_group G {\ngroup {\nV1\n}\n" + more + "\n}\n" }
	raised := func(more ...string) string {
		return router(1, 250, 200, 160, more...) + router(2, 160, 250, 200) + router(3, 200, 160, 250)
	}
	pool := func(vrids ...int) (text string) {
		for _, vrid := range vrids {
			text += router(vrid, 100, 100, 100, "spread")
		}
		return text
	}
	for name, c := range map[string]struct {
		now, next string
		want      string // the steps, and then each move
	}{
		"a comment":                {three, "# x\n" + three, "[[c] [b] [a]]"},
		"a new check":              {three, script(0) + strings.ReplaceAll(three, "eth0", "eth0\n"+tracks), "[[c] [b] [a]]"},
		"a static route":           {three, static + three, "[[c] [b] [a]] V3:c>:canary"},
		"a static route, one VIP":  {one, static + one, "[[c] [b] [a]]"},
		"all priorities rise":      {one, router(1, 250, 200, 160), "[[a] [b] [c]]"},
		"all priorities fall":      {one, router(1, 40, 30, 20), "[[c] [b] [a]]"},
		"a weight outranks":        {one, script(60) + router(1, 150, 100, 50, tracks), "[[a] [b] [c]]"},
		"a group's weight":         {one + group(""), script(60) + one + group(tracks), "[[a] [b] [c]]"},
		"all rise, all hold":       {three, raised(), "[[a b c]]"},
		"the same with a check":    {three, script(0) + raised(tracks), "[[c] [b] [a]] V1:a>c:order V2:b>c:order"},
		"another node is the best": {one, router(1, 150, 200, 50), "[[c] [b] [a]] V1:a>b:priority"},
		"but it does not preempt":  {one, router(1, 150, 200, 50, "nopreempt"), "[[c] [b] [a]]"},
		"removed from its holder":  {one, "@^a " + strings.ReplaceAll(strings.TrimSpace(strings.Replace(one, "@a priority 150\n@b priority 100\n@c priority 50", "priority 9", 1)), "\n", "\n@^a ") + "\n", "[[c] [b] [a]] V1:a>b:removed"},
		"removed everywhere":       {three, one + router(2, 50, 150, 100), "[[b] [a] [c]]"},
		"grouped":                  {one + router(2, 50, 140, 100), one + router(2, 50, 140, 100) + "vrrp_sync_group G {\ngroup {\nV1\nV2\n}\n}\n", "[[c] [b] [a]] V1:a>:regrouped V2:b>:regrouped"},
		"grouped with a winner":    {one + router(2, 50, 140, 100), one + router(2, 150, 100, 50) + "vrrp_sync_group G {\ngroup {\nV1\nV2\n}\n}\n", "[[c] [b] [a]] V2:b>a:regrouped"},
		"spread is turned on":      {three, pool(1, 2, 3), "[[a b c]]"},
		"a pool grows":             {pool(1, 2, 3), pool(1, 2, 3, 4, 5), "[[c] [b] [a]]"},
		"a pool gets uneven":       {pool(1, 2, 3, 4), pool(1, 2, 4), "[[b] [a] [c]] V1:a>:pool V2:b>:pool V4:a>:pool"},
	} {
		t.Run(name, func(t *testing.T) {
			var routers []Router
			var nodes []rollout.Candidate
			states := States{}
			for n, node := range []string{"a", "b", "c"} {
				load := func(text string) *config.Config {
					out, _ := config.Load(config.Bundle{Name: "k", Files: []config.BundleFile{{Path: "k", Text: text}}}, config.Options{NodeID: node})
					return out
				}
				r, holds := Router{Name: node, Now: load(c.now), Next: load(c.next)}, 0
				states[node] = map[string]State{}
				for _, i := range r.Now.Instances {
					s := State{Holds: (i.VRID-1)%3 == n}
					if s.Holds {
						holds++
					}
					if s.Holds && i.Pool != "" {
						s.Priority = 240
					}
					states[node][i.Name] = s
				}
				routers, nodes = append(routers, r), append(nodes, rollout.Candidate{Name: node, Holds: holds})
			}
			f := NewForecast(routers, states, translate.Router)
			order := rollout.Choose(nodes, f)
			got := fmt.Sprint(order.Steps)
			for _, m := range f.Moves(order.Steps, order.HandOver) {
				got += fmt.Sprintf(" %s:%s>%s:%s", m.Instance, m.From, m.To, m.Reason)
			}
			if diff := cmp.Diff(c.want, got); diff != "" {
				t.Error(diff)
			}
		})
	}
}
