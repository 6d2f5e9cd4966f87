package launch

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/internal/process/guardian"
	"github.com/keepmesh/keepmesh/internal/util/phrase"
)

// subnetChoices follows the interfaces that the subnets of one version stand for.
type subnetChoices struct {
	matcher *config.SubnetMatcher
	all     []*subnetChoice
}

type subnetChoice struct {
	subnet netip.Prefix
	name   string // the chosen interface; empty while the instances wait for one
	exists bool   // the interface existed when the version was loaded
	// found is the last result of Options.Addresses, and own is that without the daemon's addresses.
	found, own []config.HostAddress
	// bystanders are the addresses that other interfaces had while the choice was right.
	// They are the only match in a gap between two DHCP leases, which must move nothing.
	bystanders []config.HostAddress
	isPolled   bool
}

// newSubnetChoices starts from a configuration and the machine that it was loaded on.
func newSubnetChoices(c *config.Config, loaded config.Options) *subnetChoices {
	s := &subnetChoices{matcher: c.SubnetMatcher()}
	existing, _ := loaded.Interfaces() // without the list, no interface counts as deleted
	for _, i := range c.Instances {
		if !i.Subnet.IsValid() || slices.ContainsFunc(s.all, func(x *subnetChoice) bool { return x.subnet == i.Subnet }) {
			continue
		}
		choice := &subnetChoice{subnet: i.Subnet, found: loaded.Addresses(i.Subnet)}
		if !i.AwaitsSubnet() {
			choice.name, choice.exists = i.Interface, slices.Contains(existing, i.Interface)
			choice.noteBystanders(s.matcher.Own(i.Subnet, choice.found))
		}
		s.all = append(s.all, choice)
	}
	return s
}

// check compares the choices with the machine. withoutVirtual removes what the daemon has added.
func (s *subnetChoices) check(now config.Options, withoutVirtual func([]config.HostAddress) []config.HostAddress) guardian.SubnetCheck {
	result := guardian.SubnetCheck{Chosen: map[string]string{}}
	existing, unknown := now.Interfaces()
	for _, choice := range s.all {
		found := now.Addresses(choice.subnet)
		hasChanged := !slices.Equal(found, choice.found)
		if choice.name == "" {
			result.IsStale = result.IsStale || hasChanged
			continue
		}
		if unknown == nil && choice.exists && !slices.Contains(existing, choice.name) {
			result.IsStale = true
			continue
		}
		if hasChanged || !choice.isPolled {
			choice.found = found
			choice.own = withoutVirtual(found)
			choice.isPolled = true
		}
		matches := s.matcher.Match(choice.subnet, choice.own)
		name := choice.next(matches)
		result.Chosen[choice.subnet.String()] = name
		if name != choice.name {
			result.IsStale = true
			continue
		}
		if warning := choice.warning(config.InterfacesOf(matches)); warning != "" {
			result.Warnings = append(result.Warnings, warning)
		}
		if own := s.matcher.Own(choice.subnet, choice.own); slices.Contains(config.InterfacesOf(own), choice.name) {
			choice.noteBystanders(own)
		}
	}
	return result
}

// noteBystanders replaces the bystanders. An address that the chosen interface has too is being moved.
func (c *subnetChoice) noteBystanders(own []config.HostAddress) {
	onChosen := map[netip.Addr]bool{}
	for _, a := range own {
		if a.Interface == c.name {
			onChosen[a.Addr] = true
		}
	}
	c.bystanders = slices.DeleteFunc(own, func(a config.HostAddress) bool { return onChosen[a.Addr] })
}

// next returns the only interface that matches, or else the current one.
func (c *subnetChoice) next(matches []config.HostAddress) string {
	names := config.InterfacesOf(matches)
	hasBystander := slices.ContainsFunc(matches, func(a config.HostAddress) bool { return slices.Contains(c.bystanders, a) })
	if len(names) != 1 || hasBystander {
		return c.name
	}
	return names[0]
}

// warning says what a new start would do with the interfaces that match, unless it would make the same choice.
func (c *subnetChoice) warning(names []string) string {
	switch {
	case len(names) == 0:
		return fmt.Sprintf("interface %s matches no interface any more. Its instances stay on %s, but would be in FAULT after a restart. "+
			"Give the host an address in that subnet, or name the interface", c.subnet, c.name)
	case len(names) > 1:
		return fmt.Sprintf("interface %s matches %s. Its instances stay on %s, but would be in FAULT after a restart. "+
			"Use a smaller subnet, or name the interface", c.subnet, phrase.Listed(names), c.name)
	case names[0] != c.name:
		return fmt.Sprintf("interface %s matches only %s. Its instances stay on %s, but would move to %[2]s after a restart. "+
			"Give %[3]s an address in that subnet, or name the interface", c.subnet, names[0], c.name)
	}
	return ""
}
