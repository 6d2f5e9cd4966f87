package diagnose

import (
	"slices"
	"strings"

	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/internal/util/phrase"
)

// vridConflict warns if another cluster uses an instance's VRID, and suggests a free one. How the
// vrrp process reacts depends on whether it can tell the two clusters' adverts apart.
func (c *alarmList) vridConflict(in *Input, r *router) {
	var from, has []string
	obeyed, hears := "", ""
	for _, v := range r.views {
		if !v.node.Live {
			continue
		}
		for _, x := range v.inst.Strangers {
			hears = v.node.Name
			if !slices.Contains(from, x.Source) {
				from = append(from, x.Source)
			}
			for _, a := range x.Addresses {
				if !slices.Contains(has, a) {
					has = append(has, a)
				}
			}
			if x.Obeyed {
				obeyed = v.node.Name
			}
		}
	}
	if len(from) == 0 {
		return
	}
	i := r.views[0].inst
	effect := "Both clusters serve their addresses, but keepalived 2.3.3 or later and earlier keepmesh releases yield to a higher priority"
	if obeyed != "" {
		effect = obeyed + " cannot tell the two apart on the LAN, so while the other has the higher priority, " + strings.Join(phrase.BareAddresses(i.VIPs), ", ") + " is unreachable"
	}
	also := ""
	if both := slices.DeleteFunc(phrase.BareAddresses(i.VIPs), func(a string) bool { return !slices.Contains(has, a) }); len(both) > 0 {
		also = ". Also replace " + strings.Join(both, ", ") + ", which both clusters use"
	}
	c.add(status.OfNumber, i.Name, "Another cluster uses virtual_router_id %d of %s on %s (%s, for %s). %s. Give %s its own "+
		"virtual_router_id on all its nodes; %d is free%s",
		i.VRID, i.Name, i.Interface, phrase.Listed(from), strings.Join(has, ", "), effect, i.Name, freeVRID(in, r), also).
		because(status.CauseRouterIDTaken).
		runOn(hears) // the command listens on the LANs of its own host
}

// freeVRID returns a VRID that no node knows to be in use, or 0. The search starts at the last byte
// of the instance's address, so that the other cluster is unlikely to pick the same.
func freeVRID(in *Input, r *router) int {
	used := map[int]bool{}
	for _, n := range append([]status.Node{in.Self}, in.Others...) {
		for _, i := range n.Instances {
			used[i.VRID] = true
			for _, x := range i.Strangers {
				for _, number := range x.Numbers {
					used[number] = true
				}
			}
		}
	}
	first := r.views[0].inst.VRID
	if vips := r.views[0].inst.VIPPrefixes(); len(vips) > 0 {
		b := vips[len(vips)-1].Addr().AsSlice()
		first = int(b[len(b)-1])
	}
	for n := range 255 {
		if number := (first+n+254)%255 + 1; !used[number] {
			return number
		}
	}
	return 0
}
