package aws

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"net/url"
	"slices"
	"strings"

	"github.com/keepmesh/keepmesh/internal/cloud/provider"
)

func unfit(format string, args ...any) error {
	return &provider.Error{Kind: provider.Refused, Words: fmt.Sprintf(format, args...)}
}

// Check implements provider.Checker.
func (p *Provider) Check(ctx context.Context, addresses []netip.Addr) error {
	self, err := p.identity(ctx)
	if err != nil {
		return err
	}
	secondary, routed, elastic := p.split(addresses)
	if len(secondary) > 0 {
		if err := p.checkSubnet(ctx, self, secondary); err != nil {
			if self.substitute {
				p.self.Store(nil) // the metadata may list the wanted interface by now
			}
			return err
		}
		if err := p.checkSlots(ctx, self, secondary); err != nil {
			return err
		}
	}
	if len(routed) > 0 {
		if err := p.checkRoutes(ctx, self, routed); err != nil {
			return err
		}
	}
	if elastic {
		if _, err := p.elasticIP(ctx, self); err != nil {
			return err
		}
		return p.checkPermission(p.eip.String(), func() error { return p.associate(ctx, self, self.network, true) })
	}
	return nil
}

// denial returns the error of a trial call only if a permission is missing.
func denial(err error) error {
	if err != nil && provider.As(err, false).Kind == provider.Denied {
		return err
	}
	return nil
}

// checkSubnet verifies that the addresses are in the interface's subnet. It passes if the metadata
// is unavailable, because a move does not need it.
func (p *Provider) checkSubnet(ctx context.Context, self *identity, addresses []netip.Addr) error {
	networks, unknown := listed(ctx, p.metadata, self.hardware, netip.ParsePrefix, "subnet-ipv4-cidr-block", "subnet-ipv6-cidr-blocks")
	for _, a := range addresses {
		if unknown == nil && !slices.ContainsFunc(networks, func(n netip.Prefix) bool { return n.Contains(a) }) {
			return unfit("%s is not in this node's subnet %s; across zones, use cloud_address aws route or eip", a, self.subnet)
		}
	}
	return nil
}

// slots is how many addresses of each family an interface can have; 0 if unknown.
type slots struct {
	V4 int `xml:"instanceTypeSet>item>networkInfo>ipv4AddressesPerInterface"`
	V6 int `xml:"instanceTypeSet>item>networkInfo>ipv6AddressesPerInterface"`
}

// limits returns the slots of this instance type. The permission for that query is optional, so a
// denial counts as an answer.
func (p *Provider) limits(ctx context.Context, self *identity) slots {
	if known := p.slots.Load(); known != nil {
		return *known
	}
	var found slots
	kind, err := p.metadata.get(ctx, "instance-type")
	if err == nil {
		err = p.query(ctx, self, "DescribeInstanceTypes", url.Values{"InstanceType.1": {kind}}, &found)
	}
	if err == nil || errors.Is(err, errNone) || denial(err) != nil {
		p.slots.Store(&found)
	}
	return found
}

// checkSlots verifies that the interface has room for the addresses.
func (p *Provider) checkSlots(ctx context.Context, self *identity, addresses []netip.Addr) error {
	limit, own := p.limits(ctx, self), p.card.Load()
	if own == nil {
		return nil
	}
	if learnt := int(p.fullAt.Load()); limit.V4 == 0 && learnt > 0 {
		limit.V4 = learnt - 1
	}
	v4, v6 := own.with(addresses)
	switch {
	case limit.V4 > 0 && v4 > limit.V4:
		return unfit("%s has no free address slot, because it would need %d IPv4 addresses; unassign some, or use a larger instance type", own.ID, v4)
	case limit.V6 > 0 && v6 > limit.V6:
		return unfit("%s has no free address slot, because it would need %d IPv6 addresses; unassign some, or use a larger instance type", own.ID, v6)
	}
	return nil
}

// with returns how many addresses of each family the interface has once it gets the given ones.
func (c *card) with(addresses []netip.Addr) (v4, v6 int) {
	all := slices.Clone(addresses)
	for _, of := range slices.Concat(c.V4, c.V6) {
		if a := of.addr(); a.IsValid() && !slices.Contains(all, a) {
			all = append(all, a)
		}
	}
	four, six := families(all)
	return len(four), len(six)
}

// unusedRoute is the destination of the dry run of ReplaceRoute. Permissions apply to whole tables,
// and an emulator that ignores DryRun must not move a real route.
var unusedRoute = netip.MustParsePrefix("198.51.100.254/31")

func (p *Provider) checkRoutes(ctx context.Context, self *identity, addresses []netip.Addr) error {
	own := p.card.Load()
	if own != nil && own.SourceCheck {
		return unfit("the source/destination check of %s is on, so it drops routed traffic; run aws ec2 modify-network-interface-attribute "+
			"--network-interface-id %[1]s --no-source-dest-check", own.ID)
	}
	tables, err := p.routeTables(ctx, self)
	if err != nil {
		return err
	}
	for _, t := range tables {
		if own != nil && own.VPC != "" && t.VPC != own.VPC {
			return unfit("the route table %s belongs to %s, but this node is in %s", t.ID, t.VPC, own.VPC)
		}
		for _, a := range addresses {
			if _, has := t.target(p.destination(a)); !has {
				return unfit("the route table %s has no route for %s; add it once with aws ec2 create-route", t.ID, p.destination(a))
			}
		}
		if err := p.checkPermission(t.ID, func() error { return p.tryReplaceRoute(ctx, self, t.ID) }); err != nil {
			return err
		}
	}
	return nil
}

// tryReplaceRoute makes a dry run of ReplaceRoute.
func (p *Provider) tryReplaceRoute(ctx context.Context, self *identity, table string) error {
	form := routeForm(table, unusedRoute, self.network)
	form.Set("DryRun", "true")
	_, err := p.call(ctx, self, "ReplaceRoute", form)
	return err
}

// checkPermission makes a dry run for a resource, unless one has passed since the last Reset.
// CloudTrail records dry runs, and the usual alarms about changes match them.
func (p *Provider) checkPermission(resource string, dryRun func() error) error {
	if _, passed := p.permitted.Load(resource); passed {
		return nil
	}
	err := dryRun()
	e := provider.As(err, false)
	if inconclusive := e != nil && (e.Transient() || e.Kind == provider.Unreached || e.Kind == provider.Expired); inconclusive || denial(err) != nil {
		return denial(err)
	}
	p.permitted.Store(resource, true)
	return nil
}

// Reset implements provider.Resetter.
func (p *Provider) Reset() {
	p.permitted.Clear()
	if known := p.slots.Load(); known != nil && *known == (slots{}) {
		p.slots.Store(nil) // the role may be allowed to query them by now
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.role = roleDoubt{isDoubted: p.keys.id != ""}
}

// Granted implements provider.Granter. AssignPrivateIpAddresses has no dry run, so it requests the
// interface's own primary address, which changes nothing.
func (p *Provider) Granted(ctx context.Context, denied *provider.Error) bool {
	self, own := p.self.Load(), p.card.Load()
	switch {
	case denied.Call == "ReplaceRoute", denied.Call == "AssociateAddress":
		p.permitted.Clear()
		return true // Check tests it again
	case strings.HasPrefix(denied.Call, "Describe"):
		return true // Ready and Check test these
	case denied.Call != "AssignPrivateIpAddresses" || self == nil || own == nil || own.Primary == "":
		return false
	}
	_, err := p.call(ctx, self, denied.Call, url.Values{"NetworkInterfaceId": {own.ID}, "PrivateIpAddress.1": {own.Primary}})
	return err == nil || refused(err)
}

// Probe checks the credentials, the permissions and whether the addresses can move. It changes
// nothing.
func (p *Provider) Probe(ctx context.Context, addresses []netip.Addr) []provider.Finding {
	const read = "ec2:DescribeNetworkInterfaces"
	p.Reset()
	self, err := p.identity(ctx)
	if err == nil {
		err = p.Ready(ctx)
	}
	var at map[netip.Addr]provider.Target
	var firsts map[netip.Addr]bool
	secondary, _, _ := p.split(addresses)
	if err == nil {
		at, firsts, err = p.holders(ctx, self, secondary)
	}
	if err != nil {
		return []provider.Finding{{Subject: read, State: provider.Bad, Words: err.Error()}}
	}
	found := []provider.Finding{{Subject: read, Words: fmt.Sprintf("the API of %s responds, and this node is %s", self.region, self.network)}}
	for _, a := range secondary {
		f := provider.Finding{Subject: a.String()}
		switch outside := p.checkSubnet(ctx, self, []netip.Addr{a}); {
		case outside != nil:
			f.State, f.Words = provider.Bad, outside.Error()
		case firsts[a]:
			f.State, f.Words = provider.Bad, fmt.Sprintf("it is the primary address of %s, which cannot move; choose another address", at[a])
		case at[a] == "":
			f.State, f.Words = provider.Untestable, "it is unassigned, so AWS may give it to a new instance as its primary address; reserve it (aws "+
				"ec2 create-subnet-cidr-reservation --reservation-type explicit)"
		default:
			f.Words = fmt.Sprintf("it is assigned to %s", at[a])
		}
		found = append(found, f)
	}
	others := slices.DeleteFunc(slices.Clone(addresses), func(a netip.Addr) bool { return slices.Contains(secondary, a) })
	if err := p.Check(ctx, others); err != nil {
		found = append(found, provider.Finding{State: provider.Bad, Words: err.Error()})
	}
	if len(secondary) == 0 {
		return found
	}
	if err := p.checkSlots(ctx, self, secondary); err != nil {
		found = append(found, provider.Finding{State: provider.Bad, Words: err.Error()})
	}
	var rights []string
	v4, v6 := families(secondary)
	if len(v4) > 0 {
		rights = append(rights, "ec2:AssignPrivateIpAddresses")
	}
	if len(v6) > 0 {
		rights = append(rights, "ec2:AssignIpv6Addresses", "ec2:UnassignIpv6Addresses")
	}
	return append(found, provider.Finding{
		Subject: strings.Join(rights, ", "), State: provider.Untestable,
		Words: "AWS has no dry run for this permission; only a real move shows whether the role has it",
	})
}
