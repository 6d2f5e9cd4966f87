package diagnose

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/keepmesh/keepmesh/daemon/status"
)

// collectMaintenance gathers the nodes' maintenance, regressions and holds, in local time.
func collectMaintenance(s *status.Status, in *Input) {
	s.Maintenance, s.Holds = []status.Maintenance{}, []status.Hold{}
	for _, n := range append([]status.Node{in.Self}, in.Others...) {
		here := func(t time.Time) time.Time { return localTime(&n, t, in.Now) }
		if m := n.Maintenance; m != nil {
			x := *m
			x.Node, x.Since, x.Until = n.Name, here(m.Since), here(m.Until)
			s.Maintenance = append(s.Maintenance, x)
		}
		s.Regressions = append(s.Regressions, n.Regressions...)
		for _, h := range n.Holds {
			h.Node, h.Since, h.Until = n.Name, here(h.Since), here(h.Until)
			s.Holds = append(s.Holds, h)
		}
	}
	for _, a := range in.Absent {
		if isCurrent(a.Maintenance, in.Now) {
			m := *a.Maintenance
			m.Node = a.Name
			s.Maintenance = append(s.Maintenance, m)
		}
	}
	slices.SortFunc(s.Maintenance, func(a, b status.Maintenance) int { return strings.Compare(a.Node, b.Node) })
	slices.SortFunc(s.Holds, func(a, b status.Hold) int {
		return cmp.Or(strings.Compare(a.Instance, b.Instance), strings.Compare(a.Node, b.Node))
	})
}

// dropExpiredMaintenance ends the maintenance of unreachable nodes, which is known from gossip, at its
// time limit.
func (in *Input) dropExpiredMaintenance() {
	for n := range in.Others {
		if x := &in.Others[n]; !x.Live && !isCurrent(x.Maintenance, in.Now) {
			x.Maintenance = nil
		}
	}
}
