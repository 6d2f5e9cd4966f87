package push

import (
	"context"
	"fmt"
	"log/slog"
	"net/netip"
	"slices"
	"time"

	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/daemon/vrids"
	"github.com/keepmesh/keepmesh/internal/lan"
	"github.com/keepmesh/keepmesh/internal/util/xslices"
	"github.com/keepmesh/keepmesh/mesh"
	"github.com/keepmesh/keepmesh/netif"
)

const (
	// scanTime is how long a node begins probes of new addresses, at one a second. usageTime also
	// covers the tests of a host that has replied.
	scanTime, usageTime = 8 * time.Second, 25 * time.Second
	// silenceFor is how long an unanswered probe counts, so that a push does not repeat its plan's.
	silenceFor = 5 * time.Second
	// maxListenTime limits the wait for the adverts of a virtual router.
	maxListenTime = 10 * time.Second
)

// usageRequest asks a node whether other hosts on its LANs have some addresses.
type usageRequest struct {
	Addresses []newAddress `json:"addresses"`
}

// usageReply is the result of a usageRequest. A node probes only a part of a long list; see scan.
type usageReply struct {
	Local []netip.Addr  `json:"local,omitempty"` // this node has them already
	Used  []usedAddress `json:"used,omitempty"`
	// Shared means that a proxy or a host that may share an address has replied.
	Shared bool `json:"shared,omitempty"`
	// Silent are the addresses whose probe got no reply.
	Silent []netip.Addr `json:"silent,omitempty"`
	// Replied are the addresses whose probe got a reply.
	Replied []netip.Addr `json:"replied,omitempty"`
	// NoARP are the addresses whose interface has neither ARP nor neighbour discovery, such as lo. That
	// includes a LAN that is known to drop all probes.
	NoARP []netip.Addr `json:"no_arp,omitempty"`
	// Down are the addresses whose interface is down, so that silence would prove nothing. GapMS is the longest
	// vrrp_garp_interval or vrrp_gna_interval of the interfaces.
	Down  []netip.Addr `json:"down,omitempty"`
	GapMS int64        `json:"gap_ms,omitempty"`
}

// add adds a later reply of the same node, except for Used.
func (r *usageReply) add(later *usageReply) {
	r.Local = append(r.Local, later.Local...)
	r.Silent = append(r.Silent, later.Silent...)
	r.Replied = append(r.Replied, later.Replied...)
	r.NoARP = append(r.NoARP, later.NoARP...)
	r.Down = append(r.Down, later.Down...)
	r.Shared = r.Shared || later.Shared
	r.GapMS = max(r.GapMS, later.GapMS)
}

// mayBeShared reports whether a later reply for an address may be harmless.
func (r *usageReply) mayBeShared(a netip.Addr) bool { return r.Shared && !slices.Contains(r.Silent, a) }

// usedAddress is a new address that another host has.
type usedAddress struct {
	newAddress
	MAC       string `json:"mac"`
	IsGateway bool   `json:"is_gateway,omitempty"`
}

// usageProbe is a new address on the LAN where this node probes it.
type usageProbe struct {
	newAddress
	request   lan.Request
	isGateway bool
	last      lan.Record // the result of an earlier probe, if any
}

// replier identifies a host that has replied for an address of a virtual router.
type replier struct {
	mac     netif.MAC
	vrid    int
	sharers string // newAddress.Sharers, which differ between its addresses
}

// duplicateDetector finds other hosts on this node's LANs that have a new address, and tells them from
// members, proxies and real servers. It has no state of its own, since lan.Client keeps the results.
type duplicateDetector struct {
	log    *slog.Logger
	probes *lan.Client

	// The functions are those of Settings.
	last       func() ipc.Snapshot
	view       func() mesh.View
	gateways   func(dev string) []netip.Addr
	isLinkDown func(dev string) bool
	listen     func(ctx context.Context, interfaces []string, each func(vrids.Row)) error
}

// usage probes new addresses, and finds out who the hosts are that reply.
func (d *duplicateDetector) usage(ctx context.Context, q *usageRequest) *usageReply {
	ctx, cancel := context.WithTimeout(ctx, usageTime)
	defer cancel()
	probes, reply := d.usageProbes(q.Addresses)
	proxies := map[netif.MAC]bool{}
	allowed := map[replier]bool{}
	scanEnd := time.Now().Add(scanTime)
	for x := range xslices.Refs(probes) {
		if time.Now().After(scanEnd) {
			break
		}
		result, err := d.probeUsage(ctx, x.request)
		if err != nil {
			d.log.Debug("cannot probe a new address", "iface", x.Dev, "address", x.Prefix.Addr(), "err", err)
			continue
		}
		if !result.Replied() {
			reply.Silent = append(reply.Silent, x.Prefix.Addr())
			continue
		}
		for mac := range result.MACs {
			who := replier{mac, x.VRID, fmt.Sprint(x.Sharers)}
			// A gateway has its address even if it is also a proxy for others.
			if !x.isGateway && (allowed[who] || slices.Contains(result.Proxies, mac)) {
				reply.Shared = true
				continue
			}
			began := time.Now()
			isAllowed := d.mayReply(ctx, x, mac, proxies)
			if isUndecided := ctx.Err() != nil && !x.isGateway; isAllowed || isUndecided {
				allowed[who], reply.Shared = true, true
				scanEnd = scanEnd.Add(time.Since(began)) // the other addresses keep their time
				continue
			}
			reply.Used = append(reply.Used, usedAddress{newAddress: x.newAddress, MAC: mac.String(), IsGateway: x.isGateway})
		}
		if ctx.Err() == nil { // otherwise the test of the host was cut short, and the next round repeats it
			reply.Replied = append(reply.Replied, x.Prefix.Addr())
		}
	}
	return reply
}

// usageProbes returns the addresses that need a probe, with gateways first and then those that have
// waited longest. It also returns the reply for the other addresses.
func (d *duplicateDetector) usageProbes(addresses []newAddress) (probes []usageProbe, reply *usageReply) {
	reply = &usageReply{}
	snap := d.last()
	isLocal := localAddresses(&snap)
	isDown := map[string]bool{} // a snapshot may omit an interface that is not in use yet
	for l := range xslices.Refs(snap.Links) {
		isDown[l.Name] = !l.Up
	}
	gateways := map[string][]netip.Addr{}
	for _, a := range addresses {
		address := a.Prefix.Addr()
		if isLocal[address] {
			reply.Local = append(reply.Local, address)
			continue
		}
		if _, known := gateways[a.Dev]; !known && d.gateways != nil {
			gateways[a.Dev] = d.gateways(a.Dev)
		}
		if _, known := isDown[a.Dev]; !known && d.isLinkDown != nil {
			isDown[a.Dev] = d.isLinkDown(a.Dev)
		}
		x := usageProbe{newAddress: a, isGateway: slices.Contains(gateways[a.Dev], address)}
		x.request.Target = lan.Target{Dev: a.Dev, Addr: address, Held: true} // silence is the healthy result
		support := d.probes.Support(x.request.LAN())
		// As in RFC 5227, the probe comes from 0.0.0.0. Most proxies ignore such probes.
		x.request.FromZero = !x.isGateway && support != lan.ZeroDropped
		x.last = d.probes.Record(x.request.Target)
		isSilent := x.last.Newer(silenceFor) && !x.last.Replied()
		link := lan.Link(&snap, a.Dev)
		reply.GapMS = max(reply.GapMS, link.GapMS)
		switch {
		case link.NoARP, support == lan.AllDropped && !x.isGateway:
			reply.NoARP = append(reply.NoARP, address)
		case isDown[a.Dev]:
			reply.Down = append(reply.Down, address)
		case isSilent:
			reply.Silent = append(reply.Silent, address)
		case x.isGateway || !a.NoProbe:
			probes = append(probes, x)
		}
	}
	slices.SortStableFunc(probes, func(a, b usageProbe) int {
		switch {
		case a.isGateway == b.isGateway:
			return a.last.Sent.Compare(b.last.Sent)
		case a.isGateway:
			return -1
		}
		return 1
	})
	return probes, reply
}

// localAddresses returns the addresses of this node's interfaces and instances.
func localAddresses(snap *ipc.Snapshot) map[netip.Addr]bool {
	local := virtualAddresses(snap)
	for l := range xslices.Refs(snap.Links) {
		for _, p := range l.Prefixes() {
			local[p.Addr()] = true
		}
	}
	return local
}

// virtualAddresses returns the addresses of this node's instances.
func virtualAddresses(snap *ipc.Snapshot) map[netip.Addr]bool {
	local := map[netip.Addr]bool{}
	for i := range xslices.Refs(snap.Instances) {
		for text := range i.Addresses {
			if p, err := netip.ParsePrefix(text); err == nil {
				local[p.Addr()] = true
			}
		}
	}
	return local
}

// probeUsage sends one urgent probe. It also accepts a reply that is delayed or broadcast.
func (d *duplicateDetector) probeUsage(ctx context.Context, r lan.Request) (lan.Record, error) {
	r.Urgent = true
	r.Slow = true
	r.AnyClaim = true
	return d.probes.Probe(ctx, r)
}

// mayReply reports whether a host that has replied for a new address is no reason to refuse it,
// because it is a member, a proxy, a router of the same virtual router or a real server. proxies
// caches the hosts that have proved to be one.
func (d *duplicateDetector) mayReply(ctx context.Context, x *usageProbe, mac netif.MAC, proxies map[netif.MAC]bool) bool {
	virtualMAC := lan.VirtualMAC(&ipc.InstanceStatus{Family: x.Family, VRID: x.VRID})
	if mac == netif.MAC(virtualMAC) || d.isMemberMAC(mac) || slices.Contains(ownMACs(), mac) {
		return true
	}
	if !x.isGateway && (proxies[mac] || d.isProxy(ctx, x, mac)) {
		proxies[mac] = true
		return true
	}
	senders, isAdvertised := d.hearRouter(ctx, &x.newAddress)
	if isAdvertised {
		return true
	}
	return slices.ContainsFunc(slices.Concat(senders, x.Sharers), func(a netip.Addr) bool {
		result, err := d.probeUsage(ctx, lan.Request{Dev: x.Dev, Addr: a})
		// A gateway may reply as a proxy for hosts behind it.
		isRouted := x.isGateway && !slices.Contains(senders, a)
		return err == nil && result.MACs[mac] > 0 && !isRouted
	})
}

// isMemberMAC reports whether a running member has published a MAC address as its own. Such a member
// reports its host addresses itself.
func (d *duplicateDetector) isMemberMAC(mac netif.MAC) bool {
	for n := range xslices.Refs(d.view().Nodes) {
		if isPresent(n) && slices.Contains(slices.Concat(n.Digest.Wire.MACs, n.Digest.Wire.OtherMACs), mac.String()) {
			return true
		}
	}
	return false
}

// hearRouter listens for the adverts of an address's virtual router. It returns their senders, and
// reports whether one lists the address.
func (d *duplicateDetector) hearRouter(ctx context.Context, a *newAddress) (senders []netip.Addr, isAdvertised bool) {
	if a.VRID == 0 || d.listen == nil {
		return nil, false
	}
	interval := max(time.Duration(a.AdvertMS)*time.Millisecond, time.Second)
	ctx, cancel := context.WithTimeout(ctx, min(interval*5/2, maxListenTime))
	defer cancel()
	err := d.listen(ctx, []string{a.Dev}, func(advert vrids.Row) {
		if advert.Family != a.Family || advert.VRID != a.VRID {
			return
		}
		if slices.Contains(advert.Addresses, a.Prefix.Addr()) {
			isAdvertised = true
			cancel()
		}
		if !advert.Own && len(senders) < maxSharers && !slices.Contains(senders, advert.Sender) {
			senders = append(senders, advert.Sender)
		}
	})
	if err != nil {
		d.log.Debug("cannot listen for adverts", "iface", a.Dev, "err", err)
	}
	return senders, isAdvertised
}
