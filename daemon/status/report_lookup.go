package status

import (
	"slices"
	"strings"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/internal/util/phrase"
)

// Meant is like Named, but also finds an instance by an address that its holder does not have.
func (s *Status) Meant(name string) []*Instance {
	out := s.Named(name)
	for n := range s.Instances {
		if i := &s.Instances[n]; len(out) == 0 && slices.Contains(phrase.BareAddresses(i.OtherVIPs), phrase.BareAddress(name)) {
			return []*Instance{i}
		}
	}
	return out
}

// Named returns the instances with the given name or address.
func (s *Status) Named(name string) []*Instance {
	var out []*Instance
	for n := range s.Instances {
		if i := &s.Instances[n]; i.Name == name || slices.Contains(phrase.BareAddresses(i.Addresses()), phrase.BareAddress(name)) {
			out = append(out, i)
		}
	}
	return out
}

// Selector returns an argument for which Named finds only i. That is its name, or one of its addresses if
// another virtual router has the same name. It falls back to the name.
func (s *Status) Selector(i *Instance) string {
	for _, name := range slices.Concat([]string{i.Name}, phrase.BareAddresses(i.Addresses())) {
		if len(s.Named(name)) == 1 {
			return name
		}
	}
	return i.Name
}

// NamesakeNodes returns the nodes that use i's name for another virtual router. Their events and holds
// with that name do not concern i.
func (s *Status) NamesakeNodes(i *Instance) (nodes []string) {
	for n := range s.Instances {
		other := &s.Instances[n]
		if other == i || other.Name != i.Name {
			continue
		}
		for _, p := range other.Places(s) {
			if other.NameOn(p.Node) == i.Name {
				nodes = append(nodes, p.Node)
			}
		}
	}
	return nodes
}

// Unknown returns a hint for a name that matches no instance.
func (s *Status) Unknown(name string) string {
	var names []string
	for n := range s.Instances {
		names = append(names, s.Instances[n].Name)
	}
	for _, g := range s.Groups {
		if g.Name == name && len(g.Instances) > 0 {
			return name + " is a sync group, so name one of its instances: " + strings.Join(g.Instances, ", ")
		}
		names = append(names, g.Name)
	}
	if at := slices.IndexFunc(s.Instances, func(i Instance) bool { return i.Pool != nil && i.Pool.Name == name }); at >= 0 {
		return name + " is a pool, so name one of its instances, such as " + s.Instances[at].Name
	}
	if near := config.Closest(name, slices.Values(names)); near != "" {
		return "did you mean " + near + "? `keepmesh status` lists all instances"
	}
	if slices.ContainsFunc(s.Members, func(m Member) bool { return m.Name == name }) {
		return name + " is a node; `keepmesh events " + name + "` shows what happened there"
	}
	return "`keepmesh status` lists all instances"
}
