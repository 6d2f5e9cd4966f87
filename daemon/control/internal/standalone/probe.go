package standalone

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"time"

	"github.com/keepmesh/keepmesh/daemon/clock"
	"github.com/keepmesh/keepmesh/daemon/control/cloud/traffic"
	"github.com/keepmesh/keepmesh/daemon/control/lan"
	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/internal/phrase"
	"github.com/keepmesh/keepmesh/internal/xslices"
)

// This file looks for another holder before a node serves without a majority.

const (
	// holderSearchTime limits the probes, of which a port allows about one a second.
	holderSearchTime = 15 * time.Second
	routedProbeTime  = time.Second // the timeout for an address that a cloud provider routes
	// advertWaitTime is how long the last advert of a host that has just died may take to expire.
	advertWaitTime = 5 * time.Second

	holderRemedy = "; stop that host, or add --force to accept two holders"
)

// holderProbe is an address that another host may answer for.
type holderProbe struct {
	lan.Target
	instance *ipc.InstanceStatus
	place    int // among the addresses of the instance
}

// findHolders returns an error if another host answers for an address that needs a lease, and a warning
// about the addresses that it could not probe.
func (s *Service) findHolders(ctx context.Context, snap *ipc.Snapshot) (warnings []string, err error) {
	if err := s.findAdvertiser(ctx, snap); err != nil {
		return nil, err
	}
	search, cancel := context.WithTimeout(ctx, holderSearchTime)
	defer cancel()
	var skipped []string
	for _, x := range holderProbes(snap) {
		switch holder, isKnown := s.probe(search, snap, &x); {
		case holder != "":
			return nil, fmt.Errorf("%s answers for %s (%s)"+holderRemedy, holder, x.Addr, x.instance.Name)
		case !isKnown:
			skipped = append(skipped, x.Addr.String())
		}
	}
	if len(skipped) > 0 {
		warnings = append(warnings, "could not probe whether another host answers for "+phrase.Abridged(skipped))
	}
	return warnings, ctx.Err()
}

// findAdvertiser returns an error if another router keeps advertising an instance that needs a lease.
func (s *Service) findAdvertiser(ctx context.Context, snap *ipc.Snapshot) error {
	isAdvertised := func(i ipc.InstanceStatus) bool { return needsLease(i) && i.Advertiser() != "" }
	for end := time.Now().Add(advertWaitTime); ; {
		at := slices.IndexFunc(snap.Instances, isAdvertised)
		if at < 0 {
			return nil
		}
		if time.Now().After(end) || !clock.Wait(ctx, standalonePoll) {
			i := &snap.Instances[at]
			return fmt.Errorf("another host answers for %s, because %s sends its adverts"+holderRemedy, i.Name, i.Advertiser())
		}
		next, err := s.proc.Snapshot(ctx)
		if err != nil {
			return err
		}
		snap = &next
	}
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

// probe describes the host that answers for an address, if any. isKnown is false if no probe could be sent.
func (s *Service) probe(ctx context.Context, snap *ipc.Snapshot, x *holderProbe) (holder string, isKnown bool) {
	switch {
	case ctx.Err() != nil:
		return "", false
	case x.instance.Routed:
		link := lan.Link(snap, x.Dev)
		isLocal := slices.ContainsFunc(link.Prefixes(), func(p netip.Prefix) bool { return p.Addr() == x.Addr })
		if isLocal || x.Held { // this host would answer
			return "", false
		}
		ctx, cancel := context.WithTimeout(ctx, routedProbeTime)
		defer cancel()
		return phrase.Either(traffic.Answers(ctx, netip.AddrPortFrom(x.Addr, uint16(s.set.Mesh().Port)), x.Dev), "another host", ""), true
	case x.instance.Unasked:
		return "", false
	}
	support := s.set.LAN.Support(x.LAN())
	record, err := s.set.LAN.Probe(ctx, lan.Request{Target: x.Target, FromZero: support != lan.ZeroDropped, Urgent: true, Slow: true, AnyClaim: true})
	if err != nil {
		return "", false
	}
	own, _ := net.Interfaces() // without the list, a reply of this host is a reason to refuse
	for mac := range record.MACs {
		// A second interface on the LAN replies for a held address.
		isOwn := x.Held && slices.ContainsFunc(own, func(l net.Interface) bool { return l.HardwareAddr.String() == mac.String() })
		if !isOwn {
			return "the host " + mac.String(), true
		}
	}
	return "", support != lan.AllDropped
}
