package diagnose

import (
	"slices"

	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/internal/util/phrase"
	"github.com/keepmesh/keepmesh/reasoncode"
)

// spansSubnets reports whether a router is between two nodes that have the instance.
func (r *router) spansSubnets() bool {
	return slices.ContainsFunc(r.views, func(v *view) bool {
		return slices.ContainsFunc(r.views, func(other *view) bool { return slices.Contains(v.inst.OffLAN, other.node.Name) })
	})
}

// unroutedText says what to add if the holder can be in any of several subnets, and nothing is known
// to tell the network which. A routing daemon may do that, so this is no alarm.
func (r *router) unroutedText() string {
	isHandled := slices.ContainsFunc(r.views, func(v *view) bool {
		sharesLAN := v.usesMulticast() && v.hasHeardOnLAN() && len(v.inst.OffLAN) > 0 && v.inst.Verdict == ""
		return v.inst.Routed || v.inst.HasMasterScript || sharesLAN
	})
	if isHandled || !r.spansSubnets() {
		return ""
	}
	return "Unless a routing daemon announces the address, add `cloud_address` or a `notify_master` script that routes it to the holder"
}

func (v *view) usesMulticast() bool { return !v.inst.UDP && len(v.inst.Unicast) == 0 }

func (v *view) hasHeardOnLAN() bool {
	return slices.ContainsFunc(peers(v.inst), func(h ipc.Heard) bool { return h.Wire == ipc.WireLAN })
}

// withoutMulticast returns the backups that wait for multicast adverts on a network that does not seem
// to carry them: they are in another subnet than the holder, or no node has ever heard one.
func (r *router) withoutMulticast() (names []string) {
	if r.first == nil {
		return nil
	}
	hasEverArrived := slices.ContainsFunc(r.views, (*view).hasHeardOnLAN)
	for _, v := range r.views {
		hearsNothing := isTrusted(v.node) && v.inst.VerdictCode == reasoncode.VerdictLANSilent && r.authMismatch(v.inst) == nil
		isOffLAN := slices.Contains(v.inst.OffLAN, r.first.node.Name)
		if hearsNothing && v.usesMulticast() && (isOffLAN || !hasEverArrived) {
			names = append(names, v.node.Name)
		}
	}
	slices.Sort(names)
	return names
}

// missingMulticast adds one alarm for all backups that withoutMulticast has named.
func (c *alarmList) missingMulticast(i *status.Instance, r *router, backups []string) {
	if len(backups) == 0 {
		return
	}
	const fact = "%s: no multicast advert of %s reaches %s"
	if r.spansSubnets() {
		c.add(status.OfVerdict, i.Name, fact+", because a router is between them. Add `advert_transport udp` to the instance",
			i.Name, r.first.node.Name, phrase.Listed(backups)).because(status.CauseNoMulticast)
		return
	}
	c.add(status.OfVerdict, i.Name, fact+". Allow IP protocol 112 between them. If the network has no multicast, as in a cloud, "+
		"add `advert_transport udp` to the instance", i.Name, r.first.node.Name, phrase.Listed(backups)).
		because(status.CauseNoMulticast)
}
