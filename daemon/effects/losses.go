package effects

import (
	"cmp"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/internal/phrase"
)

// maxNamedLosses limits the names of each kind that Losses.String lists.
const maxNamedLosses = 5

// Losses is what a push takes from the cluster. No rollback would notice it, because all that remains
// configured stays healthy. Each list is sorted.
type Losses struct {
	// Addresses are the virtual and static addresses that go away from all nodes.
	Addresses []string `json:"addresses,omitempty"`
	// VirtualServers are the services that go away from all nodes, as in "TCP 10.0.0.100:80".
	VirtualServers []string `json:"virtual_servers,omitempty"`
	// Unfenced and Unchecked are the addresses that lose their fencing or their last check on any node.
	Unfenced  []string `json:"unfenced,omitempty"`
	Unchecked []string `json:"unchecked,omitempty"`
}

// IsZero reports whether nothing is lost.
func (l Losses) IsZero() bool {
	return len(l.Addresses)+len(l.VirtualServers)+len(l.Unfenced)+len(l.Unchecked) == 0
}

// String describes the losses in one clause.
func (l Losses) String() string {
	var parts []string
	add := func(names []string, format string) {
		if len(names) > 0 {
			parts = append(parts, fmt.Sprintf(format, phrase.FirstOf(names, maxNamedLosses)))
		}
	}
	add(l.Addresses, "%s would go away from all nodes")
	add(l.VirtualServers, "virtual server %s would go away from all nodes")
	add(l.Unfenced, "%s would no longer be fenced")
	add(l.Unchecked, "%s would have no check")
	return strings.Join(parts, "; ")
}

// LossesOf returns the losses of a push, whose routers come from ByPush. fenced returns the addresses of a
// configuration that need a lease.
func LossesOf(routers []Router, fenced func(*config.Config) map[netip.Addr]bool) Losses {
	// The first router of each member has what it runs now.
	members := slices.CompactFunc(slices.Clone(routers), func(a, b Router) bool { return a.Name == b.Name })
	members = slices.DeleteFunc(members, func(r Router) bool { return r.Next == nil })
	return Losses{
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
