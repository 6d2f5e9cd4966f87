package diagnose

import (
	"slices"

	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/internal/util/phrase"
	"github.com/keepmesh/keepmesh/reasoncode"
)

// acrossSplit returns the nodes that have found the holder on another part of their LAN, sorted. A lease
// or a sync group keeps them from serving their own part.
func (r *router) acrossSplit() (names []string) {
	if r.held != status.ByOne || r.first == nil {
		return nil
	}
	for _, v := range r.views {
		if v != r.first && v.current() && slices.Contains(v.inst.Apart, r.first.node.Name) {
			names = append(names, v.node.Name)
		}
	}
	slices.Sort(names)
	return names
}

func (r *router) splitText(i *status.Instance) string {
	return "the LAN is split, and hosts on the side of " + phrase.Listed(r.acrossSplit()) + " cannot reach " + i.Name + vipText(i) + " on " + i.Owner
}

// splitLAN adds the alarm for a split LAN with one holder. multipleHolders covers the other case.
func (c *alarmList) splitLAN(i *status.Instance, r *router) {
	c.add(status.OfArrival, i.Name, "%s. Check the switches between these nodes", r.splitText(i)).because(status.CauseLANSplit).
		as(status.Critical).
		about(reasoncode.LANSplit, "")
}
