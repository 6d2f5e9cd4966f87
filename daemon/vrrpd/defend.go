package vrrpd

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/keepmesh/keepmesh/internal/backoff"
	"github.com/keepmesh/keepmesh/netif"
	"github.com/keepmesh/keepmesh/netif/plan"
	"github.com/keepmesh/keepmesh/reasoncode"
	"github.com/keepmesh/keepmesh/vrrp"
	"github.com/keepmesh/keepmesh/vrrp/speaker"
)

// A conflicting announcement is answered after claimBurst. ARP caches keep the last announcement, so
// the answer must follow the whole burst. The other host may also be the successor, whose announcement
// has overtaken its advert or a push; this node then releases the address meanwhile, and does not
// answer at all. The answers are paced by claimGap, so that two hosts that both defend an address do
// not flood the LAN. They back off while the conflict continues.
const (
	claimGap            = 250 * time.Millisecond
	claimBurst          = 50 * time.Millisecond
	claimsBeforeBackoff = 8 // answers at claimGap; after that the gap doubles each time
	maxClaimGap         = 32 * time.Second
	// without a conflict, or twice the gap if that is longer, resets the backoff
	claimQuietTime = 10 * time.Second
)

// answerGap returns the current minimum time between two answers to a conflict.
func (i *instance) answerGap() time.Duration {
	return backoff.Delay(claimGap, maxClaimGap, i.answered-claimsBeforeBackoff)
}

// noteConflict records a conflicting announcement. After a quiet time it counts as a new conflict,
// even from the same host.
func (i *instance) noteConflict(now vrrp.Instant) {
	if now.Sub(i.conflictAt) > max(claimQuietTime, 2*i.answerGap()) {
		i.answered, i.claimedBy = 0, netif.MAC{}
	}
	i.conflictAt = now
}

// expectPreviousHolder is called when a reload adds addresses to a master. Their previous holder
// defends them until it reloads too, and this node must answer last. Its backoff therefore begins later.
func (i *instance) expectPreviousHolder(now vrrp.Instant, added addressesByDev) {
	i.answered = 0
	for _, x := range added {
		i.answered -= claimsBeforeBackoff * len(x.vips)
	}
	i.conflictAt = now
	i.gainedAt = now
}

// isPreviousHolder reports whether a claim comes from a member that is about to release the address. Until
// then its kernel uses the address in ARP packets, which are answered but are no conflict.
func (p *process) isPreviousHolder(now vrrp.Instant, i *instance, c netif.Claim) bool {
	hasJustGained := i.gainedAt != 0 && now.Sub(i.gainedAt) < claimGap
	return hasJustGained && p.speaker.MemberWithMAC(c.MAC) != ""
}

// handleConflict defends a held address that another host has announced. A gratuitous ARP points
// the ARP caches back to this node.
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
		i.noteConflict(now)
		p.speaker.Guard.HandleConflict(i.id, c.VIP)
		p.awaitConflictEnd(i, c, now)
		if p.gates.shut(i) || p.gates.silentFor(now, i) > 0 {
			continue // this node has stalled, so the other host may be its rightful successor
		}
		if at := p.speaker.Availability.RestrainedUntil(i.id); at > now {
			p.defences.add(defence{of: i.id, dev: dev, claim: c, at: at})
			continue
		}
		if p.isPreviousHolder(now, i, c) {
			p.defences.add(defence{of: i.id, dev: dev, claim: c, at: now.Add(claimBurst)})
			continue
		}
		p.defences.add(i.planDefence(now, dev, c))
	}
}

// planDefence returns the answer to a claim.
func (i *instance) planDefence(now vrrp.Instant, dev string, c netif.Claim) defence {
	d := defence{of: i.id, dev: dev, claim: c, at: now.Add(claimBurst)}
	if gap := i.answerGap(); i.claimedAt != 0 && now.Sub(i.claimedAt) < gap {
		d.at = max(d.at, i.defendedAt.Add(gap))
		return d
	}
	i.claimedAt = now
	d.isFirst = true
	return d
}

// noteDefence counts an answer for the backoff.
func (i *instance) noteDefence(now vrrp.Instant, d *defence) {
	i.answered++
	if !d.isFirst {
		i.defendedAt = now
	}
}

// reportConflict names a host that has announced an address of a master.
func (p *process) reportConflict(i *instance, dev string, c netif.Claim) {
	if i.conflict == nil { // forgotten since the claim, because another disputed address was released
		p.awaitConflictEnd(i, c, speaker.Now())
	}
	code, claimant := reasoncode.DuplicateIP, c.MAC.String()
	if member := p.speaker.MemberWithMAC(c.MAC); member != "" {
		if i.conflict.member == member {
			return
		}
		i.conflict.member = member
		code, claimant = reasoncode.TwoHolders, member
	}
	p.event(code, i.cfg.Name, fmt.Sprintf("address conflict: %s is also claimed by %s on %s; defending it with gratuitous ARP", c.VIP, claimant, dev))
	p.log.Warn("address conflict: defending the address with gratuitous ARP", "instance", i.cfg.Name, "vip", c.VIP, "mac", c.MAC, "iface", dev)
}

// defence is a gratuitous ARP that waits for the end of a burst of conflicts.
type defence struct {
	of    vrrp.InstanceID
	dev   string
	claim netif.Claim
	at    vrrp.Instant
	// isFirst is set for the first claim after a gap. Its answer also reports the conflict.
	isFirst bool
}

// defences are the waiting ones.
type defences []defence

// add adds a defence, unless one for its address is waiting. A first one is never dropped.
func (d *defences) add(next defence) {
	isSameAddress := func(r defence) bool { return r.claim.VIP == next.claim.VIP && r.dev == next.dev }
	if next.isFirst || !slices.ContainsFunc(*d, isSameAddress) {
		*d = append(*d, next)
	}
}

// deadline returns when the first one is due, or 0.
func (d defences) deadline() (first vrrp.Instant) {
	for _, r := range d {
		first = sooner(first, r.at)
	}
	return first
}

// defendAddresses sends the defences that are due.
func (p *process) defendAddresses(now vrrp.Instant) {
	p.defences = slices.DeleteFunc(p.defences, func(r defence) bool {
		if r.at > now {
			return false
		}
		if i := p.lookup(r.of); i != nil && i.holding && i.owns(r.claim.VIP) {
			p.defend(now, i, &r)
		}
		return true
	})
}

func (p *process) defend(now vrrp.Instant, i *instance, d *defence) {
	i.noteDefence(now, d)
	p.announce(i, addressesByDev{{d.dev, []netip.Addr{d.claim.VIP}}}, 1)
	if !d.isFirst {
		return
	}
	p.hearOwner(i, d.dev)
	if i.claimedBy != d.claim.MAC {
		i.claimedBy = d.claim.MAC
		p.reportConflict(i, d.dev, d.claim)
	}
}

// hearOwner lets a master receive the adverts of the owner of an address that it has taken over.
// The kernel normally drops IPv4 packets from one of its own addresses. A conflict on dev is the
// sign that the owner may be back.
func (p *process) hearOwner(i *instance, dev string) {
	if i.cfg.Priority == vrrp.Owner || i.cfg.Key.Family != 4 {
		return
	}
	i.acceptsLocalOn = cmp.Or(i.settings.Base, dev)
	p.kernel.acceptLocal(i.acceptsLocalOn, true)
}

// stopHearingOwner undoes hearOwner. It is not needed once the host no longer has the address.
func (p *process) stopHearingOwner(i *instance) {
	if i.acceptsLocalOn != "" {
		p.kernel.acceptLocal(i.acceptsLocalOn, false)
		i.acceptsLocalOn = ""
	}
}
