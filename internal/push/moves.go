package push

import (
	"context"
	"math"
	"slices"

	"github.com/keepmesh/keepmesh/daemon/client"
	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/daemon/versions"
	"github.com/keepmesh/keepmesh/internal/push/effects"
	"github.com/keepmesh/keepmesh/internal/push/rollout"
	"github.com/keepmesh/keepmesh/internal/settings/translate"
	"github.com/keepmesh/keepmesh/mesh"
)

// schedule returns the order of a push to the nodes that have validated it, and the moves that it
// will cause. With atOnce, all nodes switch in one step.
func (c *Pusher) schedule(ctx context.Context, routers []effects.Router, checks []client.ConfigCheck, atOnce bool) (rollout.Order, []versions.Move) {
	names := takers(checks)
	// Skipped and detached nodes hold addresses too.
	reports := c.reports(ctx, pollTime, c.present(nil), configOrder{})
	states := statesOf(reports, c.set.View().Nodes)
	eachRenamedCheck(routers, states.Rename)
	forecast := effects.NewForecast(routers, states, translate.Router)
	order := rollout.Order{Steps: [][]string{slices.Sorted(slices.Values(names))}}
	if !atOnce {
		var nodes []rollout.Candidate
		canaries, others := c.splitCanaries(checks)
		for _, name := range canaries {
			r := client.ConfigReport{Node: name, Silent: true}
			if at := slices.IndexFunc(reports, func(r client.ConfigReport) bool { return r.Node == name }); at >= 0 {
				r = reports[at]
			}
			nodes = append(nodes, candidateOf(&r))
		}
		order = rollout.Choose(nodes, forecast).Then(others)
	}
	return order, forecast.Moves(order.Steps, order.HandOver)
}

// splitCanaries separates the nodes that can test a version from those on which it changes nothing.
// If it changes nothing anywhere, all but the witnesses can be the canary.
func (c *Pusher) splitCanaries(checks []client.ConfigCheck) (canaries, others []string) {
	var changed, unchanged, witnesses []string
	for _, name := range takers(checks) {
		n, err := memberNamed(c.set.View(), name)
		switch {
		case err == nil && n.Role == mesh.Witness:
			witnesses = append(witnesses, name)
		case slices.ContainsFunc(checks, func(x client.ConfigCheck) bool { return x.Node == name && len(x.Effects.Changes) > 0 }):
			changed = append(changed, name)
		default:
			unchanged = append(unchanged, name)
		}
	}
	if len(changed) == 0 {
		return unchanged, witnesses
	}
	return changed, append(unchanged, witnesses...)
}

func candidateOf(r *client.ConfigReport) rollout.Candidate {
	n := rollout.Candidate{Name: r.Node}
	if r.Silent {
		n.Holds = math.MaxInt // it may hold any, so it must not go first
	}
	for i := range r.Instances {
		if x := &r.Instances[i]; ipc.RouterState(x.State) == ipc.Master {
			n.Holds += len(x.VIPs)
		}
	}
	return n
}

// statesOf combines the nodes' reports with the priorities that they gossip.
func statesOf(reports []client.ConfigReport, members []mesh.Node) effects.States {
	type key struct{ node, instance string }
	priorities := map[key]int{}
	for n := range members {
		for i := range members[n].Digest.Instances {
			x := &members[n].Digest.Instances[i]
			priorities[key{members[n].Name, x.Name}] = x.Effective
		}
	}
	out := effects.States{}
	for n := range reports {
		r := &reports[n]
		if r.Silent {
			continue
		}
		out[r.Node] = make(map[string]effects.State, len(r.Instances))
		for i := range r.Instances {
			x := &r.Instances[i]
			out[r.Node][x.Name] = effects.State{
				Holds: ipc.RouterState(x.State) == ipc.Master, Fault: ipc.RouterState(x.State) == ipc.Fault,
				Priority: priorities[key{r.Node, x.Name}], Failing: slices.Concat(x.Failing, x.ReversedDown), FaultChecks: x.FaultChecks,
			}
		}
	}
	return out
}

// takers returns the nodes that have validated a configuration and would get it.
func takers(checks []client.ConfigCheck) (names []string) {
	for i := range checks {
		if !checks[i].Detached && checks[i].Error == "" {
			names = append(names, checks[i].Node)
		}
	}
	return names
}
