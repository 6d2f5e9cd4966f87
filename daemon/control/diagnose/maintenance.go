package diagnose

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/keepmesh/keepmesh/daemon/status"
)

// collectMaintenance gathers the nodes' maintenance and holds, in local time.
func collectMaintenance(s *status.Status, in *Input) {
	s.Maintenance, s.Holds = []status.Maintenance{}, []status.Hold{}
	for _, n := range append([]status.Node{in.Self}, in.Others...) {
		here := func(t time.Time) time.Time { return localTime(&n, t, in.Now) }
		if m := n.Maintenance; m != nil {
			x := *m
			x.Node, x.Since, x.Until = n.Name, here(m.Since), here(m.Until)
			// An unreachable node's maintenance is known from gossip, and still expires.
			if n.Live || x.Until.IsZero() || in.Now.Before(x.Until) {
				s.Maintenance = append(s.Maintenance, x)
			}
		}
		for _, h := range n.Holds {
			h.Node, h.Since, h.Until = n.Name, here(h.Since), here(h.Until)
			s.Holds = append(s.Holds, h)
		}
	}
	slices.SortFunc(s.Maintenance, func(a, b status.Maintenance) int { return strings.Compare(a.Node, b.Node) })
	slices.SortFunc(s.Holds, func(a, b status.Hold) int {
		return cmp.Or(strings.Compare(a.Instance, b.Instance), strings.Compare(a.Node, b.Node))
	})
}
