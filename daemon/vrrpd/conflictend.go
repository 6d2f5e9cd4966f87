package vrrpd

import (
	"time"

	"github.com/keepmesh/keepmesh/vrrp"
)

// While two routers hold an address, both reply to ARP, so any client may have learnt the wrong one. A router
// that returns to BACKUP sends nothing. The holder therefore announces once the other's adverts have stopped.

// rivalTimeout returns the silence after which a second holder counts as gone.
func (i *instance) rivalTimeout() time.Duration {
	return max(i.cfg.AdvertInterval, time.Second) * 3 / 2
}

// awaitConflictEnd is called when another host has announced an address of a master.
func (p *process) awaitConflictEnd(i *instance, now vrrp.Instant) {
	if i.conflictBegan == 0 {
		i.conflictBegan = now
		p.conflictCheckAt = sooner(p.conflictCheckAt, now.Add(i.rivalTimeout()))
	}
}

// endConflicts announces the addresses of the masters whose rivals have fallen silent.
func (p *process) endConflicts(now vrrp.Instant) {
	p.conflictCheckAt = 0
	var list []vrrp.Announce
	for _, i := range p.instances {
		if i == nil || i.conflictBegan == 0 {
			continue
		}
		advertisedAt := p.lastRivalAdvert(i)
		if end := max(i.conflictAt, advertisedAt).Add(i.rivalTimeout()); i.holding && end > now {
			p.conflictCheckAt = sooner(p.conflictCheckAt, end)
			continue
		}
		// A host without adverts may still be there, and answer each announcement. The backoff covers it.
		if i.holding && advertisedAt > i.conflictBegan {
			i.answered = 0
			list = append(list, i.announcement())
		}
		i.conflictBegan = 0
	}
	p.Announce(list)
}

// lastRivalAdvert returns when another router last advertised the instance, whether or not that was accepted.
func (p *process) lastRivalAdvert(i *instance) vrrp.Instant {
	return max(p.speaker.Senders(i.id).LastOnLAN(), p.speaker.Stats(i.id).RefusedAt)
}
