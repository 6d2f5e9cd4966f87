package hetzner

import (
	"context"
	"fmt"
	"net/http"
	"net/netip"
	"slices"
	"strconv"

	"github.com/keepmesh/keepmesh/internal/cloud/provider"
)

// This file moves alias IPs in a private network. The API only replaces a server's whole list, so a
// move takes two calls, and the address is unassigned between them.

const (
	changeAliases = "change_alias_ips"
	// maxAliases is Hetzner's limit of alias IPs for a server.
	maxAliases = 5
)

// split separates the alias IPs from the floating IPs.
func (p *Provider) split(addresses []netip.Addr) (floating, aliases []netip.Addr) {
	for _, a := range addresses {
		if p.network != 0 && a.Is4() && a.IsPrivate() {
			aliases = append(aliases, a)
		} else {
			floating = append(floating, a)
		}
	}
	return floating, aliases
}

// attachment is a server's membership in a private network.
type attachment struct {
	Network int64        `json:"network"`
	IP      netip.Addr   `json:"ip"`
	Aliases []netip.Addr `json:"alias_ips"`
}

// attachments returns the servers of the private network.
func (p *Provider) attachments(ctx context.Context) (map[provider.Target]attachment, error) {
	const name = "list of servers"
	all := map[provider.Target]attachment{}
	for page := 1; page <= maxPages; {
		var reply struct {
			Servers []struct {
				ID       int64        `json:"id"`
				Networks []attachment `json:"private_net"`
			} `json:"servers"`
			Meta meta `json:"meta"`
		}
		if err := p.call(ctx, name, http.MethodGet, fmt.Sprintf("/servers?per_page=%d&page=%d", perPage, page), nil, &reply); err != nil {
			return nil, err
		}
		for _, s := range reply.Servers {
			for _, n := range s.Networks {
				if n.Network == p.network {
					all[provider.Target(strconv.FormatInt(s.ID, 10))] = n
				}
			}
		}
		if reply.Meta.Pagination.Next <= page {
			return all, nil
		}
		page = reply.Meta.Pagination.Next
	}
	return nil, &provider.Error{Kind: provider.Refused, Call: name, Words: fmt.Sprintf("this project has more than %d", perPage*maxPages)}
}

// usable verifies that a server can have the addresses as aliases.
func (p *Provider) usable(servers map[provider.Target]attachment, addresses []netip.Addr, to provider.Target) error {
	if _, attached := servers[to]; !attached {
		return &provider.Error{Kind: provider.Refused, Words: fmt.Sprintf("server %s is not attached to network %d", to, p.network)}
	}
	for id, s := range servers {
		if slices.Contains(addresses, s.IP) {
			return &provider.Error{Kind: provider.Refused, Words: fmt.Sprintf("%s is the main address of server %s, which cannot move; choose another address", s.IP, id)}
		}
	}
	own := servers[to]
	if missing := len(own.lacks(addresses)); missing > 0 && len(own.Aliases)+missing > maxAliases {
		return &provider.Error{Kind: provider.Refused, Words: fmt.Sprintf("server %s has no free address slot, because it would need %d alias IPs and Hetzner allows %d; remove some",
			to, len(own.Aliases)+missing, maxAliases)}
	}
	return nil
}

// lacks returns the addresses that are not among the server's aliases.
func (a attachment) lacks(addresses []netip.Addr) []netip.Addr {
	return slices.DeleteFunc(slices.Clone(addresses), func(ip netip.Addr) bool { return slices.Contains(a.Aliases, ip) })
}

func (p *Provider) readAliases(ctx context.Context, addresses []netip.Addr) ([]provider.Place, error) {
	servers, err := p.attachments(ctx)
	if err != nil {
		return nil, err
	}
	places := make([]provider.Place, len(addresses))
	for n, a := range addresses {
		places[n] = provider.Place{Address: a, Known: true}
		for id, s := range servers {
			if slices.Contains(s.Aliases, a) {
				places[n].At = id
			}
		}
	}
	return places, nil
}

// moveAliases removes the addresses from their servers and adds them to another. Other aliases
// stay. If time runs out, the error is Busy, and the next call continues.
func (p *Provider) moveAliases(ctx context.Context, addresses []netip.Addr, to provider.Target) error {
	select { // two instances must not overwrite each other's changes to a list
	case p.editing <- struct{}{}:
		defer func() { <-p.editing }()
	case <-ctx.Done():
		return &provider.Error{Kind: provider.Busy, Call: changeAliases, Words: "another move is still running"}
	}
	servers, err := p.attachments(ctx)
	if err == nil {
		err = p.usable(servers, addresses, to)
	}
	if err != nil {
		return err
	}
	var steps []error
	for id, s := range servers {
		rest := slices.DeleteFunc(slices.Clone(s.Aliases), func(a netip.Addr) bool { return slices.Contains(addresses, a) })
		if id == to || len(rest) == len(s.Aliases) {
			continue
		}
		err := p.setAliases(ctx, id, rest)
		if steps = append(steps, err); err != nil {
			return provider.Join(steps...)
		}
	}
	if missing := servers[to].lacks(addresses); len(missing) > 0 {
		steps = append(steps, p.setAliases(ctx, to, slices.Concat(servers[to].Aliases, missing)))
	}
	return provider.Join(steps...)
}

// setAliases replaces a server's list, and waits for the action.
func (p *Provider) setAliases(ctx context.Context, server provider.Target, aliases []netip.Addr) error {
	var reply struct {
		Action action `json:"action"`
	}
	body := map[string]any{"network": p.network, "alias_ips": provider.Texts(aliases)}
	if err := p.call(ctx, changeAliases, http.MethodPost, "/servers/"+string(server)+"/actions/"+changeAliases, body, &reply); err != nil {
		return err
	}
	a := p.await(ctx, &reply.Action)
	if a.running() {
		return &provider.Error{Kind: provider.Busy, Partly: true, Call: changeAliases, Words: "the action on server " + string(server) + " is still running"}
	}
	return a.failure(changeAliases)
}
