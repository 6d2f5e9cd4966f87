package diagnose

import (
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/internal/util/phrase"
)

// duplicateMACs returns, by MAC address, the nodes of one virtual router that share it, as cloned
// VMs do. Virtual MAC addresses (RFC 9568 section 7.3, use_vmac) are meant to be shared. Hosts that
// are long gone are ignored, since they may be back under another name.
func (in *Input) duplicateMACs(routers []*router) map[string][]string {
	by := map[string][]string{}
	add := func(n *status.Node) {
		if !n.Lost.IsZero() && in.Now.Sub(n.Lost) > longGone && !in.advertisesThoughDead(routers, n) {
			return
		}
		for _, mac := range n.MACs {
			if !strings.HasPrefix(mac, "00:00:5e:00:") && mac != "00:00:00:00:00:00" { // a tunnel has none
				by[mac] = append(by[mac], n.Name)
			}
		}
	}
	add(&in.Self)
	virtual := slices.Clone(in.Self.VirtualMACs)
	for n := range in.Others {
		add(&in.Others[n])
		virtual = append(virtual, in.Others[n].VirtualMACs...)
	}
	maps.DeleteFunc(by, func(mac string, names []string) bool {
		return slices.Contains(virtual, mac) || !slices.ContainsFunc(routers, func(r *router) bool {
			return len(slices.DeleteFunc(slices.Clone(r.views), func(v *view) bool { return !slices.Contains(names, v.node.Name) })) > 1
		})
	})
	return by
}

const longGone = time.Minute // less than it takes to reinstall a host

func (c *alarmList) duplicateMACs(by map[string][]string) {
	for _, mac := range slices.Sorted(maps.Keys(by)) {
		c.add(status.OfDifference, "", "%s have the same MAC address %s, so the switch reaches only one of them. Give each node its own", phrase.Listed(by[mac]), mac).
			because(status.CauseDuplicateMAC)
	}
}

// blockedByDuplicateMAC reports whether a duplicate MAC address explains lost traffic between n and
// the queried node.
func (in *Input) blockedByDuplicateMAC(n *status.Node) bool {
	return in.hasDuplicateMAC(n.Name) || in.hasDuplicateMAC(in.Self.Name)
}

func (in *Input) hasDuplicateMAC(name string) bool {
	for _, names := range in.nodesByMAC {
		if slices.Contains(names, name) {
			return true
		}
	}
	return false
}
