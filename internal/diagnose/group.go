package diagnose

import (
	"cmp"
	"slices"
	"strings"

	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/internal/override"
	"github.com/keepmesh/keepmesh/internal/util/phrase"
	"github.com/keepmesh/keepmesh/internal/util/xslices"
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
// members, the prevailing list wins.
func ShareGroups(nodes []status.Node, version uint64) []SharedGroup {
	var out []SharedGroup
	votes := map[string][][]string{}
	for _, n := range nodes {
		for _, g := range n.Groups {
			if votes[g.Name] == nil {
				out = append(out, SharedGroup{Name: g.Name, Version: version})
			}
			votes[g.Name] = append(votes[g.Name], slices.Sorted(slices.Values(g.Members)))
		}
	}
	slices.SortFunc(out, func(a, b SharedGroup) int { return strings.Compare(a.Name, b.Name) })
	current := xslices.Map(nodes, func(n status.Node) override.Node { return GroupNode(&n) })
	for i := range out {
		g := &out[i]
		g.Instances = prevailing(votes[g.Name])
		routers := routersOf(definersFirst(current, func(at int) bool { return hasGroup(&nodes[at], g.Name) }), g.Instances)
		for at, n := range nodes {
			if own, missing := current[at].Match(routers); len(missing) == 0 {
				g.Nodes = append(g.Nodes, n.Name)
				if !slices.ContainsFunc(own, func(x override.Instance) bool { return !x.IsMaster }) {
					g.Holder = n.Name
				}
			}
			for _, x := range n.Instances {
				if g.Policy == "" && slices.Contains(g.Instances, x.Name) {
					g.Policy = x.Policy
				}
			}
		}
		slices.Sort(g.Nodes)
	}
	return out
}

// prevailing returns the most common list of members, or nil. The longer one wins a tie, because a
// member is more easily forgotten than added.
func prevailing(lists [][]string) []string {
	if len(lists) == 0 {
		return nil
	}
	count := func(list []string) (n int) {
		for _, other := range lists {
			n += phrase.Bit(slices.Equal(list, other))
		}
		return n
	}
	return slices.MaxFunc(lists, func(a, b []string) int {
		return cmp.Or(count(a)-count(b), len(a)-len(b), slices.Compare(a, b))
	})
}

// routersOf returns the virtual routers with the given names. It prefers a node that has all the names,
// since another node may use one of them for something else.
func routersOf(nodes []override.Node, names []string) []override.Instance {
	for n := range nodes {
		if routers := nodes[n].Named(names); routers != nil {
			return routers
		}
	}
	return xslices.Map(names, func(name string) override.Instance { return override.Instance{Name: name} })
}

// definersFirst puts the nodes that have a group first. Others may use its members' names for other routers.
func definersFirst(nodes []override.Node, isDefiner func(at int) bool) (out []override.Node) {
	for at := range nodes {
		if isDefiner(at) {
			out = append(out, nodes[at])
		}
	}
	return append(out, nodes...)
}

func hasGroup(n *status.Node, name string) bool {
	return slices.ContainsFunc(n.Groups, func(g ipc.GroupStatus) bool { return g.Name == name })
}

// soleOwners returns the owner of each instance that has exactly one holder, by the instance's name.
func soleOwners(s *status.Status) map[string]string {
	owners := map[string]string{}
	for i := range xslices.Refs(s.Instances) {
		if _, isKnown := owners[i.Name]; !isKnown && i.Held == status.ByOne {
			owners[i.Name] = i.Owner
		}
	}
	return owners
}

// holderOf returns the node that holds all the named instances, or "".
func holderOf(owners map[string]string, names []string) string {
	holder := ""
	for n, name := range names {
		owner, isHeld := owners[name]
		if !isHeld || (n > 0 && owner != holder) {
			return ""
		}
		holder = owner
	}
	return holder
}

// collectGroups combines the shared groups with the current reports. The members and the holder come
// from the reports, because the log may be stale.
func collectGroups(s *status.Status, in *Input, routers []*router) []status.Group {
	out := []status.Group{}
	own := map[string]bool{}
	for _, g := range in.Self.Groups {
		own[g.Name] = true
		out = append(out, status.Group{Name: g.Name, State: g.State, Members: g.Members, Since: g.Since})
	}
	all := slices.Concat(in.Groups, in.unpublishedGroups())
	if len(all) == 0 {
		return out
	}
	nodes, owners := groupedNodes(s, in, routers), soleOwners(s)
	for _, shared := range all {
		if members := currentMembers(nodes, shared.Name); members != nil {
			shared.Instances = members
		}
		if !own[shared.Name] {
			out = append(out, status.Group{Name: shared.Name, Members: shared.Instances})
		}
		g := &out[slices.IndexFunc(out, func(g status.Group) bool { return g.Name == shared.Name })]
		g.Instances, g.Nodes, g.Policy, g.Holder = shared.Instances, shared.Nodes, shared.Policy, holderOf(owners, shared.Instances)
		g.Differs = groupDifferences(nodes, &shared)
	}
	return out
}

// unpublishedGroups returns the groups of live members that the log lacks, as after a reload or without
// a quorum.
func (in *Input) unpublishedGroups() []SharedGroup {
	if len(in.Others) == 0 {
		return nil
	}
	isPublished := map[string]bool{}
	for _, g := range in.Groups {
		isPublished[g.Name] = true
	}
	var live []status.Node
	for _, n := range append([]status.Node{in.Self}, in.Others...) {
		if n.Live {
			n.Groups = slices.DeleteFunc(slices.Clone(n.Groups), func(g ipc.GroupStatus) bool { return isPublished[g.Name] })
			live = append(live, n)
		}
	}
	return ShareGroups(live, in.Self.Config.Version)
}

// Definition returns the part of the group that package override decides on.
func (g *SharedGroup) Definition() override.SyncGroup {
	return override.SyncGroup{Name: g.Name, Instances: g.Instances, Nodes: g.Nodes, Version: g.Version}
}

// GroupNode returns the part of a live node's report that package override decides on.
func GroupNode(n *status.Node) override.Node {
	out := override.Node{Name: n.Name, IsLive: true, Config: override.Config{Version: n.Config.Version, IsOnTrial: n.Config.Trial, Unmade: n.Config.Unmade}}
	for i := range xslices.Refs(n.Instances) {
		out.Instances = append(out.Instances, override.Instance{Name: i.Name, Family: i.Family, VRID: i.VRID, VIPs: i.VIPs, IsMaster: i.IsMaster()})
	}
	return out
}
