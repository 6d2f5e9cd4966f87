package status

import (
	"slices"
	"strings"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/internal/phrase"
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
