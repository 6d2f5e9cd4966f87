package push

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/internal/lan"
	"github.com/keepmesh/keepmesh/internal/push/effects"
	"github.com/keepmesh/keepmesh/internal/service/host"
	"github.com/keepmesh/keepmesh/internal/util/xslices"
	"github.com/keepmesh/keepmesh/mesh"
)

// An address comes with a route to its whole prefix. If that covers a voter behind a router, the holder looks
// for the voter on its own LAN, and so loses the vote by taking the address.

// voterAddresses returns the names of the members that vote or may be promoted, by their addresses.
func voterAddresses(members []mesh.Node) map[netip.Addr]string {
	voters := map[netip.Addr]string{}
	for n := range xslices.Refs(members) {
		for _, a := range host.APIAddrs(n) {
			if n.Role != mesh.Observer && a.Addr().IsGlobalUnicast() {
				voters[a.Addr()] = n.Name
			}
		}
	}
	return voters
}

// connectedPrefix is the route that an address of a configuration brings with it.
type connectedPrefix struct {
	address  netip.Addr
	prefix   netip.Prefix // with the host bits of the address or of its peer
	dev      string
	instance *config.Instance // nil for a static address
}

// connectedPrefixes returns those of a configuration, which may be nil.
func connectedPrefixes(c *config.Config) (list []connectedPrefix) {
	if c == nil {
		return nil
	}
	add := func(a *config.Address, dev string, i *config.Instance) {
		if !a.NoPrefixRoute {
			list = append(list, connectedPrefix{a.Prefix.Addr(), cmp.Or(a.Peer, a.Prefix), cmp.Or(a.Dev, dev, c.Global.DefaultInterface), i})
		}
	}
	for _, i := range c.Instances {
		for _, a := range i.Addresses() {
			add(a, i.Interface, i)
		}
	}
	for a := range xslices.Refs(c.StaticAddresses) {
		add(a, "", nil)
	}
	return list
}

func (p *connectedPrefix) instanceName() string {
	if p.instance == nil {
		return ""
	}
	return p.instance.Name
}

// covers reports whether a node that has p has the route of next already, whenever it would get it.
func (p *connectedPrefix) covers(next *connectedPrefix) bool {
	comesWithIt := p.address == next.address || p.instanceName() == next.instanceName()
	return comesWithIt && p.dev == next.dev && p.prefix.Bits() <= next.prefix.Bits() && p.prefix.Contains(next.prefix.Addr())
}

// takes reports whether the prefix would replace a route.
func (p *connectedPrefix) takes(r lan.Route) bool {
	isUnnamed := p.dev == "" || strings.Contains(p.dev, "/") // a member that is off has not resolved `interface SUBNET`
	switch {
	case !p.prefix.Contains(r.To):
		return false
	case p.dev == "lo" && r.To.Is4(): // the whole prefix becomes local
		return true
	case len(r.OnLink) == 0:
		return p.prefix.Bits() >= r.Bits
	}
	return p.prefix.Bits() > r.Bits && !isUnnamed && !slices.Contains(r.OnLink, p.dev)
}

// isBypassed reports whether the configuration has a more specific route to an address while it has the prefix.
func (p *connectedPrefix) isBypassed(c *config.Config, to netip.Addr) bool {
	isMoreSpecific := func(r config.Route) bool {
		isInMainTable := r.VRF == "" && slices.Contains([]string{"", "main", "254"}, r.Table)
		return isInMainTable && r.Dst.Contains(to) && r.Dst.Bits() > p.prefix.Bits()
	}
	return slices.ContainsFunc(c.StaticRoutes, isMoreSpecific) || (p.instance != nil && slices.ContainsFunc(p.instance.VirtualRoutes, isMoreSpecific))
}

// fittingLength returns the prefix length of the host's own subnet around the address, if that takes no route.
// Otherwise it returns the shortest length that takes none. On lo, only a single address fits.
func (p *connectedPrefix) fittingLength(member *memberAddresses) int {
	if p.dev == "lo" {
		return p.address.BitLen()
	}
	fits := func(bits int) bool {
		narrowed := *p
		narrowed.prefix = netip.PrefixFrom(p.prefix.Addr(), bits)
		return bits > p.prefix.Bits() && !slices.ContainsFunc(member.Routes, narrowed.takes)
	}
	for _, own := range member.Own {
		if own.Dev == p.dev && netip.PrefixFrom(own.Addr, own.Bits).Contains(p.address) && fits(own.Bits) {
			return own.Bits
		}
	}
	bits := p.prefix.Bits()
	for bits < p.address.BitLen() && !fits(bits) {
		bits++
	}
	return bits
}

// checkVoterRoutes returns an error if a new or widened prefix would take a member's route to a voter.
// byName has the members' addresses and routes.
func checkVoterRoutes(routers []effects.Router, byName map[string]*memberAddresses, voters map[netip.Addr]string) error {
	for _, r := range routers {
		member := byName[r.Name]
		if member == nil {
			continue
		}
		before := connectedPrefixes(r.Now)
		for _, p := range connectedPrefixes(r.Next) {
			at := slices.IndexFunc(member.Routes, func(route lan.Route) bool {
				return p.takes(route) && voters[route.To] != "" && !p.isBypassed(r.Next, route.To)
			})
			isCovered := func(old connectedPrefix) bool { return old.covers(&p) }
			if at < 0 || slices.Contains(member.InVRF, p.dev) || slices.ContainsFunc(before, isCovered) {
				continue
			}
			to, address := member.Routes[at].To, newAddress{Prefix: netip.PrefixFrom(p.address, p.prefix.Bits()), Instance: p.instanceName()}
			return fmt.Errorf("the prefix %s of %s contains the voter %s (%s), so %s would look for that node on %s and lose its route to it. "+
				"Use the prefix length /%d, or use --force to push anyway",
				p.prefix.Masked(), address.subject(), voters[to], to, r.Name, p.dev, p.fittingLength(member))
		}
	}
	return nil
}
