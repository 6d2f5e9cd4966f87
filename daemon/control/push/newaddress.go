package push

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"net/netip"
	"slices"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/daemon/control/host"
	"github.com/keepmesh/keepmesh/daemon/effects"
	"github.com/keepmesh/keepmesh/daemon/translate"
	"github.com/keepmesh/keepmesh/internal/xslices"
	"github.com/keepmesh/keepmesh/mesh"
)

// newAddress is an address that a push gives to a node, and that no member is known to have.
type newAddress struct {
	Prefix netip.Prefix `json:"prefix"`
	Dev    string       `json:"dev"`
	// Instance is the name of its instance, and Family, VRID and AdvertMS describe that. All are zero
	// for a static address.
	Instance string `json:"instance,omitempty"`
	Family   int    `json:"family,omitempty"`
	VRID     int    `json:"vrid,omitempty"`
	AdvertMS int64  `json:"advert_ms,omitempty"`
	// Sharers are hosts that may have the address too: unicast peers and real servers.
	Sharers []netip.Addr `json:"sharers,omitempty"`
	// NoProbe means that probes prove nothing there (lan_probe off, or a cloud), except for a gateway.
	NoProbe bool `json:"no_probe,omitempty"`
}

// maxSharers limits the unicast peers and real servers that are probed for one address.
const maxSharers = 8

// addressChecker decides for the whole cluster whether the addresses that a push adds are free.
type addressChecker struct {
	name     string // of this node
	hosts    *hostAddressCache
	detector *duplicateDetector
	peers    *peerClient

	// The functions are those of Settings.
	view func() mesh.View
	text func() Text
}

// newAddressCheck is the result for a push none of whose new addresses is known to be in use.
type newAddressCheck struct {
	unused   []string // those for which any later reply from another host is a duplicate IP, sorted
	unprobed int      // how many no node has probed, although the configuration allows probes
}

// checkNewAddresses has the nodes probe the addresses that a push adds, and returns an error if
// another host has one. Nodes up to capability 8 may lack the route, and then probe nothing. With
// force, no node probes.
func (k *addressChecker) checkNewAddresses(ctx context.Context, routers []effects.Router, force bool) (out newAddressCheck, err error) {
	if force {
		return out, nil
	}
	meshConf := cmp.Or(k.text().Mesh, &config.Mesh{})
	if err := k.checkHostAddresses(ctx, routers, meshConf); err != nil {
		return out, err
	}
	requests := usageRequests(routers, gossipedAddresses(k.view()), meshConf)
	names := slices.Sorted(maps.Keys(requests))
	ctx, cancel := context.WithTimeout(ctx, usageTime+pollTime)
	defer cancel()
	replies := host.Parallel(names, func(name string) *usageReply {
		if name == k.name {
			return k.detector.usage(ctx, requests[name])
		}
		n, err := memberNamed(k.view(), name)
		if err != nil {
			return nil
		}
		ctx, cancel := whileMember(ctx, k.view, n.UUID)
		defer cancel()
		var reply usageReply
		if k.peers.call(ctx, n, "/v1/config/usage", requests[name], &reply) != nil {
			return nil
		}
		return &reply
	})
	local := map[netip.Addr]bool{}
	for _, reply := range replies {
		if reply != nil {
			for _, a := range reply.Local {
				local[a] = true
			}
		}
	}
	for n, reply := range replies {
		if reply == nil {
			continue
		}
		for _, x := range reply.Used {
			if !local[x.Prefix.Addr()] {
				return out, x.refusal(names[n])
			}
		}
		for _, a := range requests[names[n]].Addresses {
			isShared := slices.ContainsFunc(replies, func(r *usageReply) bool { return r != nil && r.mayBeShared(a.Prefix.Addr()) })
			if !isShared && !local[a.Prefix.Addr()] && !a.NoProbe {
				out.unused = append(out.unused, a.Prefix.Addr().String())
			}
		}
	}
	slices.Sort(out.unused)
	out.unused = slices.Compact(out.unused)
	out.unprobed = countUnprobed(requests, replies, local)
	return out, nil
}

// countUnprobed returns how many of the requested addresses no node has probed. local are those of the members.
func countUnprobed(requests map[string]*usageRequest, replies []*usageReply, local map[netip.Addr]bool) int {
	unprobed := map[netip.Addr]bool{}
	for _, q := range requests {
		for _, a := range q.Addresses {
			address := a.Prefix.Addr()
			isProbed := slices.ContainsFunc(replies, func(r *usageReply) bool { return r.hasProbed(address) })
			hasNoARP := slices.ContainsFunc(replies, func(r *usageReply) bool { return r != nil && slices.Contains(r.NoARP, address) })
			if !isProbed && !local[address] && !a.NoProbe && !hasNoARP {
				unprobed[address] = true
			}
		}
	}
	return len(unprobed)
}

// subject names the address in a message.
func (a *newAddress) subject() string {
	if a.Instance == "" {
		return "static address " + a.Prefix.Addr().String()
	}
	return fmt.Sprintf("virtual address %s of %s", a.Prefix.Addr(), a.Instance)
}

// refusal returns the error with which a push is refused. node is the one that got the reply.
func (x *usedAddress) refusal(node string) error {
	owner := "another host"
	if x.IsGateway {
		owner = "the gateway"
	}
	return fmt.Errorf("%s is already in use by %s (%s, seen by %s on %s). Taking it would make a duplicate IP and cut that host off. "+
		"Choose an address that no host uses, or use --force to push anyway", x.subject(), owner, x.MAC, node, x.Dev)
}

// gossipedAddresses returns the own and the virtual addresses of the live members. Their files would
// not do, since those may have been edited without a reload.
func gossipedAddresses(view mesh.View) map[netip.Addr]bool {
	known := map[netip.Addr]bool{}
	for n := range xslices.Refs(view.Nodes) {
		if !isPresent(n) {
			continue
		}
		for _, a := range host.AdvertSources(n) {
			known[a] = true
		}
		for _, a := range host.APIAddrs(n) {
			known[a.Addr()] = true
		}
		for i := range xslices.Refs(n.Digest.Instances) {
			for _, p := range i.VIPPrefixes() {
				known[p.Addr()] = true
			}
		}
	}
	return known
}

// usageRequests returns the request for each node that gets unknown addresses, by name. The lists
// begin at different addresses, so that the nodes together probe more of them in the same time.
func usageRequests(routers []effects.Router, known map[netip.Addr]bool, meshConf *config.Mesh) map[string]*usageRequest {
	requests := map[string]*usageRequest{}
	for _, r := range routers {
		if r.Keeps != effects.Reached || r.Next == nil || requests[r.Name] != nil {
			continue
		}
		if list := newAddresses(r.Next, known, meshConf); len(list) > 0 {
			requests[r.Name] = &usageRequest{Addresses: list}
		}
	}
	for n, name := range slices.Sorted(maps.Keys(requests)) {
		list := requests[name].Addresses
		first := n * len(list) / len(requests)
		requests[name].Addresses = slices.Concat(list[first:], list[:first])
	}
	return requests
}

// newAddresses returns the virtual and static addresses of a node's configuration that are not known.
func newAddresses(c *config.Config, known map[netip.Addr]bool, meshConf *config.Mesh) (list []newAddress) {
	translated, _ := translate.VRRP(c, meshConf)
	for n, i := range c.Instances {
		for _, a := range i.Addresses() {
			if known[a.Prefix.Addr()] {
				continue
			}
			list = append(list, newAddress{
				Prefix: a.Prefix, Dev: cmp.Or(a.Dev, i.Interface, c.Global.DefaultInterface),
				Instance: i.Name, Family: int(i.Family), VRID: i.VRID, AdvertMS: i.AdvertInterval.Milliseconds(),
				Sharers: sharersOf(c, i, a.Prefix.Addr()), NoProbe: translated.Instances[n].LANProbe == config.Off,
			})
		}
	}
	for _, a := range c.StaticAddresses {
		if !known[a.Prefix.Addr()] {
			list = append(list, newAddress{Prefix: a.Prefix, Dev: cmp.Or(a.Dev, c.Global.DefaultInterface), NoProbe: meshConf.LANProbe == config.Off})
		}
	}
	return list
}

// sharersOf returns the unicast peers of an instance, and the real servers behind one of its
// addresses, which have that address too under direct routing.
func sharersOf(c *config.Config, i *config.Instance, address netip.Addr) (hosts []netip.Addr) {
	add := func(a netip.Addr) {
		if len(hosts) < maxSharers && !slices.Contains(hosts, a) {
			hosts = append(hosts, a)
		}
	}
	for _, peer := range i.UnicastPeers {
		add(peer.Addr)
	}
	for _, v := range c.VirtualServers {
		if v.Addr != address {
			continue
		}
		for _, server := range v.RealServers {
			if server.Addr != address {
				add(server.Addr)
			}
		}
	}
	return hosts
}
