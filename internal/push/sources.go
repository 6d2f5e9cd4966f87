package push

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/daemon/client"
	"github.com/keepmesh/keepmesh/internal/lan"
	"github.com/keepmesh/keepmesh/internal/push/effects"
	"github.com/keepmesh/keepmesh/internal/util/phrase"
)

// source is a configured source address of adverts.
type source struct {
	addr              netip.Addr
	keyword, instance string
}

// requiredSources returns the distinct source addresses that a configuration, which may be nil, needs from its host.
func requiredSources(c *config.Config) (list []source) {
	if c == nil {
		return nil
	}
	skip := map[netip.Addr]bool{{}: true}
	for _, a := range c.StaticAddresses {
		skip[a.Prefix.Addr()] = true
	}
	for _, i := range c.Instances {
		for _, a := range i.Addresses() {
			skip[a.Prefix.Addr()] = true
		}
	}
	for _, i := range c.Instances {
		if addr := cmp.Or(i.UnicastSrcIP, i.McastSrcIP); !skip[addr] {
			skip[addr] = true
			list = append(list, source{addr, phrase.Either(i.UnicastSrcIP.IsValid(), "unicast_src_ip", "mcast_src_ip"), i.Name})
		}
	}
	return list
}

// checkSources returns an error if a push makes a node send its adverts from another member's address.
func checkSources(routers []effects.Router, owners map[netip.Addr][]hostAddress) error {
	for _, r := range routers {
		before := requiredSources(r.Now)
		for _, s := range requiredSources(r.Next) {
			hosts := owners[s.addr]
			isOwn := slices.Contains(r.Sources, s.addr) || slices.ContainsFunc(hosts, func(h hostAddress) bool { return h.member.Name == r.Name })
			// A node that is down may have given its address to its replacement.
			at := slices.IndexFunc(hosts, func(h hostAddress) bool { return isPresent(h.member) })
			isKnown := r.Keeps != effects.Reached && slices.Contains(before, s)
			if at >= 0 && !isOwn && !isKnown {
				return fmt.Errorf("%s %s of %s is the address of %s, so %s could send no adverts. Remove the line, begin it with @%[4]s, or use --force to push anyway",
					s.keyword, s.addr, s.instance, hosts[at].member.Name, r.Name)
			}
		}
	}
	return nil
}

// sourceWarnings names the source addresses that this host lacks. It may get them later.
func sourceWarnings(next *config.Config) (warnings []client.ConfigProblem) {
	for _, s := range requiredSources(next) {
		if !lan.MayBeOwn(s.addr) {
			warnings = append(warnings, warning("%s %s of %s is not an address of this host, which may then be unable to send adverts. Add the address, or remove the line",
				s.keyword, s.addr, s.instance))
		}
	}
	return warnings
}
