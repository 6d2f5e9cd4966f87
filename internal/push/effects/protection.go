package effects

import (
	"net/netip"
	"slices"

	"github.com/keepmesh/keepmesh/config"
)

// Losing returns the addresses that stay but lose a protection, each with its next instance. had and has say
// which addresses have it. They are compared by address, so an instance may be renamed.
func Losing(next *config.Config, had, has map[netip.Addr]bool) (addresses []string) {
	for address, at := range locations(next) {
		if had[address] && !has[address] {
			addresses = append(addresses, at.text+" ("+at.instance+")")
		}
	}
	slices.Sort(addresses)
	return addresses
}

// checked returns the addresses that a check of a service can move. A sync group moves as a whole, so the
// check may belong to the group or to any of its members. An address in several instances, such as fe80::1 on
// each VLAN, counts as checked if one of them is.
func checked(c *config.Config) map[netip.Addr]bool {
	isGroupChecked := map[string]bool{}
	for _, g := range c.SyncGroups {
		isGroupChecked[g.Name] = hasCheck(&g.Tracking)
	}
	hasOwnCheck := func(i *config.Instance) bool { return hasCheck(&i.Tracking) || i.TrackChecks != nil }
	for _, i := range c.Instances {
		if i.SyncGroup != "" && hasOwnCheck(i) {
			isGroupChecked[i.SyncGroup] = true
		}
	}
	out := map[netip.Addr]bool{}
	for _, i := range c.Instances {
		for _, a := range i.Addresses() {
			if hasOwnCheck(i) || isGroupChecked[i.SyncGroup] {
				out[a.Prefix.Addr()] = true
			}
		}
	}
	return out
}

// hasCheck leaves out interfaces, which say nothing about a service.
func hasCheck(t *config.Tracking) bool {
	return len(t.TrackScripts)+len(t.TrackFiles)+len(t.TrackProcesses)+len(t.TrackBFDs) > 0
}
