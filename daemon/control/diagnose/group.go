package diagnose

import (
	"fmt"
	"slices"
	"strings"

	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/daemon/status"
)

// SharedGroup is the cluster-wide definition of a sync group, as stored in the replicated log.
type SharedGroup struct {
	Name      string   `json:"name"`
	Instances []string `json:"instances"`
	Nodes     []string `json:"nodes"` // the nodes that run all its instances
	Policy    string   `json:"policy"`
	Holder    string   `json:"holder"` // holds all its instances; empty if no node does
	// of the cluster's configuration that defines it; 0 if the nodes' own files do
	Version uint64 `json:"version,omitempty"`
}

// ShareGroups derives the shared groups from the nodes' reports. If nodes disagree on a group's
// members, the most common list wins.
func ShareGroups(nodes []status.Node, version uint64) []SharedGroup {
	var out []SharedGroup
	votes := map[string]map[string]int{}
	for _, n := range nodes {
		for _, g := range n.Groups {
			if votes[g.Name] == nil {
				votes[g.Name] = map[string]int{}
				out = append(out, SharedGroup{Name: g.Name, Version: version})
			}
			members := strings.Join(slices.Sorted(slices.Values(g.Members)), "\n")
			votes[g.Name][members]++
		}
	}
	slices.SortFunc(out, func(a, b SharedGroup) int { return strings.Compare(a.Name, b.Name) })
	for i := range out {
		g := &out[i]
		best := ""
		for members, n := range votes[g.Name] {
			if most := votes[g.Name][best]; n > most || n == most && members > best {
				best = members
			}
		}
		g.Instances = strings.Split(best, "\n")
		for _, n := range nodes {
			if missing, held := missingInstances(&n, g.Instances); len(missing) == 0 {
				g.Nodes = append(g.Nodes, n.Name)
				if held {
					g.Holder = n.Name
				}
			}
			for _, x := range n.Instances {
				if x.Name == g.Instances[0] && g.Policy == "" {
					g.Policy = x.Policy
				}
			}
		}
		slices.Sort(g.Nodes)
	}
	return out
}

// missingInstances returns those of the named instances that the node lacks, and whether it holds all of them.
func missingInstances(n *status.Node, names []string) (missing []string, held bool) {
	held = true
	for _, name := range names {
		at := slices.IndexFunc(n.Instances, func(i ipc.InstanceStatus) bool { return i.Name == name })
		if at < 0 {
			missing = append(missing, name)
		}
		held = held && at >= 0 && n.Instances[at].IsMaster()
	}
	return missing, held
}

// holderOf returns the node that holds all the named instances, or "".
func holderOf(s *status.Status, names []string) string {
	holder := ""
	for n, name := range names {
		at := slices.IndexFunc(s.Instances, func(i status.Instance) bool { return i.Name == name && i.Held == status.ByOne })
		if at < 0 || n > 0 && s.Instances[at].Owner != holder {
			return ""
		}
		holder = s.Instances[at].Owner
	}
	return holder
}

// collectGroups combines the shared groups with the current reports. The holder comes from the instances,
// because the log may be stale.
func collectGroups(s *status.Status, in *Input) []status.Group {
	out := []status.Group{}
	own := map[string]bool{}
	for _, g := range in.Self.Groups {
		own[g.Name] = true
		out = append(out, status.Group{Name: g.Name, State: g.State, Members: g.Members, Since: g.Since})
	}
	nodes := append([]status.Node{in.Self}, in.Others...)
	for i := range in.Groups {
		shared := &in.Groups[i]
		if !own[shared.Name] {
			out = append(out, status.Group{Name: shared.Name, Members: shared.Instances})
		}
		g := &out[slices.IndexFunc(out, func(g status.Group) bool { return g.Name == shared.Name })]
		g.Instances, g.Nodes, g.Policy, g.Holder = shared.Instances, shared.Nodes, shared.Policy, holderOf(s, shared.Instances)
		for _, n := range nodes {
			if !n.Live {
				continue
			}
			if what := differs(&n, shared); what != "" {
				g.Differs = append(g.Differs, status.GroupDifference{Node: n.Name, What: what})
			}
		}
	}
	return out
}

// missingFromGroup returns the instances that a node is missing of a group of which it has a part. Instances
// that the cluster's version omits on purpose do not count, nor does a version on trial.
func missingFromGroup(n *status.Node, shared *SharedGroup) []string {
	missing, _ := missingInstances(n, shared.Instances)
	if runsAgreedVersion(n, shared) {
		missing = slices.DeleteFunc(missing, func(name string) bool { return !slices.Contains(n.Config.Unmade, name) })
	}
	if n.Config.Trial || len(missing) == len(shared.Instances) {
		return nil
	}
	return missing
}

// runsAgreedVersion reports whether the node runs the version that defines the group, or a later one.
func runsAgreedVersion(n *status.Node, shared *SharedGroup) bool {
	return n.Config.Version > 0 && n.Config.Version >= shared.Version
}

// Yields returns, by instance, why a node should leave it to others: the node has only a part of
// its sync group, and one of the live nodes in others has all of it.
func Yields(n *status.Node, groups []SharedGroup, others []string) map[string]string {
	out := map[string]string{}
	for i := range groups {
		g := &groups[i]
		lacks := missingFromGroup(n, g)
		if len(lacks) == 0 || !slices.ContainsFunc(g.Nodes, func(name string) bool { return name != n.Name && slices.Contains(others, name) }) {
			continue
		}
		for _, name := range g.Instances {
			out[name] = fmt.Sprintf("this node lacks %s of the sync group %s", strings.Join(lacks, " and "), g.Name)
		}
	}
	return out
}

// differs describes how a node's definition of a group differs from the shared one, or returns "".
func differs(n *status.Node, shared *SharedGroup) string {
	if lacks := missingFromGroup(n, shared); len(lacks) > 0 {
		return "lacks " + strings.Join(lacks, " and ")
	}
	if runsAgreedVersion(n, shared) || n.Config.Trial {
		return ""
	}
	if at := slices.IndexFunc(n.Groups, func(g ipc.GroupStatus) bool { return g.Name == shared.Name }); at >= 0 {
		if mine := slices.Sorted(slices.Values(n.Groups[at].Members)); !slices.Equal(mine, shared.Instances) {
			return "has " + strings.Join(mine, ", ") + " as its members"
		}
	} else if missing, _ := missingInstances(n, shared.Instances); len(missing) == 0 {
		return "has the instances but no such group"
	}
	return ""
}
