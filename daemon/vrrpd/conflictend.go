package vrrpd

import (
	"time"

	"github.com/keepmesh/keepmesh/netif"
	"github.com/keepmesh/keepmesh/vrrp"
	"github.com/keepmesh/keepmesh/vrrp/lanprobe"
)

// While two hosts have an address, both reply to ARP, so any client may have learnt the wrong one. A router
// that returns to BACKUP sends nothing. The holder therefore announces once the other host has gone.
//
// The end of its adverts is the first sign. It is no proof, because a keepalived that rejects our adverts
// sends none of its own. Probes follow the other host from there.

// conflict is a dispute over an address of a master that is not known to have ended.
type conflict struct {
	claimant lanprobe.Claimant
	began    vrrp.Instant
	// announcedAt is when the end of the other host's adverts was last answered; 0: never.
	announcedAt vrrp.Instant
	member      string // the claimant that was reported as a second holder, or ""
}

// rivalTimeout returns the silence after which the adverts and announcements of another host have ended.
func (i *instance) rivalTimeout() time.Duration {
	return max(i.cfg.AdvertInterval, time.Second) * 3 / 2
}

// awaitConflictEnd is called when another host has announced an address of a master.
func (p *process) awaitConflictEnd(i *instance, c netif.Claim, now vrrp.Instant) {
	if i.conflict == nil {
		i.conflict = &conflict{began: now}
		p.conflictCheckAt = sooner(p.conflictCheckAt, now.Add(lanprobe.ClaimantPoll))
	}
	i.conflict.claimant.Address, i.conflict.claimant.MAC = c.VIP, c.MAC
}

// endConflicts announces the addresses of the masters whose rivals have gone.
func (p *process) endConflicts(now vrrp.Instant) {
	p.conflictCheckAt = 0
	var list []vrrp.Announce
	for _, i := range p.instances {
		if i == nil || i.conflict == nil {
			continue
		}
		p.conflictCheckAt = now.Add(lanprobe.ClaimantPoll)
		if p.followConflict(i, now) {
			list = append(list, i.announcement())
		}
	}
	p.Announce(list)
}

// followConflict forgets a conflict that has ended, and reports whether an announcement is due.
func (p *process) followConflict(i *instance, now vrrp.Instant) (announces bool) {
	c, advertisedAt := i.conflict, p.lastRivalAdvert(i)
	switch {
	case !i.holding || !i.owns(c.claimant.Address):
		i.conflict = nil
		return false
	case now.Sub(max(i.conflictAt, advertisedAt)) < i.rivalTimeout():
		return false
	case advertisedAt > max(c.began, c.announcedAt):
		c.announcedAt = now
		return true
	case p.speaker.Guard.PollClaimant(i.id, &c.claimant):
		return false
	}
	i.conflict = nil
	// A host that has only announced may answer each of our announcements. The backoff covers it.
	wasRouter := c.began.Sub(advertisedAt) < i.rivalTimeout()
	return c.claimant.HasReplied || (wasRouter && c.announcedAt == 0)
}

// lastRivalAdvert returns when another router last advertised the instance, whether or not that was accepted.
func (p *process) lastRivalAdvert(i *instance) vrrp.Instant {
	return max(p.speaker.Senders(i.id).LastOnLAN(), p.speaker.Stats(i.id).RefusedAt)
}
