package standalone

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"time"

	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/internal/cloud/traffic"
	"github.com/keepmesh/keepmesh/internal/cluster/standalone/waiver"
	"github.com/keepmesh/keepmesh/internal/lan"
	"github.com/keepmesh/keepmesh/internal/util/clock"
	"github.com/keepmesh/keepmesh/internal/util/phrase"
	"github.com/keepmesh/keepmesh/internal/util/xslices"
)

// This file looks for another holder before a node serves without a majority.

const (
	// holderSearchTime limits the probes, of which a port allows about one a second.
	holderSearchTime = 15 * time.Second
	routedProbeTime  = time.Second // the timeout for an address that a cloud provider routes
	// advertWaitTime is how long the last advert of a host that has just died may take to expire.
	advertWaitTime = 5 * time.Second
)

// holderProbe is an address that another host may answer for.
type holderProbe struct {
	lan.Target
	instance *ipc.InstanceStatus
	place    int // among the addresses of the instance
}

// routedHolder is the ID of a host that answers for a routed address, whose MAC address is unknown.
const routedHolder = "routed"

// search is the result of findHolders.
type search struct {
	holders []string // as waiver.Rival.ID
	first   string   // describes the first holder
	skipped []string // the addresses that could not be probed
}

func (x *search) add(id, text string) {
	if !slices.Contains(x.holders, id) {
		x.holders = append(x.holders, id)
	}
	x.first = cmp.Or(x.first, text)
}

func (x *search) warnings() []string {
	if len(x.skipped) == 0 {
		return nil
	}
	return []string{"could not probe whether another host answers for " + phrase.Abridged(x.skipped)}
}

// findHolders searches for other hosts that advertise or answer for an address that needs a lease. It stops
// at the first one, unless all are wanted.
func (s *Service) findHolders(ctx context.Context, c *activeConfig, snap *ipc.Snapshot, all bool) (*search, error) {
	isAdvertised := func(i ipc.InstanceStatus) bool { return needsLease(i) && i.Advertiser() != "" }
	end := time.Now().Add(advertWaitTime)
	for !all && slices.ContainsFunc(snap.Instances, isAdvertised) && time.Now().Before(end) && clock.Wait(ctx, waiver.PollInterval) {
		next, err := s.proc.Snapshot(ctx)
		if err != nil {
			return nil, err
		}
		snap = &next
	}
	found := new(search)
	for i := range xslices.Refs(snap.Instances) {
		if isAdvertised(*i) {
			found.add(i.Advertiser(), fmt.Sprintf("another host answers for %s, because %s sends its adverts", i.Name, i.Advertiser()))
		}
	}
	probing, cancel := context.WithTimeout(ctx, holderSearchTime)
	defer cancel()
	for _, x := range holderProbes(snap) {
		if len(found.holders) > 0 && !all {
			break
		}
		holders, isKnown := s.probe(probing, c, snap, &x)
		for _, id := range holders {
			found.add(id, fmt.Sprintf("%s answers for %s (%s)", phrase.Either(id == routedHolder, "another host", "the host "+id), x.Addr, x.instance.Name))
		}
		if !isKnown {
			found.skipped = append(found.skipped, x.Addr.String())
		}
	}
	return found, ctx.Err()
}

// holderProbes lists the addresses that need a lease. The first of each instance goes first, in case the time runs out.
func holderProbes(snap *ipc.Snapshot) (out []holderProbe) {
	for i := range xslices.Refs(snap.Instances) {
		if !needsLease(*i) {
			continue
		}
		place := 0
		for text, dev := range i.Addresses {
			if dev == "" || dev == i.Interface {
				dev = lan.Outside(snap, i).Interface
			}
			if a, err := netip.ParseAddr(phrase.BareAddress(text)); err == nil {
				out = append(out, holderProbe{lan.Target{Dev: dev, Addr: a, Held: i.IsMaster()}, i, place})
				place++
			}
		}
	}
	slices.SortStableFunc(out, func(a, b holderProbe) int { return a.place - b.place })
	return out
}

// probe returns the IDs of the hosts that answer for an address. isKnown is false if no probe could be sent.
func (s *Service) probe(ctx context.Context, c *activeConfig, snap *ipc.Snapshot, x *holderProbe) (holders []string, isKnown bool) {
	switch {
	case ctx.Err() != nil:
		return nil, false
	case x.instance.Routed:
		link := lan.Link(snap, x.Dev)
		isLocal := slices.ContainsFunc(link.Prefixes(), func(p netip.Prefix) bool { return p.Addr() == x.Addr })
		if isLocal || x.Held { // this host would answer
			return nil, false
		}
		ctx, cancel := context.WithTimeout(ctx, routedProbeTime)
		defer cancel()
		return phrase.Either(traffic.Answers(ctx, netip.AddrPortFrom(x.Addr, uint16(c.mesh.Port)), x.Dev), []string{routedHolder}, nil), true
	case x.instance.Unasked:
		return nil, false
	}
	support := s.set.LAN.Support(x.LAN())
	record, err := s.set.LAN.Probe(ctx, lan.Request{Target: x.Target, FromZero: support != lan.ZeroDropped, Urgent: true, Slow: true, AnyClaim: true})
	if err != nil {
		return nil, false
	}
	own, _ := net.Interfaces() // without the list, a reply of this host is a reason to refuse
	for mac := range record.MACs {
		// A second interface on the LAN replies for a held address.
		isOwn := x.Held && slices.ContainsFunc(own, func(l net.Interface) bool { return l.HardwareAddr.String() == mac.String() })
		if !isOwn {
			holders = append(holders, mac.String())
		}
	}
	return holders, support != lan.AllDropped
}
