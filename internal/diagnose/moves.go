package diagnose

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/internal/diagnose/history"
	"github.com/keepmesh/keepmesh/internal/util/xslices"
	"github.com/keepmesh/keepmesh/reasoncode"
)

// Moves returns the moves of a period, whose ends may be zero. what is empty for all instances, or
// selects some as in `keepmesh explain`, or is the name of a removed instance. isKnown is false if it
// selects nothing.
func Moves(s *status.Status, record *history.Record, what string, from, until time.Time) (out status.Moves, isKnown bool) {
	instances := slices.Collect(xslices.Refs(s.Instances))
	if what != "" {
		instances = selected(s, what)
	}
	isWanted := func(name string) bool { return what == "" || (len(instances) == 0 && name == what) }
	halves, others := halvesOf(s, record, instances, isWanted)
	out.Moves = []status.Move{}
	if !record.LostUntil.Before(from) {
		out.LostUntil = record.LostUntil
	}
	ofNodes := record.OfNodes()
	add := func(name string, moves []history.Move) {
		for _, m := range moves {
			m.Instance = name
			if !m.At.Before(from) && (until.IsZero() || !m.At.After(until)) {
				out.Moves = append(out.Moves, m.Move)
			}
		}
	}
	for n, i := range instances {
		holders := history.Join(halves[n], presentHolder(s, i))
		add(i.Name, withLostHolder(history.Moves(holders, ofNodes), holders, s, i))
	}
	for _, name := range slices.Sorted(maps.Keys(others)) {
		add(name, history.Moves(history.Join(others[name], history.Present{}), ofNodes))
	}
	slices.SortStableFunc(out.Moves, func(a, b status.Move) int { return a.At.Compare(b.At) })
	return out, what == "" || len(instances)+len(others) > 0
}

// selected returns the instances with a name or address, or else those of a sync group.
func selected(s *status.Status, what string) []*status.Instance {
	out := s.Meant(what)
	if at := slices.IndexFunc(s.Groups, func(g status.Group) bool { return g.Name == what }); at >= 0 && len(out) == 0 {
		for _, name := range s.Groups[at].Instances {
			out = append(out, s.Named(name)...)
		}
	}
	return out
}

// halvesOf returns the halves of each of the instances, and by name those of the wanted instances that
// the status does not have. Nodes may have different names for one instance, or one name for two.
func halvesOf(s *status.Status, record *history.Record, instances []*status.Instance, isWanted func(name string) bool) (halves [][]*history.Half, others map[string][]*history.Half) {
	type local struct{ node, name string }
	byLocal, byName := map[local]int{}, map[string]int{}
	const unselected = -1
	position := map[*status.Instance]int{}
	for n, i := range slices.Backward(instances) {
		position[i] = n
		byName[i.Name] = n
	}
	for i := range xslices.Refs(s.Instances) {
		n, isSelected := position[i]
		if !isSelected {
			n = unselected
		}
		if i.State != "" {
			byLocal[local{s.Node, i.Name}] = n
		}
		for p := range xslices.Refs(i.Peers) {
			byLocal[local{p.Node, cmp.Or(p.LocalName, i.Name)}] = n
		}
	}
	renamed := renamings(s, record)
	halves, others = make([][]*history.Half, len(instances)), map[string][]*history.Half{}
	for _, h := range record.Halves {
		for _, name := range h.Instances {
			n, isFound := byLocal[local{h.Node, name}]
			if !isFound {
				n, isFound = byName[name] // the node is gone
			}
			if !isFound {
				n, isFound = byName[renamed[name]]
			}
			switch {
			case isFound && n != unselected:
				halves[n] = append(halves[n], h)
			case !isFound && isWanted(name):
				others[name] = append(others[name], h)
			}
		}
	}
	return halves, others
}

// renamings returns the last name of each instance that has been renamed, unless its old name is in use again.
func renamings(s *status.Status, record *history.Record) map[string]string {
	next := map[string]string{}
	for _, h := range record.Halves {
		if h.NewName != "" {
			for _, name := range h.Instances {
				next[name] = h.NewName
			}
		}
	}
	for i := range xslices.Refs(s.Instances) {
		delete(next, i.Name)
	}
	last := maps.Clone(next)
	for name := range last {
		for steps := 0; next[last[name]] != "" && steps < len(next); steps++ { // names may form a circle
			last[name] = next[last[name]]
		}
	}
	return last
}

// presentHolder returns the only holder of an instance, if the status is sure of it.
func presentHolder(s *status.Status, i *status.Instance) history.Present {
	if i.Held != status.ByOne || i.Doubt != "" {
		return history.Present{}
	}
	return history.Present{Node: cmp.Or(i.Owner, i.Master), Since: i.OwnerSince, AsOf: s.AsOf, Reachable: reachableNodes(s, i)}
}

// reachableNodes returns the queried node, and the others with the instance that have replied or are
// only slow to.
func reachableNodes(s *status.Status, i *status.Instance) []string {
	nodes := []string{s.Node}
	for p := range xslices.Refs(i.Peers) {
		if p.Live || p.Late {
			nodes = append(nodes, p.Node)
		}
	}
	return nodes
}

// withLostHolder adds the running outage after a holder that has vanished without a release.
func withLostHolder(moves []history.Move, holders []history.Holding, s *status.Status, i *status.Instance) []history.Move {
	if len(holders) == 0 || i.Held != status.ByNobody {
		return moves
	}
	last := holders[len(holders)-1]
	if last.End != nil || last.Takeover == nil || slices.Contains(reachableNodes(s, i), last.Node) {
		return moves
	}
	at := last.From
	for _, p := range i.Peers {
		if p.Node == last.Node {
			at = later(at, p.AsOf)
		}
	}
	for _, x := range i.LastHeld {
		if x.Node == last.Node {
			at = later(at, x.To)
		}
	}
	lost := status.Move{At: at, From: last.Node, Reason: reasoncode.HolderUnreachable, Cause: last.Node + " is unreachable"}
	return append(moves, history.Move{Move: lost})
}
