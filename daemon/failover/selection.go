package failover

import (
	"cmp"
	"slices"
	"strings"

	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/internal/util/phrase"
	"github.com/keepmesh/keepmesh/internal/util/xslices"
)

// This file finds the instances that an argument stands for. A name is local to a node, so different
// virtual routers may have the same.

// Instances returns the instances with a name or address and the other members of their sync groups, or
// the members of a named group. Their order is that of a plan's moves.
func Instances(s *status.Status, what string) []*status.Instance {
	return withGroups(s, s.Named(what), what)
}

// ownInstances is like Instances, but prefers the queried node's instance of a name.
func ownInstances(s *status.Status, what string) []*status.Instance {
	named := s.Named(what)
	if at := slices.IndexFunc(named, func(i *status.Instance) bool { return i.Name == what && i.State != "" }); at >= 0 {
		named = named[at : at+1]
	}
	return withGroups(s, named, what)
}

// withGroups adds the members of the instances' sync groups, and of the group with the given name.
func withGroups(s *status.Status, named []*status.Instance, group string) (out []*status.Instance) {
	isSelected := map[*status.Instance]bool{}
	for _, i := range named {
		isSelected[i] = true
	}
	for _, g := range s.Groups {
		inGroup := slices.DeleteFunc(slices.Clone(named), func(i *status.Instance) bool { return !slices.Contains(g.Members, i.Name) })
		if g.Name != group && len(inGroup) == 0 {
			continue
		}
		for _, member := range membersOf(s, &g, inGroup) {
			isSelected[member] = true
		}
	}
	for i := range xslices.Refs(s.Instances) {
		if isSelected[i] {
			out = append(out, i)
		}
	}
	return out
}

// membersOf returns the members of a sync group. If a member's name is ambiguous, it returns only those
// with the same holder as a known member.
func membersOf(s *status.Status, g *status.Group, known []*status.Instance) (members []*status.Instance) {
	count := map[string]int{}
	for i := range xslices.Refs(s.Instances) {
		if slices.Contains(g.Members, i.Name) {
			members = append(members, i)
			count[i.Name]++
		}
	}
	if len(members) == len(count) {
		return members
	}
	if len(known) == 0 {
		known = slices.DeleteFunc(slices.Clone(members), func(i *status.Instance) bool { return count[i.Name] > 1 })
	}
	if len(known) == 0 {
		return members
	}
	return slices.DeleteFunc(members, func(i *status.Instance) bool {
		hasSameHolder := func(x *status.Instance) bool { return x.Owner == i.Owner && x.Master == i.Master }
		return !slices.ContainsFunc(known, hasSameHolder)
	})
}

// checkSelection refuses an argument that stands for no instance, or for several of one name.
func checkSelection(s *status.Status, what string, list []*status.Instance) error {
	if len(list) == 0 {
		return refuse(s.Unknown(what), "unknown instance, address or sync group %q", what)
	}
	byName := map[string][]*status.Instance{}
	for _, i := range list {
		byName[i.Name] = append(byName[i.Name], i)
	}
	for _, i := range list {
		if namesakes := byName[i.Name]; len(namesakes) > 1 {
			return refuse(addressAdvice(s, namesakes), "%s is ambiguous, because %d virtual routers are called %s", what, len(namesakes), i.Name)
		}
	}
	return nil
}

// addressAdvice says how to select one of several instances with the same name.
func addressAdvice(s *status.Status, namesakes []*status.Instance) string {
	var choices []string
	for _, i := range namesakes {
		if address := s.Selector(i); address != i.Name {
			choices = append(choices, address+" (held by "+cmp.Or(i.Owner, i.Master, "no known node")+")")
		}
	}
	return phrase.Either(len(choices) == 0, "give them different names", "use the address "+strings.Join(choices, " or "))
}
