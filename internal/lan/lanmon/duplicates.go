package lanmon

import (
	"context"
	"maps"
	"net/netip"
	"slices"
	"time"

	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/internal/lan"
	"github.com/keepmesh/keepmesh/netif"
)

// findDuplicates checks the replies to a probe for hosts that should not have the address. A new
// duplicate is recorded only if it is not a proxy and replies again.
func (s *portScan) findDuplicates(ctx context.Context, g *segment, a netip.Addr, h *holderState, r *lan.Record) error {
	first := r.Sent
	others, err := s.unexpected(ctx, g, a, h, r)
	if err == nil && h.onLAN {
		s.forgetExpected(g, a, r, others)
	}
	var fresh []lan.Duplicate
	for _, x := range others {
		if s.isKnownDuplicate(g, a, x) {
			s.addDuplicate(g, a, x, h, first)
		} else {
			fresh = append(fresh, x)
		}
	}
	if err != nil || len(fresh) == 0 {
		return err
	}
	if now, known := s.currentHolder(ctx, g, a, true); !known || now != *h {
		return nil // the address has just moved
	}
	s.readLocalMACs() // an interface of this host may be new
	fresh = slices.DeleteFunc(fresh, func(x lan.Duplicate) bool { return s.isOwnReply(h, x.MAC) })
	mayBeProxies := slices.DeleteFunc(slices.Clone(fresh), func(x lan.Duplicate) bool { return s.isOwn(x.MAC) })
	if err := s.findProxies(ctx, g, a, mayBeProxies); err != nil {
		return err
	}
	probes := 1
	if slices.ContainsFunc(fresh, func(x lan.Duplicate) bool { return x.Twice }) {
		probes = twinProbes
	}
	for range probes {
		if fresh = slices.DeleteFunc(fresh, func(x lan.Duplicate) bool { return s.isProxy(x.MAC) }); len(fresh) == 0 {
			return nil
		}
		again, err := s.probeFloating(ctx, g, a, h)
		if err != nil {
			return err
		}
		fresh = slices.DeleteFunc(fresh, func(x lan.Duplicate) bool { return again.MACs[x.MAC] <= boolToInt(x.Twice) })
	}
	if now, known := s.currentHolder(ctx, g, a, true); known && now == *h {
		for _, x := range fresh {
			if !s.mayHaveHeld(ctx, g, a, x, first) {
				s.addDuplicate(g, a, x, h, first)
			}
		}
	}
	return nil
}

// isOwnReply reports whether a reply may come from this host. With use_vmac, a holder whose adverts do not
// arrive shows only by the virtual MAC address, which a backup has too.
func (s *portScan) isOwnReply(h *holderState, mac netif.MAC) bool {
	isUnheardHolder := mac == h.virtual && !h.here && !h.holder.IsValid()
	return s.isOwn(mac) && !isUnheardHolder
}

// mayHaveHeld reports whether a duplicate is a member that may have been the holder at some time since
// the first probe. The address may have moved there and back between two snapshots.
func (s *portScan) mayHaveHeld(ctx context.Context, g *segment, a netip.Addr, x lan.Duplicate, first time.Time) bool {
	s.mu.Lock()
	member := s.memberByMAC[x.MAC]
	s.mu.Unlock()
	if member == "" || x.Twice {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, moveTime)
	defer cancel()
	snap, err := s.proc.Snapshot(ctx)
	i := snap.Named(g.instanceOf[a])
	if err != nil || i == nil {
		return true
	}
	window := time.Since(first) + moveTime
	return time.Since(i.Since) < window || slices.ContainsFunc(i.Heard, func(h ipc.Heard) bool {
		return g.members[h.SourceAddr().WithZone("")] == member && h.AgeMS < window.Milliseconds()
	})
}

// unexpected returns the hosts other than the holder that have replied. If the holder's MAC
// addresses are unknown or do not explain the replies, it probes the holder's own address.
func (s *portScan) unexpected(ctx context.Context, g *segment, a netip.Addr, h *holderState, r *lan.Record) ([]lan.Duplicate, error) {
	holder := lan.Target{Dev: g.dev, Addr: h.holder}
	isOwn := func(mac netif.MAC) bool { return s.isOwnReply(h, mac) }
	compare := func(holderReply lan.Record) []lan.Duplicate {
		others := lan.Tally{a: r.MACs, h.holder: holderReply.MACs}.Duplicates(a, &lan.Expected{Own: isOwn, Holder: h.holder, Virtual: h.virtual})
		return slices.DeleteFunc(others, func(x lan.Duplicate) bool { return s.isProxy(x.MAC) })
	}
	holderReply := s.lan.Record(holder)
	others := compare(holderReply)
	explained := holderReply.Replied() && !slices.ContainsFunc(others, func(x lan.Duplicate) bool { return !s.isKnownDuplicate(g, a, x) })
	if !h.holder.IsValid() || explained || holderReply.Newer(retestEvery) && !holderReply.Replied() {
		return others, nil
	}
	// Only from 0.0.0.0 do all of a member's interfaces reply as they do for the floating address.
	now, _ := s.currentHolder(ctx, g, a, false)
	holderReply, err := s.lan.Probe(ctx, lan.Request{Target: holder, FromZero: now == *h && h.onLAN && g.members[h.holder] != ""})
	if err != nil {
		return nil, err
	}
	s.learnMACs(g.members[h.holder], holderReply.MACs)
	return compare(holderReply), nil
}

// findProxies probes unused addresses to find out which of the hosts are proxies, unless that is
// known. A router with proxy ARP, or a cloud network, replies for those too.
func (s *portScan) findProxies(ctx context.Context, g *segment, near netip.Addr, hosts []lan.Duplicate) error {
	var untested []netif.MAC
	for _, x := range hosts {
		if !s.isClassified(x.MAC) {
			untested = append(untested, x.MAC)
		}
	}
	unused, tally := g.unusedNear(near, uint64(s.turn)), lan.Tally{}
	for _, a := range unused {
		proxies := tally.Proxies(unused)
		if !slices.ContainsFunc(untested, func(mac netif.MAC) bool { return !slices.Contains(proxies, mac) }) {
			break
		}
		r, err := s.lan.Probe(ctx, lan.Request{Dev: g.dev, Addr: a, Slow: true})
		if ctx.Err() != nil {
			return ctx.Err()
		}
		if err == nil { // probing fails on an interface without an address of its own
			tally[a] = r.MACs
		}
	}
	s.classify(untested, tally.Proxies(unused))
	return nil
}

// noteAbsent forgets a duplicate that is a member as soon as it has stopped replying. Other
// duplicates expire after two rounds.
func (s *portScan) noteAbsent(g *segment, a netip.Addr, x *addressState, r *lan.Record) {
	replied := map[string]bool{}
	for mac := range r.MACs {
		replied[mac.String()] = true
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	gone := ""
	for k, seen := range s.duplicates {
		if k.dev == g.dev && k.address == a.String() && seen.Node != "" && !seen.Twice && !replied[k.mac] {
			gone = k.mac
		}
	}
	if gone == "" {
		x.absent = 0
		return
	}
	x.absent++
	if x.absent < goneMisses {
		x.followUp = true
		return
	}
	x.absent = 0
	maps.DeleteFunc(s.duplicates, func(k findingKey, seen *status.Stranger) bool {
		return k.dev == g.dev && k.mac == gone && seen.Instance == g.instanceOf[a]
	})
}

// announceAfterDuplicate announces an address of this node once its known duplicates have stopped replying.
// Clients that have learnt one of those would otherwise keep sending there.
func (s *portScan) announceAfterDuplicate(g *segment, a netip.Addr, x *addressState, r *lan.Record) {
	wasShared := x.isShared
	x.isShared = false
	for mac := range r.MACs {
		x.isShared = x.isShared || s.isKnownDuplicate(g, a, lan.Duplicate{MAC: mac})
	}
	if wasShared && !x.isShared && x.holder.here {
		s.proc.Announce(g.instanceOf[a])
	}
}
