package aws

import (
	"cmp"
	"context"
	"encoding/xml"
	"fmt"
	"net/netip"
	"net/url"
	"slices"
	"sync"
	"time"

	"github.com/keepmesh/keepmesh/internal/cloud/provider"
)

// This file has the two ways to move traffic between availability zones: routes and an Elastic IP.

// split sorts addresses by the way in which they move.
func (p *Provider) split(addresses []netip.Addr) (secondary, routed []netip.Addr, elastic bool) {
	for _, a := range addresses {
		switch {
		case a == p.eip:
			elastic = true
		case len(p.tables) > 0:
			routed = append(routed, a)
		default:
			secondary = append(secondary, a)
		}
	}
	return secondary, routed, elastic
}

// destination returns the prefix of an address's route.
func (p *Provider) destination(a netip.Addr) netip.Prefix {
	if at := slices.IndexFunc(p.destinations, func(d netip.Prefix) bool { return d.Addr() == a }); at >= 0 {
		return p.destinations[at]
	}
	return netip.PrefixFrom(a, a.BitLen())
}

type routeTable struct {
	ID     string  `xml:"routeTableId"`
	VPC    string  `xml:"vpcId"`
	Routes []route `xml:"routeSet>item"`
}

type route struct {
	V4        string `xml:"destinationCidrBlock"`
	V6        string `xml:"destinationIpv6CidrBlock"`
	Interface string `xml:"networkInterfaceId"`
	Gateway   string `xml:"gatewayId"`
	NAT       string `xml:"natGatewayId"`
	Transit   string `xml:"transitGatewayId"`
}

// target returns where the table sends a prefix, and false if it has no such route.
func (t *routeTable) target(destination netip.Prefix) (provider.Target, bool) {
	for _, r := range t.Routes {
		if d, err := netip.ParsePrefix(cmp.Or(r.V4, r.V6)); err == nil && d == destination {
			return provider.Target(cmp.Or(r.Interface, r.NAT, r.Transit, r.Gateway)), true
		}
	}
	return "", false
}

// query makes a Describe call and decodes its response.
func (p *Provider) query(ctx context.Context, self *identity, action string, form url.Values, reply any) error {
	body, err := p.call(ctx, self, action, form)
	if err != nil {
		return err
	}
	if err := xml.Unmarshal(body, reply); err != nil {
		return &provider.Error{Kind: provider.Unreached, Call: action, Err: fmt.Errorf("unexpected response: %w", err)}
	}
	return nil
}

func (p *Provider) routeTables(ctx context.Context, self *identity) ([]routeTable, error) {
	form := url.Values{}
	for n, id := range p.tables {
		form.Set(fmt.Sprintf("RouteTableId.%d", n+1), id)
	}
	var reply struct {
		Tables []routeTable `xml:"routeTableSet>item"`
	}
	if err := p.query(ctx, self, "DescribeRouteTables", form, &reply); err != nil {
		return nil, err
	}
	for _, id := range p.tables {
		if !slices.ContainsFunc(reply.Tables, func(t routeTable) bool { return t.ID == id }) {
			return nil, &provider.Error{Kind: provider.Misplaced, Call: "DescribeRouteTables", Words: "there is no route table " + id}
		}
	}
	return reply.Tables, nil
}

// readRoutes returns the target of each route. If the tables disagree, the target that is not this
// node counts, so that the holder repairs the others. While a planned move has reached only some
// tables, the target is unknown.
func (p *Provider) readRoutes(ctx context.Context, self *identity, addresses []netip.Addr) ([]provider.Place, error) {
	tables, err := p.routeTables(ctx, self)
	if err != nil {
		return nil, err
	}
	places := make([]provider.Place, len(addresses))
	for n, a := range addresses {
		places[n] = provider.Place{Address: a, At: self.network, Known: true}
		for k := range tables {
			if to, _ := tables[k].target(p.destination(a)); to != self.network {
				places[n].At = to
				break
			}
		}
		if p.isPartlyGiven(a, places[n].At, self, tables) {
			places[n] = provider.Place{Address: a}
		}
	}
	return places, nil
}

type routeKey struct {
	table   string
	address netip.Addr
}

const (
	// partialTime is how long a retry relies on the routes that an earlier attempt has replaced. Another
	// node may have moved them since, which a later read then shows.
	partialTime = 30 * time.Second
	// finishTime is how long a planned move waits for its remaining tables. Then the successor takes
	// over and moves them, because the clients of the other tables already reach it.
	finishTime = 5 * time.Second
)

// isReplaced reports whether an unfinished move has pointed a route at a target within maxAge.
func (p *Provider) isReplaced(key routeKey, to provider.Target, maxAge time.Duration) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	m, ok := p.partial[key]
	return ok && m.to == to && time.Since(m.at) < maxAge
}

// isPartlyGiven reports whether this node has moved an address to another one in only some tables.
func (p *Provider) isPartlyGiven(a netip.Addr, to provider.Target, self *identity, tables []routeTable) bool {
	isReplaced := func(t routeTable) bool { return p.isReplaced(routeKey{t.ID, a}, to, finishTime) }
	isBehind := func(t routeTable) bool {
		at, _ := t.target(p.destination(a))
		return at != to
	}
	return to != self.network && slices.ContainsFunc(tables, isReplaced) && slices.ContainsFunc(tables, isBehind)
}

func routeForm(table string, destination netip.Prefix, to provider.Target) url.Values {
	form := url.Values{"RouteTableId": {table}, "NetworkInterfaceId": {string(to)}}
	if destination.Addr().Is4() {
		form.Set("DestinationCidrBlock", destination.String())
	} else {
		form.Set("DestinationIpv6CidrBlock", destination.String())
	}
	return form
}

// moveRoutes points the routes at an interface, with one call for each route and table, in
// parallel. A retry skips the routes that have moved, so that it gets through a rate limit.
func (p *Provider) moveRoutes(ctx context.Context, self *identity, addresses []netip.Addr, to provider.Target) error {
	var routes []routeKey
	for _, a := range addresses {
		for _, table := range p.tables {
			routes = append(routes, routeKey{table, a})
		}
	}
	results := make([]error, len(routes))
	var all sync.WaitGroup
	for n, r := range routes {
		if !p.isReplaced(r, to, partialTime) {
			all.Go(func() { results[n] = p.replaceRoute(ctx, self, r, to) })
		}
	}
	all.Wait()
	err := provider.Join(results...)
	p.mu.Lock()
	defer p.mu.Unlock()
	for n, r := range routes {
		if err == nil || results[n] != nil {
			delete(p.partial, r)
		}
	}
	return err
}

func (p *Provider) replaceRoute(ctx context.Context, self *identity, r routeKey, to provider.Target) error {
	_, err := p.call(ctx, self, "ReplaceRoute", routeForm(r.table, p.destination(r.address), to))
	if err == nil {
		p.mu.Lock()
		defer p.mu.Unlock()
		p.partial[r] = move{to: to, at: time.Now()}
	}
	return err
}

type elasticIP struct {
	Public     string `xml:"publicIp"`
	Allocation string `xml:"allocationId"`
	Interface  string `xml:"networkInterfaceId"`
}

// elasticIP describes the Elastic IP, and caches its allocation ID.
func (p *Provider) elasticIP(ctx context.Context, self *identity) (elasticIP, error) {
	var reply struct {
		Addresses []elasticIP `xml:"addressesSet>item"`
	}
	if err := p.query(ctx, self, "DescribeAddresses", url.Values{"PublicIp.1": {p.eip.String()}}, &reply); err != nil {
		return elasticIP{}, err
	}
	for _, e := range reply.Addresses {
		if e.Public == p.eip.String() && e.Allocation != "" {
			p.allocation.Store(&e.Allocation)
			return e, nil
		}
	}
	return elasticIP{}, &provider.Error{Kind: provider.Misplaced, Call: "DescribeAddresses", Words: p.eip.String() + " is not an Elastic IP of this account in " + self.region}
}

// associate attaches the Elastic IP to the primary address of an interface, in one atomic call.
func (p *Provider) associate(ctx context.Context, self *identity, to provider.Target, dryRun bool) error {
	if p.allocation.Load() == nil {
		if _, err := p.elasticIP(ctx, self); err != nil {
			return err
		}
	}
	form := url.Values{"AllocationId": {*p.allocation.Load()}, "NetworkInterfaceId": {string(to)}, "AllowReassociation": {"true"}}
	if dryRun {
		form.Set("DryRun", "true")
	}
	_, err := p.call(ctx, self, "AssociateAddress", form)
	return err
}

// Read returns where the addresses and routes are.
func (p *Provider) Read(ctx context.Context, addresses []netip.Addr) ([]provider.Place, error) {
	self, err := p.identity(ctx)
	if err != nil {
		return nil, err
	}
	secondary, routed, elastic := p.split(addresses)
	var places []provider.Place
	if len(routed) > 0 {
		if places, err = p.readRoutes(ctx, self, routed); err != nil {
			return nil, err
		}
	}
	if elastic {
		e, err := p.elasticIP(ctx, self)
		if err != nil {
			return nil, err
		}
		places = append(places, provider.Place{Address: p.eip, At: provider.Target(e.Interface), Known: true})
	}
	p.mu.Lock()
	for n, place := range places {
		if time.Since(p.taken[place.Address]) < staleTime && place.At != self.network {
			places[n] = provider.Place{Address: place.Address}
		}
	}
	p.mu.Unlock()
	if places = p.done.Over(places); len(secondary) == 0 {
		return places, nil
	}
	more, err := p.readSecondary(ctx, self, secondary)
	if err != nil {
		return nil, err
	}
	return append(places, more...), nil
}

// Move sends the traffic of the addresses and routes to an interface.
func (p *Provider) Move(ctx context.Context, addresses []netip.Addr, to provider.Target) error {
	self, err := p.identity(ctx)
	if err != nil {
		return err
	}
	secondary, routed, elastic := p.split(addresses)
	p.done.Moving(addresses)
	var results []error
	if len(secondary) > 0 {
		results = append(results, p.moveSecondary(ctx, self, secondary, to))
	}
	if len(routed) > 0 {
		results = append(results, p.record(routed, self, to, p.moveRoutes(ctx, self, routed, to)))
	}
	if elastic { // last, because it can cut this node's connections to the API
		results = append(results, p.record([]netip.Addr{p.eip}, self, to, p.associate(ctx, self, to, false)))
	}
	return provider.Join(results...)
}

// record notes a successful move, which reads may not show yet. It returns err.
func (p *Provider) record(addresses []netip.Addr, self *identity, to provider.Target, err error) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, a := range addresses {
		delete(p.taken, a)
		if err == nil && to == self.network {
			p.taken[a] = time.Now()
		} else if err == nil {
			p.done.Record(a, to)
		}
	}
	return err
}

// propagation is how long traffic may still reach the previous interface after EC2 has accepted a
// new route or association. AWS documents no figure.
const propagation = 3 * time.Second

// Timing implements provider.Timed.
func (p *Provider) Timing() provider.Timing {
	if len(p.tables) > 0 || p.eip.IsValid() {
		return provider.Timing{Lag: propagation}
	}
	return provider.Timing{}
}
