package push

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"net/netip"
	"slices"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/daemon/client"
	"github.com/keepmesh/keepmesh/daemon/versions"
	"github.com/keepmesh/keepmesh/internal/push/effects"
	"github.com/keepmesh/keepmesh/internal/service/host"
	"github.com/keepmesh/keepmesh/internal/settings/translate"
	"github.com/keepmesh/keepmesh/internal/util/xslices"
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
	scans    scanState

	// The functions are those of Settings.
	view func() mesh.View
	text func() Text
}

// newAddressCheck is the result for a push none of whose new addresses is known to be in use.
type newAddressCheck struct {
	unused   []string // those for which any later reply from another host is a duplicate IP, sorted
	unprobed int      // how many have no probe, in a rollback or because their interface is down on all nodes
}

// scanOptions describe the request for which addresses are probed.
type scanOptions struct {
	versions.Options
	hash      string // configstore.TextHash of the configuration
	isPlan    bool
	isPlanned bool // see client.ConfigPush.Planned
}

// checkNewAddresses has the nodes probe the addresses that a push adds. It returns an error if another host
// has one, or if they cannot all be probed. With Force, no node probes.
func (k *addressChecker) checkNewAddresses(ctx context.Context, routers []effects.Router, opt *scanOptions) (out newAddressCheck, err error) {
	if opt.Force {
		return out, nil
	}
	meshConf := cmp.Or(k.text().Mesh, &config.Mesh{})
	if err := k.checkHostAddresses(ctx, routers, meshConf); err != nil {
		return out, err
	}
	s := &scan{
		requests: usageRequests(routers, gossipedAddresses(k.view()), meshConf), send: k.send,
		replies: map[string]*usageReply{}, failed: map[probeTask]bool{},
	}
	switch {
	case opt.SkipProbes:
		return out, s.survey(ctx)
	case opt.Rollback:
		_, err = s.round(ctx, s.requests)
	default:
		err = k.probeAll(ctx, s, opt)
	}
	if err != nil {
		return out, err
	}
	return newAddressCheck{unused: s.unused(), unprobed: len(s.pending())}, nil
}

// probeAll probes every address that has no result from the plan of the push.
func (k *addressChecker) probeAll(ctx context.Context, s *scan, opt *scanOptions) error {
	planned := k.scans.takePlan(opt.hash)
	if err := s.survey(ctx); err != nil {
		return err
	}
	// The plan of another command may be minutes old, so a short list is probed again.
	if !opt.isPlan && (opt.isPlanned || len(s.pending()) > shortList) {
		s.add(planned)
	}
	defer k.scans.endProgress(s)
	err := s.probeAll(ctx, func(p client.ProbeProgress) {
		p.Hash = opt.hash
		k.scans.setProgress(s, p)
	})
	if err == nil && opt.isPlan {
		k.scans.keepPlan(opt.hash, s.replies)
	}
	return err
}

// send implements scan.send.
func (k *addressChecker) send(ctx context.Context, requests map[string]*usageRequest) map[string]*usageReply {
	ctx, cancel := context.WithTimeout(ctx, usageTime+pollTime)
	defer cancel()
	names := slices.Collect(maps.Keys(requests))
	replies := map[string]*usageReply{}
	for n, reply := range host.Parallel(names, func(name string) *usageReply { return k.usageOn(ctx, name, requests[name]) }) {
		if reply != nil {
			replies[names[n]] = reply
		}
	}
	return replies
}

// usageOn sends a request to a node, which may be this one. It returns nil if there is no reply.
func (k *addressChecker) usageOn(ctx context.Context, name string, q *usageRequest) *usageReply {
	if name == k.name {
		return k.detector.usage(ctx, q)
	}
	n, err := memberNamed(k.view(), name)
	if err != nil {
		return nil
	}
	ctx, cancel := whileMember(ctx, k.view, n.UUID)
	defer cancel()
	var reply usageReply
	if k.peers.call(ctx, n, "/v1/config/usage", q, &reply) != nil {
		return nil
	}
	return &reply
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
	parents := map[string]string{} // a VMAC may not exist yet, so its address is probed on the parent
	for _, i := range translated.Instances {
		for _, v := range i.Virtuals {
			parents[v.Name] = v.Parent
		}
	}
	for n, i := range c.Instances {
		for _, a := range i.Addresses() {
			if known[a.Prefix.Addr()] {
				continue
			}
			dev := cmp.Or(a.Dev, i.Interface, c.Global.DefaultInterface)
			list = append(list, newAddress{
				Prefix: a.Prefix, Dev: cmp.Or(parents[dev], dev),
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
