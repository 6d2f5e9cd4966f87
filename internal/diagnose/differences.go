package diagnose

import (
	"slices"
	"strings"
	"time"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/internal/util/phrase"
	"github.com/keepmesh/keepmesh/reasoncode"
)

// differences warns of settings that differ between nodes. Otherwise they go unnoticed until the
// next failover.
func (c *alarmList) differences(in *Input, routers []*router) {
	for _, r := range routers {
		var known []*view
		for _, v := range r.views {
			if v.node.Live && v.inst.State != "" {
				known = append(known, v)
			}
		}
		if len(known) == 0 {
			continue
		}
		c.unreplicated(in, r, known)
		if len(known) > 1 {
			c.differingAddresses(r, known)
			c.differingSettings(known)
		}
	}
	c.differingVRIDs(in, routers)
	c.orphanedIDLines(in)
}

// orphanedIDLines warns if a node has no @id lines while some exist for a non-member, such as the
// node that it replaced.
func (c *alarmList) orphanedIDLines(in *Input) {
	var orphans, omitted []string
	for _, n := range append([]status.Node{in.Self}, in.Others...) {
		gone := slices.DeleteFunc(slices.Clone(n.Config.ForOthers), func(id string) bool {
			return slices.ContainsFunc(in.Members, func(m status.Member) bool { return m.Name == id || config.IsShort(id, m.Name) })
		})
		if n.Live && len(in.Members) > 0 && len(gone) > 0 && len(n.Instances) > 0 {
			orphans = append(orphans, gone...)
			omitted = append(omitted, n.Name)
		}
	}
	if len(omitted) == 0 {
		return
	}
	orphans = slices.Compact(slices.Sorted(slices.Values(orphans)))
	slices.Sort(omitted)
	c.add(status.OfDifference, "", "The configuration has lines for @%s, which %s, and none for %s. Correct them with `keepmesh config edit`",
		strings.Join(orphans, " and @"), phrase.Either(len(orphans) == 1, "is not a member", "are not members"), phrase.Listed(omitted)).
		because(status.CauseUnknownID).as(status.Advice)
}

func (c *alarmList) unreplicated(in *Input, r *router, known []*view) {
	if len(r.views) > 1 || r.foreign != "" || len(known[0].inst.Heard) > 0 {
		return
	}
	others := 0
	for _, m := range in.Members {
		others += phrase.Bit(m.Role != status.RoleWitness && m.Status == status.MemberAlive && m.Name != known[0].node.Name)
	}
	silent := slices.ContainsFunc(in.Others, func(n status.Node) bool { return !n.Live })
	if i := known[0].inst; others > 0 && !silent {
		c.add(status.OfDifference, i.Name, "%s (%s) is configured only on %s, so no other member can take over", i.Name, strings.Join(phrase.BareAddresses(i.VIPs), ", "), known[0].node.Name).
			because(status.CauseNoBackup).
			about(reasoncode.NoBackup, "")
	}
}

func (c *alarmList) differingAddresses(r *router, known []*view) {
	type part struct {
		has, lacks string
		held       bool
	}
	var order []part
	lists := map[part][]string{}
	seen := map[string]bool{}
	for _, v := range known {
		for _, a := range phrase.BareAddresses(v.inst.VIPs) {
			if seen[a] {
				continue
			}
			seen[a] = true
			var has, lacks []string
			for _, x := range known {
				if slices.Contains(phrase.BareAddresses(x.inst.VIPs), a) {
					has = append(has, x.node.Name)
				} else {
					lacks = append(lacks, x.node.Name)
				}
			}
			if len(lacks) == 0 {
				continue
			}
			k := part{phrase.Listed(has), phrase.Listed(lacks), len(r.names) != 1 || slices.Contains(has, r.names[0])}
			if lists[k] == nil {
				order = append(order, k)
			}
			lists[k] = append(lists[k], a)
		}
	}
	for _, k := range order {
		name, effect := known[0].inst.Name, "so a failover would remove it"
		if !k.held {
			effect = "so it is unreachable while " + r.names[0] + " holds " + name
		}
		c.add(status.OfDifference, name, "%s of %s is configured on %s but not on %s, %s. Use the same virtual_ipaddress on all nodes",
			strings.Join(lists[k], ", "), name, k.has, k.lacks, effect).because(status.CauseAddressesDiffer).
			about(reasoncode.InstanceMismatch, "")
	}
}

// differingSettings compares the settings that must be equal on all nodes.
func (c *alarmList) differingSettings(known []*view) {
	name := known[0].inst.Name
	by := func(value func(*view) string) map[string][]string {
		out := map[string][]string{}
		for _, v := range known {
			if x := value(v); x != "" {
				out[x] = append(out[x], v.node.Name)
			}
		}
		return out
	}
	// Standalone mode hides the configured policy, and has its own alarm.
	if p := by(func(v *view) string { return phrase.Either(isStandalone(v.node), "", v.inst.Policy) }); len(p) > 1 {
		c.add(status.OfDifference, name, "The fencing_policy of %s is quorum on %s but availability on %s. Two holders are ruled out only if all nodes use quorum",
			name, phrase.Listed(p[config.PolicyQuorum]), phrase.Listed(p[config.PolicyAvailability])).because(status.CausePoliciesDiffer)
	}
	if p := by(func(v *view) string { return (time.Duration(v.inst.AdvertMS) * time.Millisecond).String() }); len(p) > 1 {
		c.add(status.OfDifference, name, "The advert_int of %s is %s. Use the same on all nodes", name, valuesByNode(p)).
			because(status.CauseIntervalsDiffer)
	}
	const single, group = "by unicast", "by multicast"
	if p := by(func(v *view) string { return phrase.Either(len(v.inst.Unicast) > 0, single, group) }); len(p) > 1 {
		c.add(status.OfDifference, name, "%s sends adverts %s on %s but %s on %s, so neither hears the other. Set unicast_peer on all nodes or on none",
			name, single, phrase.Listed(p[single]), group, phrase.Listed(p[group])).because(status.CauseTransportsDiffer)
	}
}

// namesake is one node's instance of a router, among the instances with the same name.
type namesake struct {
	*view
	router *router
}

// differingVRIDs warns of instances with the same name and LAN but different VRIDs, which cannot
// back each other up.
func (c *alarmList) differingVRIDs(in *Input, routers []*router) {
	earlier := make(map[string][]namesake, len(routers)) // one for each router and VRID
	isReported := map[string]bool{}
	for _, r := range routers {
		for _, v := range r.views {
			name, next := v.inst.Name, namesake{v, r}
			isRepeat := func(x namesake) bool { return x.router == r && x.inst.VRID == v.inst.VRID }
			if !v.node.Live || isReported[name] || slices.ContainsFunc(earlier[name], isRepeat) {
				continue
			}
			if at := slices.IndexFunc(earlier[name], func(x namesake) bool { return x.isMisnumbered(next, in) }); at >= 0 {
				x := earlier[name][at]
				isReported[name] = true
				c.add(status.OfDifference, name, "%s has virtual_router_id %d on %s but %d on %s, so neither takes over from the other",
					name, x.inst.VRID, x.node.Name, v.inst.VRID, v.node.Name).because(status.CauseRouterIDsDiffer)
			}
			earlier[name] = append(earlier[name], next)
		}
	}
}

// isMisnumbered reports whether two instances have different VRIDs, but seem meant to be one router. With
// addresses and backups of their own, they only share a name.
func (x namesake) isMisnumbered(other namesake, in *Input) bool {
	if x.inst.VRID == other.inst.VRID || x.inst.Family != other.inst.Family || !x.mayReach(other.view) || !other.mayReach(x.view) {
		return false
	}
	return x.router == other.router || x.sharesAddress(other.view) || !x.router.mayHaveBackup(in) || !other.router.mayHaveBackup(in)
}

// mayHaveBackup reports whether a second host has the router, or may have it. The instances of a member
// that has stopped are unknown.
func (r *router) mayHaveBackup(in *Input) bool {
	return len(r.views) > 1 || r.hasForeignPeers || len(in.absentBackups()) > 0
}
