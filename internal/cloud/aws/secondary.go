package aws

import (
	"cmp"
	"context"
	"encoding/xml"
	"fmt"
	"maps"
	"net/netip"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/keepmesh/keepmesh/internal/cloud/outbound"
	"github.com/keepmesh/keepmesh/internal/cloud/provider"
)

const (
	// staleTime is how long EC2 may report the old state after a move. If it takes longer, the
	// address is moved here again, which is harmless.
	staleTime  = 10 * time.Second
	arriveTime = 10 * time.Minute // how long an assigned address may take to reach the instance
)

// move is a move that this process has requested.
type move struct {
	to provider.Target
	at time.Time
	// left means that EC2 accepted moving an address away that the metadata listed. Once the
	// metadata drops it, it is gone, even if EC2 still reports it here.
	left bool
}

// shown reports whether EC2 and the metadata reflect the move by now. here is nil if the metadata
// is unavailable.
func (m move) shown(at, self provider.Target, here map[netip.Addr]bool, a netip.Addr) bool {
	age := time.Since(m.at)
	if at != m.to || here == nil {
		return age > staleTime
	}
	return here[a] == (m.to == self) || age > arriveTime
}

// unreported reports whether EC2 may just not show the move yet. After staleTime that requires it
// to still name this instance; otherwise the address has been moved again.
func (m move) unreported(at, self provider.Target) bool {
	age := time.Since(m.at)
	return at != m.to && (age <= staleTime || at == self && age < arriveTime)
}

type card struct {
	ID          string        `xml:"networkInterfaceId"`
	VPC         string        `xml:"vpcId"`
	Primary     string        `xml:"privateIpAddress"`
	SourceCheck bool          `xml:"sourceDestCheck"`
	V4          []cardAddress `xml:"privateIpAddressesSet>item"`
	V6          []cardAddress `xml:"ipv6AddressesSet>item"`
}

type cardAddress struct {
	V4       string `xml:"privateIpAddress"`
	V6       string `xml:"ipv6Address"`
	Primary  bool   `xml:"primary"`
	Primary6 bool   `xml:"isPrimaryIpv6"`
}

// addr returns the address, which is invalid if EC2 sent none.
func (c cardAddress) addr() netip.Addr {
	a, _ := netip.ParseAddr(cmp.Or(c.V4, c.V6))
	return a
}

func parseCards(body []byte) ([]card, error) {
	var reply struct {
		XMLName xml.Name `xml:"DescribeNetworkInterfacesResponse"`
		Cards   []card   `xml:"networkInterfaceSet>item"`
		More    string   `xml:"nextToken"`
	}
	if err := xml.Unmarshal(body, &reply); err != nil {
		return nil, fmt.Errorf("unexpected response: %w", err)
	}
	if reply.More != "" {
		return nil, fmt.Errorf("too many interfaces for one response")
	}
	return reply.Cards, nil
}

// describe returns the interfaces of this subnet that match one of the values.
func (p *Provider) describe(ctx context.Context, self *identity, filter string, values ...string) ([]card, error) {
	form := url.Values{"Filter.1.Name": {"subnet-id"}, "Filter.1.Value.1": {self.subnet}, "Filter.2.Name": {filter}}
	for n, value := range values {
		form.Set(fmt.Sprintf("Filter.2.Value.%d", n+1), value)
	}
	body, err := p.call(ctx, self, "DescribeNetworkInterfaces", form)
	if err != nil {
		return nil, err
	}
	cards, err := parseCards(body)
	if err != nil {
		return nil, &provider.Error{Kind: provider.Unreached, Call: "DescribeNetworkInterfaces", Err: err}
	}
	return cards, nil
}

// holders returns the interface of each assigned address. firsts marks primary addresses, which
// cannot move.
func (p *Provider) holders(ctx context.Context, self *identity, addresses []netip.Addr) (at map[netip.Addr]provider.Target, firsts map[netip.Addr]bool, err error) {
	at, firsts = map[netip.Addr]provider.Target{}, map[netip.Addr]bool{}
	v4, v6 := families(addresses)
	for filter, some := range map[string][]netip.Addr{"addresses.private-ip-address": v4, "ipv6-addresses.ipv6-address": v6} {
		if len(some) == 0 {
			continue
		}
		cards, err := p.describe(ctx, self, filter, provider.Texts(some)...)
		if err != nil {
			return nil, nil, err
		}
		for _, c := range cards {
			for _, of := range slices.Concat(c.V4, c.V6) {
				if a := of.addr(); a.IsValid() {
					at[a], firsts[a] = provider.Target(c.ID), of.Primary || of.Primary6
				}
			}
		}
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, a := range addresses {
		p.seen[a] = at[a]
	}
	return at, firsts, nil
}

func families(addresses []netip.Addr) (v4, v6 []netip.Addr) {
	for _, a := range addresses {
		if a.Is4() {
			v4 = append(v4, a)
		} else {
			v6 = append(v6, a)
		}
	}
	return v4, v6
}

// readSecondary returns where the addresses are. EC2 is only eventually consistent, so an address that this
// process has moved is unknown until EC2 and the instance's metadata agree on it.
func (p *Provider) readSecondary(ctx context.Context, self *identity, addresses []netip.Addr) ([]provider.Place, error) {
	at, _, err := p.holders(ctx, self, addresses)
	if err != nil {
		return nil, err
	}
	p.mu.Lock()
	recent := maps.Clone(p.moved) // moves that may not have finished
	p.mu.Unlock()
	var here map[netip.Addr]bool
	if len(recent) > 0 {
		here, _ = p.metadata.here(ctx, self.hardware)
	}
	places := make([]provider.Place, 0, len(addresses))
	for _, a := range addresses {
		if m, moved := recent[a]; moved && m.left && here != nil && !here[a] && m.unreported(at[a], self.network) {
			places = append(places, provider.Place{Address: a, At: m.to, Known: true})
			continue
		} else if moved && !m.shown(at[a], self.network, here, a) {
			places = append(places, provider.Place{Address: a})
			continue
		} else if moved {
			p.settled(a, m)
		}
		places = append(places, provider.Place{Address: a, At: at[a], Known: true})
	}
	return places, nil
}

func (p *Provider) settled(a netip.Addr, m move) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.moved[a] == m {
		delete(p.moved, a)
	}
}

// moveSecondary assigns the addresses to an interface of this subnet.
func (p *Provider) moveSecondary(ctx context.Context, self *identity, addresses []netip.Addr, to provider.Target) error {
	var had map[netip.Addr]bool
	if to != self.network {
		queryCtx, cancel := context.WithTimeout(ctx, heldTime)
		had, _ = p.metadata.here(queryCtx, self.hardware)
		cancel()
	}
	p.mu.Lock()
	for _, a := range addresses {
		p.had[a] = had[a]
	}
	p.mu.Unlock()
	v4, v6 := families(addresses)
	var done []error
	if len(v4) > 0 {
		form := url.Values{"NetworkInterfaceId": {string(to)}, "AllowReassignment": {"true"}}
		if err := p.change(ctx, self, "AssignPrivateIpAddresses", "PrivateIpAddress", form, v4, to); err != nil && !(refused(err) && p.allAt(ctx, self, v4, to)) {
			if own := p.card.Load(); own != nil && to == self.network && provider.As(err, true).Code == "PrivateIpAddressLimitExceeded" {
				count, _ := own.with(v4)
				p.fullAt.Store(int64(count))
			}
			return err
		}
		done = append(done, nil)
	}
	if len(v6) > 0 {
		done = append(done, p.move6(ctx, self, v6, to))
	}
	return provider.Join(done...)
}

const heldTime = 500 * time.Millisecond // timeout for an optional metadata query

func (p *Provider) allAt(ctx context.Context, self *identity, addresses []netip.Addr, to provider.Target) bool {
	at, _, err := p.holders(ctx, self, addresses)
	return err == nil && !slices.ContainsFunc(addresses, func(a netip.Addr) bool { return at[a] != to })
}

// change makes a call that assigns or unassigns addresses, and records where they may be
// afterwards.
func (p *Provider) change(ctx context.Context, self *identity, action, parameter string, form url.Values, addresses []netip.Addr, to provider.Target) error {
	for n, a := range addresses {
		form.Set(fmt.Sprintf("%s.%d", parameter, n+1), a.String())
	}
	_, err := p.call(ctx, self, action, form)
	if err != nil && provider.As(err, true).Kind != provider.Uncertain {
		return err
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, a := range addresses {
		delete(p.seen, a)
		p.moved[a] = move{to: to, at: time.Now(), left: err == nil && to != "" && p.had[a]}
		if err == nil {
			p.seen[a] = to
		}
	}
	return err
}

func (p *Provider) assign6(ctx context.Context, self *identity, addresses []netip.Addr, to provider.Target) error {
	return p.change(ctx, self, "AssignIpv6Addresses", "Ipv6Addresses", url.Values{"NetworkInterfaceId": {string(to)}}, addresses, to)
}

// move6 unassigns IPv6 addresses and assigns them to another interface, because AssignIpv6Addresses
// cannot reassign. It queries the holders only if the cached ones are missing or wrong.
func (p *Provider) move6(ctx context.Context, self *identity, addresses []netip.Addr, to provider.Target) error {
	at, known := p.lastSeen(addresses, to)
	for {
		fresh := !known
		if fresh {
			var err error
			if at, _, err = p.holders(ctx, self, addresses); err != nil {
				return err
			}
		}
		from := map[provider.Target][]netip.Addr{}
		var missing []netip.Addr
		for _, a := range addresses {
			if at[a] != to {
				missing = append(missing, a)
			}
			if at[a] != to && at[a] != "" {
				from[at[a]] = append(from[at[a]], a)
			}
		}
		if len(missing) == 0 {
			return nil
		}
		taken, err := p.replace(ctx, self, missing, from, to)
		if !fresh && !taken && refused(err) {
			known = false // they have been moved since
			continue
		}
		if !taken && refused(err) && to == self.network && p.hasArrived(ctx, self, missing) {
			return nil // the previous holder has moved them here, and EC2's reads lag behind
		}
		return err
	}
}

// hasArrived reports whether the metadata lists all the addresses. If so, it records them like a move.
func (p *Provider) hasArrived(ctx context.Context, self *identity, addresses []netip.Addr) bool {
	ctx, cancel := context.WithTimeout(ctx, heldTime)
	defer cancel()
	here, _ := p.metadata.here(ctx, self.hardware)
	if slices.ContainsFunc(addresses, func(a netip.Addr) bool { return !here[a] }) {
		return false
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, a := range addresses {
		p.seen[a], p.moved[a] = self.network, move{to: self.network, at: time.Now()}
	}
	return true
}

// lastSeen returns the cached holders. known is false if one is missing or is already the target,
// which suggests a stale cache.
func (p *Provider) lastSeen(addresses []netip.Addr, to provider.Target) (at map[netip.Addr]provider.Target, known bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	at = map[netip.Addr]provider.Target{}
	for _, a := range addresses {
		holder, ok := p.seen[a]
		if !ok || holder == to {
			return nil, false
		}
		at[a] = holder
	}
	return at, true
}

// refused reports whether a call was rejected, and so changed nothing.
func refused(err error) bool {
	if err == nil {
		return false
	}
	kind := provider.As(err, true).Kind
	return kind == provider.Refused || kind == provider.Misplaced
}

// replace unassigns and assigns the addresses, and reverts that on a rejection. taken reports
// whether any was unassigned.
func (p *Provider) replace(ctx context.Context, self *identity, addresses []netip.Addr, from map[provider.Target][]netip.Addr, to provider.Target) (taken bool, err error) {
	freed := map[provider.Target][]netip.Addr{}
	for holder, some := range from {
		if err = p.change(ctx, self, "UnassignIpv6Addresses", "Ipv6Addresses", url.Values{"NetworkInterfaceId": {string(holder)}}, some, ""); err != nil {
			break
		}
		freed[holder] = some
	}
	if err == nil {
		err = p.assign6(ctx, self, addresses, to)
	}
	if err == nil || len(freed) == 0 {
		return len(freed) > 0, err
	}
	e := *provider.As(err, true)
	if e.Kind == provider.Uncertain { // the next move resolves it
		e.Partly = true
		e.Words = outbound.Words(e.Words + "; nobody may have " + strings.Join(provider.Texts(addresses), ", ") + " now")
		return true, &e
	}
	// The call was rejected, so return the addresses that were unassigned.
	for holder, some := range freed {
		words := fmt.Sprintf("; %s given back to %s", strings.Join(provider.Texts(some), ", "), holder)
		if back := p.assign6(ctx, self, some, holder); back != nil {
			e.Partly = true // the caller has to finish the move or take them back
			words = fmt.Sprintf("; %s is now unassigned, because returning it to %s failed (%v)", strings.Join(provider.Texts(some), ", "), holder, back)
		}
		e.Words = outbound.Words(e.Words + words)
	}
	return true, &e
}
