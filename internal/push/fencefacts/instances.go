// Package fencefacts collects what package fencedefault needs to know about a node, from its configuration and
// its kernel.
package fencefacts

import (
	"cmp"
	"slices"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/internal/fencing/fencedefault"
	"github.com/keepmesh/keepmesh/vrrp"
)

// Instances describes the instances of a configuration, which may be nil.
func Instances(model *config.Config) (out []fencedefault.Instance) {
	if model == nil {
		return nil
	}
	stops := map[string]bool{}
	for _, s := range model.Scripts {
		stops[s.Name] = s.StopsDaemon
	}
	groups := groupPolicies(model)
	for _, i := range model.Instances {
		g := groups[i.SyncGroup]
		x := fencedefault.Instance{
			Name: i.Name, Interfaces: []string{i.Interface}, IsOwner: i.Priority == int(vrrp.Owner),
			Policy: fencedefault.Policy(cmp.Or(g.fenced, i.FencingPolicy, g.own)), Declining: g.declining, HasLAN: hasLAN(i),
		}
		if x.Policy != fencedefault.Unnamed {
			x.Declining = ""
		}
		for _, a := range i.Addresses() {
			x.Addresses = append(x.Addresses, a.Prefix.Addr())
			dev := cmp.Or(a.Dev, i.Interface)
			if !slices.Contains(x.Interfaces, dev) {
				x.Interfaces = append(x.Interfaces, dev)
			}
			if !slices.Contains(x.Devs, dev) {
				x.Devs = append(x.Devs, dev)
			}
		}
		for _, t := range slices.Concat(i.TrackScripts, g.scripts) {
			if stops[t.Name] {
				x.StopScript = t.Name
			}
		}
		out = append(out, x)
	}
	return out
}

// hasLAN reports whether the adverts of an instance have a source from which the peer link can send too.
func hasLAN(i *config.Instance) bool {
	source := cmp.Or(i.UnicastSrcIP, i.McastSrcIP)
	isLinkLocal := source.IsLinkLocalUnicast() || (!source.IsValid() && i.Family == config.IPv6)
	return i.AdvertTransport != config.TransportUDP && !isLinkLocal
}

// groupPolicy is what a sync group means for the fencing of its members.
type groupPolicy struct {
	own       string // its fencing_policy
	fenced    string // quorum if a member has that, which then applies to all
	declining string // a member that names availability
	scripts   []config.Track
}

func groupPolicies(model *config.Config) map[string]groupPolicy {
	groups := map[string]groupPolicy{}
	for _, g := range model.SyncGroups {
		groups[g.Name] = groupPolicy{own: g.FencingPolicy, scripts: g.TrackScripts}
	}
	for _, i := range model.Instances {
		g, isMember := groups[i.SyncGroup]
		if !isMember {
			continue
		}
		switch cmp.Or(i.FencingPolicy, g.own) {
		case config.PolicyQuorum:
			g.fenced = config.PolicyQuorum
		case config.PolicyAvailability:
			g.declining = i.Name
		}
		groups[i.SyncGroup] = g
	}
	return groups
}
