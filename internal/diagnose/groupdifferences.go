package diagnose

import (
	"cmp"
	"slices"
	"strings"

	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/internal/override"
	"github.com/keepmesh/keepmesh/internal/util/phrase"
	"github.com/keepmesh/keepmesh/internal/util/xslices"
)

// groupedNode is a live node's sync groups. Its instances have the names that the status gives them,
// which may differ from the node's own.
type groupedNode struct {
	*status.Node
	renamed override.Node
	runs    map[string]bool
	members map[string][]string // by group, sorted
	groupOf map[string]string   // by instance
}

func groupedNodes(s *status.Status, in *Input, routers []*router) (out []groupedNode) {
	nameOf := map[[2]string]string{}
	for n, r := range routers {
		for _, v := range r.views {
			nameOf[[2]string{v.node.Name, v.inst.Name}] = s.Instances[n].Name
		}
	}
	for node := range xslices.Refs(append([]status.Node{in.Self}, in.Others...)) {
		if !node.Live {
			continue
		}
		rename := func(own string) string { return cmp.Or(nameOf[[2]string{node.Name, own}], own) }
		x := groupedNode{Node: node, runs: map[string]bool{}, members: map[string][]string{}, groupOf: map[string]string{}}
		x.renamed = GroupNode(node)
		for i := range xslices.Refs(x.renamed.Instances) {
			i.Name = rename(i.Name)
			x.runs[i.Name] = true
		}
		for _, g := range node.Groups {
			x.members[g.Name] = slices.Sorted(slices.Values(xslices.Map(g.Members, rename)))
			for _, name := range x.members[g.Name] {
				x.groupOf[name] = g.Name
			}
		}
		out = append(out, x)
	}
	return out
}

// currentMembers returns the prevailing members of a group among the nodes, or nil if none has it.
func currentMembers(nodes []groupedNode, group string) []string {
	var lists [][]string
	for _, n := range nodes {
		if members := n.members[group]; len(members) > 0 {
			lists = append(lists, members)
		}
	}
	return prevailing(lists)
}

// groupDifferences returns the nodes on which the members of a group would not move as on the others.
func groupDifferences(nodes []groupedNode, g *SharedGroup) []status.GroupDifference {
	if len(g.Instances) == 0 {
		return nil
	}
	nodes = slices.DeleteFunc(slices.Clone(nodes), func(n groupedNode) bool { return n.Config.Trial })
	renamed := xslices.Map(nodes, func(n groupedNode) override.Node { return n.renamed })
	routers := routersOf(definersFirst(renamed, func(at int) bool { return nodes[at].members[g.Name] != nil }), g.Instances)
	nodes = slices.DeleteFunc(nodes, func(n groupedNode) bool {
		own, _ := n.renamed.Match(routers)
		return len(own) == 0 && n.members[g.Name] == nil
	})
	var odd, definers []status.GroupDifference
	strangers := 0 // the nodes that differ and have no group of this name
	for _, n := range nodes {
		what := n.difference(g, routers, nodes)
		if what != "" {
			odd = append(odd, status.GroupDifference{Node: n.Name, What: what})
		}
		if n.members[g.Name] != nil {
			definers = append(definers, status.GroupDifference{Node: n.Name, What: "has this group, unlike most nodes"})
		} else if what != "" {
			strangers++
		}
	}
	if 2*strangers > len(nodes) {
		return definers
	}
	return odd
}

// difference describes how the node's group differs from g, which has these routers, or returns "".
func (n *groupedNode) difference(g *SharedGroup, routers []override.Instance, nodes []groupedNode) string {
	_, missing := n.renamed.Match(routers)
	config, definition := &n.renamed.Config, g.Definition()
	if lacks := config.Unintended(&definition, missing); len(lacks) > 0 {
		return "lacks " + strings.Join(lacks, " and ")
	}
	// A pushed version may give an instance to some nodes only.
	isOptional := func(name string) bool {
		return config.Runs(&definition) && slices.ContainsFunc(nodes, func(x groupedNode) bool { return !x.runs[name] })
	}
	want := slices.DeleteFunc(slices.Clone(g.Instances), isOptional)
	own := n.members[g.Name]
	if own == nil && len(want) > 0 {
		own = n.members[n.groupOf[want[0]]] // the group's name does not matter
	}
	has := slices.DeleteFunc(slices.Clone(own), isOptional)
	switch {
	case slices.Equal(has, want), own == nil && len(want) == 1:
		return ""
	case own == nil:
		return "has the instances but no such group"
	}
	return "has " + strings.Join(own, ", ") + " as its members"
}

// differingGroups adds an alarm for each node whose sync group differs from the cluster's.
func (c *alarmList) differingGroups(groups []status.Group) {
	for _, g := range groups {
		for _, d := range g.Differs {
			a := c.add(status.OfDifference, g.Instances[0], "Sync group %s (%s) differs on %s, which %s. Its addresses may not move together. Give all nodes the same group",
				g.Name, phrase.Abridged(g.Instances), d.Node, d.What).because(status.CauseGroupsDiffer).of(g.Name)
			a.Node = d.Node
		}
	}
}
