package diagnose

import (
	"github.com/keepmesh/keepmesh/daemon/status"

	"github.com/keepmesh/keepmesh/daemon/ipc"
)

// translatedAdverts notes members whose adverts arrive with a floating address as their source.
func (c *alarmList) translatedAdverts(r *router) {
	for _, v := range r.views {
		for _, h := range v.inst.Heard {
			from := r.sender(h)
			if from == nil || h.Wire != ipc.WireLAN || h.Source == from.inst.Source || !from.holds() {
				continue
			}
			c.add(status.OfDifference, v.inst.Name,
				"Adverts of %s for %s arrive from the floating address %s, probably because of source NAT. "+
					"Exempt VRRP (protocol 112) from that rule",
				from.node.Name, v.inst.Name, h.Source).because(status.CauseAdvertsTranslated).on(v.node.Name).as(status.Advice)
			return
		}
	}
}
