package vrrpd

import (
	"cmp"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"time"

	"github.com/keepmesh/keepmesh/internal/fencing/lanprobe"
	"github.com/keepmesh/keepmesh/internal/process/vrrpd/defence"
	"github.com/keepmesh/keepmesh/netif"
	"github.com/keepmesh/keepmesh/netif/plan"
	"github.com/keepmesh/keepmesh/reasoncode"
	"github.com/keepmesh/keepmesh/vrrp"
	"github.com/keepmesh/keepmesh/vrrp/speaker"
)

// This file passes other hosts' claims to each instance's defence.Machine, and carries out its actions.

// handleConflict is called when another host has used a held address in an ARP or ND packet.
func (p *process) handleConflict(dev string, c netif.Claim) {
	now := speaker.Now()
	for _, i := range p.instances {
		if i == nil || !i.holding || !i.owns(c.VIP) || p.planner.Waits(plan.ID(i.id), c.VIP) {
			continue
		}
		if i.settings.Cloud {
			continue // the provider decides, and AWS announces an address that it has moved
		}
		if i.leaseExpired(now) {
			p.speaker.Quorum.HandleAnnouncement(i.id, c.MAC)
			continue // without a lease there is nothing to defend
		}
		p.speaker.Guard.HandleConflict(i.id, c.VIP)
		i.defence.Claimed(now, &defence.Claim{
			Dev: dev, IP: c.VIP, MAC: c.MAC,
			IsMember:  p.speaker.MemberWithMAC(c.MAC) != "",
			IsLeased:  i.leases && i.leased != 0,
			IsStalled: p.gates.shut(i) || p.gates.silentFor(now, i) > 0,
			NotBefore: p.speaker.Availability.RestrainedUntil(i.id),
		})
		p.defenceAt = sooner(p.defenceAt, i.defence.Deadline())
	}
}

// defendAddresses carries out the actions that are due.
func (p *process) defendAddresses(now vrrp.Instant) {
	p.defenceAt = 0
	var survivors []vrrp.Announce
	hasSilence := false
	for _, i := range p.instances {
		if i == nil {
			continue
		}
		if at := i.defence.Deadline(); at != 0 && at <= now {
			announces, isSilent := p.defend(now, i)
			if announces {
				survivors = append(survivors, i.announcement())
			}
			hasSilence = hasSilence || isSilent
		}
		p.defenceAt = sooner(p.defenceAt, i.defence.Deadline())
	}
	if hasSilence {
		survivors = append(survivors, p.shareDepartures(now)...)
	}
	p.Announce(survivors) // this also sends the collected answers
}

// shareDepartures returns the announcements of the instances whose claimant other instances have found gone.
func (p *process) shareDepartures(now vrrp.Instant) (survivors []vrrp.Announce) {
	instances := slices.DeleteFunc(slices.Clone(p.instances), func(i *instance) bool { return i == nil })
	machines := make([]*defence.Machine, len(instances))
	for n, i := range instances {
		machines[n] = &i.defence
	}
	for _, n := range defence.ShareDepartures(now, machines) {
		survivors = append(survivors, instances[n].announcement())
	}
	return survivors
}

// defend carries out the due actions of one instance. It reports whether all its addresses must be announced, and
// whether a claimant has missed its probes.
func (p *process) defend(now vrrp.Instant, i *instance) (announces, isSilent bool) {
	for _, a := range i.defence.Due(now, p.rivalAdverts(i)) {
		switch a.Kind {
		case defence.Answer:
			p.collect(i, addressesByDev{{a.Address.Dev, []netip.Addr{a.Address.IP}}})
		case defence.Announce:
			announces = true
		case defence.HearOwner:
			p.hearOwner(i, a.Address.Dev)
		case defence.Report:
			p.reportConflict(i, a.Address, a.MAC)
		case defence.StartProbe, defence.PollProbe:
			result := p.probeClaimant(i, &a)
			announces = i.defence.Probed(now, a.MAC, result) || announces
			isSilent = isSilent || result == defence.Silent
		}
	}
	return announces, isSilent
}

// rivalAdverts describes the adverts of other routers for the instance, whether or not they were accepted.
func (p *process) rivalAdverts(i *instance) defence.Adverts {
	return defence.Adverts{
		Last:    max(p.speaker.Senders(i.id).LastOnLAN(), p.speaker.Stats(i.id).RefusedAt),
		Timeout: max(i.cfg.AdvertInterval, time.Second) * 3 / 2,
	}
}

// probeClaimant carries out a StartProbe or a PollProbe.
func (p *process) probeClaimant(i *instance, a *defence.Action) defence.ProbeResult {
	if a.Kind == defence.StartProbe {
		if i.claimants == nil {
			i.claimants = map[defence.MAC]*lanprobe.Claimant{}
		}
		maps.DeleteFunc(i.claimants, func(mac defence.MAC, _ *lanprobe.Claimant) bool { return !i.defence.IsProbing(mac) })
		i.claimants[a.MAC] = &lanprobe.Claimant{Address: a.Address.IP, MAC: a.MAC}
	}
	c := i.claimants[a.MAC]
	c.HasReplied = false
	mayRemain := p.speaker.Guard.PollClaimant(i.id, c)
	switch {
	case c.HasReplied:
		return defence.Replied
	case mayRemain:
		return defence.Pending
	}
	return defence.Silent
}

// reportConflict names a host that has claimed an address of a master.
func (p *process) reportConflict(i *instance, a defence.Address, mac netif.MAC) {
	code, claimant := reasoncode.DuplicateIP, mac.String()
	if member := p.speaker.MemberWithMAC(mac); member != "" {
		code, claimant = reasoncode.TwoHolders, member
	}
	p.event(code, i.cfg.Name, fmt.Sprintf("address conflict: %s is also claimed by %s on %s; defending it with gratuitous ARP", a.IP, claimant, a.Dev))
	p.log.Warn("address conflict: defending the address with gratuitous ARP", "instance", i.cfg.Name, "vip", a.IP, "mac", mac, "iface", a.Dev)
}

// hearOwner lets a master receive the adverts of the owner of an address that it has taken over.
// The kernel normally drops IPv4 packets from one of its own addresses. A conflict on dev is the
// sign that the owner may be back.
func (p *process) hearOwner(i *instance, dev string) {
	dev = cmp.Or(i.settings.Base, dev)
	if i.cfg.Priority == vrrp.Owner || i.cfg.Key.Family != 4 || slices.Contains(i.acceptsLocalOn, dev) {
		return
	}
	i.acceptsLocalOn = append(i.acceptsLocalOn, dev)
	p.kernel.acceptLocal(dev, true)
}

// stopHearingOwner undoes hearOwner, except on an interface where another instance still needs it.
func (p *process) stopHearingOwner(i *instance) {
	devs := i.acceptsLocalOn
	i.acceptsLocalOn = nil
	for _, dev := range devs {
		if !slices.ContainsFunc(p.instances, func(o *instance) bool { return o != nil && slices.Contains(o.acceptsLocalOn, dev) }) {
			p.kernel.acceptLocal(dev, false)
		}
	}
}
