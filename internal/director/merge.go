package director

import (
	"cmp"
	"slices"
	"time"

	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/internal/util/phrase"
)

// directorReports is the input of mergeReports.
type directorReports struct {
	// Nodes has the report of the queried node first. Their Clocks are from about the same moment.
	Nodes   []status.LVS
	Missing []status.MissingReport
	InMesh  bool
}

// version is one director's version of a virtual server.
type version struct {
	node    *status.LVS
	virtual *status.VirtualServer
	reals   map[string]*status.RealServer // by name
}

// mergeReports returns the view. It does not change the reports, and the caller may change the view's
// servers and checks.
func mergeReports(in *directorReports) status.LVS {
	out := in.Nodes[0]
	out.VirtualServers = []status.VirtualServer{}
	for _, versions := range match(in.Nodes) {
		out.VirtualServers = append(out.VirtualServers, merge(in, versions))
	}
	if len(out.VirtualServers) > 0 {
		out.Missing = in.Missing
	}
	return out
}

// match groups the versions of each virtual server, in the order of the first node that has it.
func match(nodes []status.LVS) (out [][]version) {
	type key struct {
		name string
		nth  int // a configuration may repeat a virtual server
	}
	at := map[key]int{}
	for n := range nodes {
		seen := map[string]int{}
		for i := range nodes[n].VirtualServers {
			v := &nodes[n].VirtualServers[i]
			k := key{v.Name, seen[v.Name]}
			seen[v.Name]++
			if _, known := at[k]; !known {
				at[k] = len(out)
				out = append(out, nil)
			}
			reals := make(map[string]*status.RealServer, len(v.RealServers))
			for j := range v.RealServers {
				reals[v.RealServers[j].Name] = &v.RealServers[j]
			}
			out[at[k]] = append(out[at[k]], version{&nodes[n], v, reals})
		}
	}
	return out
}

func merge(in *directorReports, versions []version) status.VirtualServer {
	holders := slices.DeleteFunc(slices.Clone(versions), func(v version) bool { return !v.virtual.Held })
	shown, own := versions[0], &in.Nodes[0]
	if len(holders) > 0 {
		shown = holders[0]
	}
	offset := own.Clock.Sub(shown.node.Clock)
	out := *shown.virtual
	out.Node, out.Since = shown.node.Node, shifted(out.Since, offset)
	out.Held = versions[0].node == own && versions[0].virtual.Held
	for _, h := range holders {
		out.Holders = append(out.Holders, h.node.Node)
	}
	out.Uncounted = uncounted(in, &out)
	out.RealServers = slices.Clone(out.RealServers)
	for j := range out.RealServers {
		r := &out.RealServers[j]
		shiftTimes(r, offset)
		r.Connections, r.Served = connections(r.Name, versions, holders)
		r.Disagree = disagreement(r, versions)
		if first := versions[0].reals[r.Name]; first != nil && versions[0].node == own && shown.node != own {
			r.Drain = cmp.Or(first.Drain, r.Drain)
			r.Checks, r.HolderChecks = slices.Clone(first.Checks), r.Checks
			copyCommands(r.HolderChecks, r.Checks)
		}
		r.DrainPending = drainPending(r, versions)
	}
	return out
}

// uncounted says why a virtual server may have connections that no report counts, or returns "".
func uncounted(in *directorReports, v *status.VirtualServer) string {
	unheld := slices.DeleteFunc(slices.Clone(v.Instances), func(instance string) bool {
		return slices.ContainsFunc(in.Nodes, func(n status.LVS) bool { return slices.Contains(n.Holds, instance) })
	})
	if !in.InMesh || len(v.Instances) > 0 && len(unheld) == 0 {
		return ""
	}
	for _, m := range in.Missing {
		if !m.Down {
			return m.Node + " may hold it, but " + m.Reason
		}
	}
	if len(v.Holders) == 0 && len(unheld) > 0 {
		return "no reachable node holds " + phrase.Abridged(unheld)
	}
	return ""
}

// connections returns the connections of a real server, summed over the holders. Without a holder,
// any table may still get packets, so the fullest one counts.
func connections(real string, versions, holders []version) (all, served *status.Connections) {
	for _, h := range holders {
		if r := h.reals[real]; r != nil && r.Served != nil {
			served = cmp.Or(served, &status.Connections{})
			served.Add(r.Served)
		}
	}
	if len(holders) > 0 {
		return served, served
	}
	for _, v := range versions {
		if r := v.reals[real]; r != nil && r.Connections != nil && (all == nil || r.Connections.Open > all.Open) {
			all = r.Connections
		}
	}
	return all, nil
}

// disagreement returns the directors whose own checks contradict the state that is shown.
func disagreement(shown *status.RealServer, versions []version) (out []status.OwnResult) {
	for _, v := range versions {
		r := v.reals[shown.Name]
		if r == nil {
			continue
		}
		failing := r.FailingCheck()
		passes := len(r.Checks) > 0 && !slices.ContainsFunc(r.Checks, func(c status.Check) bool { return c.State != status.HealthUp })
		switch {
		case shown.Alive && failing != nil:
			out = append(out, status.OwnResult{Node: v.node.Node, State: status.HealthDown, Check: failing.Kind, Reason: failing.Reason})
		case !shown.Alive && passes:
			out = append(out, status.OwnResult{Node: v.node.Node, State: status.HealthUp})
		}
	}
	return out
}

// drainPending returns the directors that have not applied a server's drain.
func drainPending(shown *status.RealServer, versions []version) (nodes []string) {
	for _, v := range versions {
		if r := v.reals[shown.Name]; shown.Drain != nil && r != nil && r.Drain == nil {
			nodes = append(nodes, v.node.Node)
		}
	}
	return nodes
}

// copyCommands takes the arguments of scripts, which never leave a node, from the queried node.
func copyCommands(shown, own []status.Check) {
	for n := range min(len(shown), len(own)) {
		if shown[n].Target == own[n].Target {
			shown[n].Command = own[n].Command
		}
	}
}

// shiftTimes converts a server's times to the queried node's clock, in copies of its checks and its
// drain.
func shiftTimes(r *status.RealServer, offset time.Duration) {
	r.Since = shifted(r.Since, offset)
	r.Checks = slices.Clone(r.Checks)
	for n := range r.Checks {
		c := &r.Checks[n]
		c.Since = shifted(c.Since, offset)
		if c.Next != nil {
			c.Next = new(c.Next.Add(offset))
		}
	}
	if d := r.Drain; d != nil && d.Until != nil {
		r.Drain = &status.Drain{Since: d.Since, Until: new(d.Until.Add(offset))}
	}
}

func shifted(t time.Time, offset time.Duration) time.Time {
	if t.IsZero() {
		return t
	}
	return t.Add(offset)
}
