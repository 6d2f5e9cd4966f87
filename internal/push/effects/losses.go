package effects

import (
	"cmp"
	"maps"
	"net/netip"
	"slices"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/daemon/versions"
	"github.com/keepmesh/keepmesh/internal/util/phrase"
)

// LossesOf returns the losses of a push, whose routers come from ByPush. fenced returns the addresses of a
// configuration that need a lease.
func LossesOf(routers []Router, fenced func(*config.Config) map[netip.Addr]bool) versions.Losses {
	// The first router of each member has what it runs now.
	members := slices.CompactFunc(slices.Clone(routers), func(a, b Router) bool { return a.Name == b.Name })
	members = slices.DeleteFunc(members, func(r Router) bool { return r.Next == nil })
	return versions.Losses{
		Addresses:      goneFromAll(members, addressNames),
		VirtualServers: goneFromAll(members, serviceNames),
		Unfenced:       unprotected(members, fenced),
		Unchecked:      unprotected(members, checked),
	}
}

// replaced returns the configuration that a push replaces on a member, now or later. It is never nil.
func (r *Router) replaced() *config.Config {
	return cmp.Or(phrase.Either(r.Keeps == Reached, r.Now, r.Due), &config.Config{})
}

// goneFromAll returns the names of the items that no member keeps. An item that is in service also counts
// as gone if only members that miss the push would get it.
func goneFromAll[K comparable](members []Router, items func(*config.Config) map[K]string) []string {
	configured, inService := map[K]bool{}, map[K]bool{}
	for _, r := range members {
		var running map[K]string
		if r.Now != nil && (r.Keeps == LeftOut || r.Keeps == Detached) {
			running = items(r.Now)
		}
		for key := range items(r.Next) {
			configured[key] = true
			inService[key] = inService[key] || r.Keeps == Reached || running[key] != ""
		}
	}
	gone := map[K]string{}
	for _, r := range members {
		for key, name := range items(r.replaced()) {
			if !configured[key] || (r.Keeps == Reached && !inService[key]) {
				gone[key] = name
			}
		}
	}
	return slices.Sorted(maps.Values(gone))
}

// unprotected returns the addresses that lose a protection on a member, or that pass to members without it.
func unprotected(members []Router, of func(*config.Config) map[netip.Addr]bool) (addresses []string) {
	hadAnywhere, hasAnywhere := map[netip.Addr]bool{}, map[netip.Addr]bool{}
	for _, r := range members {
		had, has := of(r.replaced()), of(r.Next)
		addresses = append(addresses, Losing(r.Next, had, has)...)
		for address := range had {
			hadAnywhere[address] = hadAnywhere[address] || had[address]
		}
		for address := range has {
			hasAnywhere[address] = hasAnywhere[address] || has[address]
		}
	}
	for _, r := range members {
		addresses = append(addresses, Losing(r.Next, hadAnywhere, hasAnywhere)...)
	}
	slices.Sort(addresses)
	return slices.Compact(addresses)
}

// addressNames names the virtual and static addresses of a configuration.
func addressNames(c *config.Config) map[netip.Addr]string {
	names := map[netip.Addr]string{}
	for _, a := range c.StaticAddresses {
		names[a.Prefix.Addr()] = a.Prefix.String() + " (static)"
	}
	for address, at := range locations(c) {
		names[address] = at.text + " (" + at.instance + ")"
	}
	return names
}

// serviceNames names the IPVS services of a configuration. They are compared instead of the blocks, because a
// group may be renamed or lose an entry.
func serviceNames(c *config.Config) map[string]string {
	names := map[string]string{}
	for service := range c.Services() {
		names[service] = service
	}
	return names
}
