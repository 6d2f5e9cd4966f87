package connsync

import (
	"maps"
	"net/netip"
	"slices"
	"time"

	"github.com/vishvananda/netlink"

	"github.com/keepmesh/keepmesh/lvs"
	"github.com/keepmesh/keepmesh/netif"
)

const (
	// holdBackTime is how long after a takeover the previous holder's entries may still arrive. A
	// full copy in progress extends it, up to maxHoldBackTime.
	holdBackTime    = 10 * time.Second
	maxHoldBackTime = time.Minute
)

// holdBackState is the period after a takeover in which unknown packets are dropped.
type holdBackState struct {
	tookOverAt, holdBackUntil time.Time
	holdBackProblem           error
}

func (h *holdBackState) tookOver(at time.Time) {
	if at.After(h.tookOverAt) {
		h.tookOverAt, h.holdBackUntil = at, at.Add(holdBackTime)
	}
}

func (h *holdBackState) extendHoldBack(now time.Time) {
	if now.Before(h.holdBackUntil) && now.Sub(h.tookOverAt) < maxHoldBackTime-holdBackTime {
		h.holdBackUntil = now.Add(holdBackTime)
	}
}

// position is what the hold-back rules depend on.
type position struct {
	held       map[netip.Addr]bool // by address of an instance
	local      map[netip.Addr]bool // the addresses that are on the host
	holdsAny   bool
	isTakeover bool
}

// isAway reports whether an instance's address is on another host.
func (p *position) isAway(a netip.Addr) bool {
	isHeld, isOfInstance := p.held[a]
	return isOfInstance && !isHeld && !p.local[a]
}

// rules returns what to hold back. A rule is in place before the takeover wherever it matches no
// traffic until then, so that the takeover neither waits for it nor overtakes it.
func (p *position) rules(services *lvs.Table) (h netif.HoldBack) {
	isIdle := p.isTakeover || !p.holdsAny
	natServers := map[netip.AddrPort]bool{}
	for n := range services.Entries {
		s := &services.Entries[n]
		if s.FWMark == 0 && s.Protocol != lvs.TCP {
			continue
		}
		// The rule for a mark cannot tell an unknown packet from one for a local real server.
		hasLocalServer := slices.ContainsFunc(s.Dests, func(d lvs.Dest) bool { return p.local[d.Addr] || d.Addr.IsLoopback() })
		switch {
		case s.FWMark == 0 && (p.isTakeover || p.isAway(s.Addr)):
			h.Services = append(h.Services, netip.AddrPortFrom(s.Addr, s.Port))
		case s.FWMark != 0 && isIdle && !hasLocalServer:
			h.Marks = append(h.Marks, s.FWMark)
		}
		for _, d := range s.Dests {
			if d.Forward.Method == lvs.NAT && isIdle {
				natServers[netip.AddrPortFrom(d.Addr, d.Port)] = true
			}
		}
	}
	slices.SortFunc(h.Services, netip.AddrPort.Compare)
	slices.Sort(h.Marks)
	h.NATServers = slices.SortedFunc(maps.Keys(natServers), netip.AddrPort.Compare)
	return h
}

// holdBack keeps the kernel's rules up to date.
func (d *director) holdBack() {
	var last position
	for wait := time.Hour; d.holdBackDue.Wait(d.ctx, wait); {
		local, err := d.service.localAddresses()
		if err != nil {
			local = last.local // the list changed while it was read
		}
		d.mu.Lock()
		for a := range last.held {
			if last.isAway(a) && local[a] { // the kernel shows a takeover before the vrrp process reports it
				d.tookOver(time.Now())
			}
		}
		wait = time.Until(d.holdBackUntil)
		last = position{held: d.holdings().held, local: local, holdsAny: d.holdings().holdsAny, isTakeover: wait > 0}
		services, isKnown := d.services, d.hasReadServices && d.observed
		d.mu.Unlock()
		if !last.isTakeover {
			wait = time.Hour
		}
		if isKnown {
			d.setHoldBack(last.rules(services))
		}
	}
}

func (d *director) setHoldBack(rules netif.HoldBack) {
	err := d.kernel.HoldBack(rules)
	d.mu.Lock()
	defer d.mu.Unlock()
	if err != nil && d.holdBackProblem == nil {
		d.log.Warn("keep_connections cannot set its nftables rules, will retry", "err", err)
	}
	d.holdBackProblem = err
}

func localAddresses() (map[netip.Addr]bool, error) {
	list, err := netlink.AddrList(nil, netlink.FAMILY_ALL)
	local := make(map[netip.Addr]bool, len(list))
	for n := range list {
		if a, ok := netip.AddrFromSlice(list[n].IP); ok {
			local[a.Unmap()] = true
		}
	}
	return local, err
}
