package status

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"
)

// allInstances returns the cluster's definition of the group or, without one, the queried node's.
func (g *Group) allInstances() []string {
	if len(g.Instances) > 0 {
		return g.Instances
	}
	return g.Members
}

// inGroup returns the instances of a sync group. It returns none for another name.
func (s *Status) inGroup(name string) (out []*Instance) {
	at := slices.IndexFunc(s.Groups, func(g Group) bool { return g.Name == name })
	if at < 0 {
		return nil
	}
	for n := range s.Instances {
		if slices.Contains(s.Groups[at].allInstances(), s.Instances[n].Name) {
			out = append(out, &s.Instances[n])
		}
	}
	return out
}

// Explained returns the instances that a name, an address or a sync group stands for.
func (s *Status) Explained(name string) []*Instance {
	if found := s.Meant(name); len(found) > 0 {
		return found
	}
	return s.inGroup(name)
}

// ExplainAll explains each of the Explained instances, after a summary if they are a sync group.
func (s *Status) ExplainAll(w io.Writer, name string) {
	isGroup := len(s.Meant(name)) == 0
	if isGroup {
		s.explainGroup(w, name)
	}
	for n, i := range s.Explained(name) {
		if n > 0 || isGroup {
			fmt.Fprintln(w)
		}
		s.Explain(w, i)
	}
}

// explainGroup prints the members of a sync group, and who holds them.
func (s *Status) explainGroup(w io.Writer, name string) {
	var names, holders []string
	for _, i := range s.inGroup(name) {
		names = append(names, i.Name)
		holders = append(holders, cmp.Or(i.Owner, i.Master))
		holders = append(holders, i.Owners...)
	}
	holder := ""
	if distinct := slices.Compact(holders); len(distinct) == 1 {
		holder = distinct[0]
	}
	fmt.Fprintf(w, "Sync group %s (%s) is held by %s. A fault in one instance moves them all.\n",
		name, strings.Join(names, ", "), cmp.Or(holder, "no single node"))
}

// writeGroup prints the instance's sync group, if it has one.
func (i *Instance) writeGroup(w io.Writer, s *Status) {
	for n := range s.Groups {
		if g := &s.Groups[n]; slices.Contains(g.allInstances(), i.Name) {
			fmt.Fprintf(w, "  sync group: %s (%s)\n", g.Name, strings.Join(g.allInstances(), ", "))
			return
		}
	}
}
