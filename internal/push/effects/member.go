package effects

import (
	"net/netip"

	"github.com/keepmesh/keepmesh/config"
)

// Member is what is known of a member when the configuration is changed.
type Member struct {
	Name string
	// Runs is the configuration that it runs or, if it is unreachable, last ran. Due is the one
	// that it may roll back to, be released to or start with before it hears of the change; nil if
	// that is Runs.
	Runs, Due *config.Config
	Sources   []netip.Addr // the source addresses of its adverts, if known
	// Answers means that the mesh reaches it, Detached that it runs its own file, and OnLAN that it
	// is on the LAN although unreachable. Skipped means that the push leaves it out, even if it is
	// released later.
	Answers, Detached, OnLAN, Skipped bool
}

// stays returns the member as a router that does not get the change.
func (m *Member) stays() Router {
	r := Router{Name: m.Name, Now: m.Runs, Sources: m.Sources}
	switch {
	case m.Answers && m.Detached:
		r.Keeps = Detached
	case m.Answers:
		r.Keeps = LeftOut
	case m.OnLAN:
		r.Keeps = CutOff
	default:
		r.Keeps, r.Now = Absent, nil
	}
	return r
}

// ByPush returns the routers for a push. takes selects the members that switch immediately; the
// others switch when they return, are released or replaced, or with the next push. next returns the
// new configuration as a member reads it.
func ByPush(members []Member, takes func(name string) bool, next func(name string) *config.Config) []Router {
	var out []Router
	for n := range members {
		m, r := &members[n], members[n].stays()
		if takes(r.Name) {
			r.Now, r.Keeps = m.Runs, Reached
		}
		r.Next, r.Due = next(r.Name), m.Due
		out = append(out, r)
		// A node that has just joined may still run another configuration, so judge it by Due as
		// well.
		if r.Keeps == CutOff || r.Keeps == Detached && m.Skipped || r.Keeps == Reached && m.Due != nil {
			r.Now = m.Due
			out = append(out, r)
		}
	}
	return out
}

// ByItself returns the clashes that arise if only the named member switches to own.
func ByItself(members []Member, name string, own *config.Config) []Clash {
	var all []Router
	for n := range members {
		m, r := &members[n], members[n].stays()
		if m.Name == name {
			all = append(all, Router{Name: name, Now: m.Runs, Next: own, Sources: m.Sources})
			continue
		}
		all = append(all, r)
		r.Now = m.Due
		all = append(all, r)
	}
	return Clashes(all)
}

// Apart returns the routers for the case that every member goes back to its own file. Each file is
// compared with every other; unreachable members keep what they run.
func Apart(members []Member, own map[string]*config.Config) []Router {
	var out []Router
	for n := range members {
		r := members[n].stays()
		if file := own[r.Name]; members[n].Answers && file != nil {
			r.Now = file
			out = append(out, Router{Name: r.Name, Next: file})
		}
		out = append(out, r)
	}
	return out
}
