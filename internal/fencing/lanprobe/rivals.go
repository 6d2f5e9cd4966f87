package lanprobe

import (
	"slices"

	"github.com/keepmesh/keepmesh/internal/fencing/outdated"
	"github.com/keepmesh/keepmesh/vrrp"
)

// A node that may run an old configuration checks for other holders of its addresses all the time.
// This file schedules those checks, and gathers their evidence for package outdated.

// mustYield evaluates a finished check, and reports whether the instance must leave its addresses to
// another host because this node may be outdated.
func (m *Machine) mustYield(now vrrp.Instant, in *Instance) bool {
	c := &in.dup
	isRival := func(x Packet) bool { return in.outdated.IsRival(m.node, m.responder(now, in, &x)) }
	var lastAdvert vrrp.Instant
	for _, advert := range in.router.Senders() {
		lastAdvert = max(lastAdvert, advert.At)
	}
	return in.outdated.Checked(now, m.node, outdated.Check{
		Replied:        len(c.found) > 0,
		RepliedAt:      c.foundAt,
		Rival:          slices.ContainsFunc(c.found, isRival),
		CutOff:         m.isCutOff(now, in),
		Active:         in.router.State() == vrrp.Active,
		AdvertInterval: in.Interval,
		DownAdverts:    in.DownAdverts,
		LastAdvert:     lastAdvert,
	})
}

// GuardsAgainstRivals reports whether the instance probes for other holders because this node may be
// outdated.
func (m *Machine) GuardsAgainstRivals(in *Instance) bool {
	return m.node.Suspect() && m.CanCheckDuplicates(in)
}

// nextRoutineDupCheck returns when such a master has to start its next check, or 0 if it need not.
func (m *Machine) nextRoutineDupCheck(in *Instance) vrrp.Instant {
	if in.router.State() != vrrp.Active || in.dup.running() || !m.GuardsAgainstRivals(in) {
		return 0
	}
	return in.outdated.NextCheck(in.dup.ended, in.Interval, len(m.instances))
}

// responder describes the sender of a reply for one of the instance's addresses.
func (m *Machine) responder(now vrrp.Instant, in *Instance, x *Packet) outdated.Responder {
	return outdated.Responder{
		Proxy:          slices.Contains(in.dup.proxies, x.MAC),
		Member:         slices.ContainsFunc(in.dup.addressesAt(x.MAC), m.isMemberSource),
		Unidentifiable: x.Dev != in.Dev || isVirtualMAC(x.MAC),
		Advertises:     m.hearsAdvertsOf(now, in, x),
	}
}

// hearsAdvertsOf reports whether the sender of a reply also advertises the address.
func (m *Machine) hearsAdvertsOf(now vrrp.Instant, in *Instance, x *Packet) bool {
	heard := outdated.Adverts{Senders: in.router.Senders(), Interval: in.Interval, UDP: in.UDP}
	return in.outdated.HearsAdverts(now, heard, x.Address, in.dup.addressesAt(x.MAC))
}

// isCutOff reports whether at least half of the members on this LAN, this node included, have missed
// their last probe. A member that has not been probed counts as reachable.
func (m *Machine) isCutOff(now vrrp.Instant, in *Instance) bool {
	on := m.lanOf(in.Dev)
	reachable, unreachable := 1, 0
	for _, p := range m.members {
		known, missed, replied := false, false, false
		for _, a := range p.Sources {
			if !slices.Contains(in.dup.known, a) {
				continue
			}
			t := on.peek(a)
			known = true
			missed = missed || t.misses > 0 && now.Sub(t.sent) < hostCountsFor
			replied = replied || t.heard > t.sent || t.repliedSince(t.sent)
		}
		if missed && !replied {
			unreachable++
		} else if known {
			reachable++
		}
	}
	return unreachable >= reachable
}

func (p *port) isOccupied(now vrrp.Instant) bool {
	return p.occupied && now.Sub(p.sighted) < occupiedFor
}

// noteOccupied takes a foreign reply for an address of this node.
func (m *Machine) noteOccupied(now vrrp.Instant, p *port) {
	known := p.sighted != 0 && now.Sub(p.sighted) < occupiedFor
	p.sighted, p.occupied = now, true
	if !known {
		m.alert(now, p)
	}
}

// LANCarries takes any packet from a LAN. After a silence, other holders may be in reach again.
func (m *Machine) LANCarries(now vrrp.Instant, dev string) {
	if !m.node.Suspect() {
		return
	}
	on := m.lanOf(dev)
	wasSilent := on.carried != 0 && now.Sub(on.carried) > outdated.OutageTime
	on.carried = now
	if wasSilent {
		m.alert(now, m.portOf(dev))
	}
}

// alert makes the holders on a port check their addresses at once, without waiting for their turns.
func (m *Machine) alert(now vrrp.Instant, p *port) {
	p.alertUntil = now.Add(budgetWindow)
	for _, in := range m.instances {
		if in.router.State() == vrrp.Active && m.GuardsAgainstRivals(in) && m.portOf(in.Dev) == p {
			if in.dup.next != 0 && in.dup.probes == 0 {
				in.dup.next = 0
			}
			m.startDupCheck(now, in, false)
		}
	}
}
