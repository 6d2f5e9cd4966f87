package vrrp

import (
	"cmp"
	"fmt"
	"net/netip"
	"time"

	"github.com/keepmesh/keepmesh/reasoncode"
)

// becomeActive makes the group Active, starting with the member whose timer fired (RFC 9568 section
// 6.4.2). Each member sends its advert before it adds its addresses, so that the previous Active
// router removes them before they are announced.
func (r *Router) becomeActive(now Instant, g *group, first *instance, reason explanation) {
	from := g.state
	for m := range g.startingWith(first) {
		// Members that a reload has added to an Active group follow by their own timers.
		if m.state == Active || (from == Active && m != first) {
			continue
		}
		was := m.state
		m.settled(now, Active, reason)
		m.wants = true
		m.verdict = ""
		m.learnt = m.cfg.AdvertInterval
		r.sendAdvert(now, m)
		m.hold = Hold{Instance: m.id}
		r.emit(&m.hold)
		r.announce(now, m)
		m.refreshAt = later(now, m.cfg.Announce.Refresh)
		m.entered = StateChanged{Instance: m.id, From: was, To: Active, Priority: m.priority, Reason: reason.text, Cause: reason.Cause}
		r.emit(&m.entered)
		r.timers.sooner(m)
	}
	r.groupMoved(now, g, from, Active, reason)
}

// reflectionTime is how soon a switch in hairpin mode returns a frame to its sender.
const reflectionTime = 50 * time.Millisecond

// activeAdvert is RFC 9568 section 6.4.3, an ADVERTISEMENT in Active.
func (r *Router) activeAdvert(now Instant, i *instance, ev *Advert, source netip.Addr, copied bool) {
	order := int(ev.Priority) - int(i.priority)
	if order == 0 {
		order = source.Compare(i.source)
	}
	if i.priority == Owner && ev.Priority == Owner && order != 0 && !copied {
		r.ownersMeet(now, i, ev, source, order)
		if i.priority < Owner {
			order = 1
		}
	}
	switch {
	// Priority zero: send an advert at once and reset the Adver_Timer. Do so for the LAN's copy
	// even if the peer link's came first, because routers outside the mesh are about to take over.
	case ev.Priority == 0:
		if !copied || ev.Wire == LAN {
			r.sendAdvert(now, i)
		}

	// Not in the RFC: a second router has our address and priority. Both would stay Active, so
	// report it. An advert right after our own is that advert, reflected by a switch.
	case order == 0:
		if reflected := now.Sub(i.sentAt) < min(reflectionTime, i.cfg.AdvertInterval/2); !copied && !reflected {
			i.note = Note{Instance: i.id, Kind: SameAddress, Wire: ev.Wire, Priority: ev.Priority, Source: plain(ev.Source)}
			r.emit(&i.note)
		}

	// A greater priority, or the same and a greater address: yield, without priority zero.
	// keepalived's higher_prio_send_advert sends one more advert first.
	case order > 0:
		if i.cfg.HigherPrioSendAdvert {
			r.emit(&SendAdvert{Instance: i.id, Priority: i.priority})
		}
		r.learn(i, ev)
		text := fmt.Sprintf("%s has priority %d, ours is %d", source, ev.Priority, i.priority)
		if ev.Priority == i.priority {
			text = fmt.Sprintf("%s has our priority %d and the higher address", source, ev.Priority)
		}
		r.leave(now, i.group, i, Backup, silent, explanation{Cause{Code: reasoncode.HigherPriority, Peer: source}, text})

	// Otherwise assert the Active state.
	default:
		if !copied {
			r.rejectLower(now, i, ev)
		}
	}
}

// rejectLower answers an Active router of lower priority with an advert, and announces the
// addresses again, since the other router may have announced them too. So does every member of the
// sync group that is configured to.
func (r *Router) rejectLower(now Instant, i *instance, ev *Advert) {
	if !i.cfg.LowerPrioNoAdvert {
		r.sendAdvert(now, i)
	}
	for m := range i.group.startingWith(i) {
		a := &m.cfg.Announce
		if a.LowerPrioRepeat > 0 && m.state == Active {
			m.announce = Announce{Instance: m.id, Repeat: a.LowerPrioRepeat}
			r.emit(&m.announce)
			m.lowerAt = later(now, a.LowerPrioDelay)
			r.timers.sooner(m)
		}
	}
	i.note = Note{Instance: i.id, Kind: LowerPriorityRejected, Wire: ev.Wire, Priority: ev.Priority, Source: plain(ev.Source)}
	r.emit(&i.note)
}

// sendAdvert sends one advert out of turn and resets the Adver_Timer.
func (r *Router) sendAdvert(now Instant, i *instance) {
	i.advert = SendAdvert{Instance: i.id, Priority: i.priority}
	r.emit(&i.advert)
	i.sentAt = now
	i.due = now.Add(i.cfg.AdvertInterval)
}

// sendExtraAdvert sends an advert, and leaves the Adver_Timer running.
func (r *Router) sendExtraAdvert(now Instant, i *instance) {
	due := i.due
	r.sendAdvert(now, i)
	i.due = due
}

// announce sends the first set of announcements; the second one is due later.
func (r *Router) announce(now Instant, i *instance) {
	if a := &i.cfg.Announce; a.Repeat > 0 {
		i.announce = Announce{Instance: i.id, Repeat: a.Repeat}
		r.emit(&i.announce)
		i.announceAt = later(now, a.Delay)
	}
}

// nextPoolAdvert returns the first instant after now on a schedule that all instances of pools share.
// They arrive at a node one by one, and each would otherwise wake every router at a time of its own.
func (r *Router) nextPoolAdvert(now Instant, i *instance) Instant {
	r.poolPhase = cmp.Or(r.poolPhase, i.due)
	interval := i.cfg.AdvertInterval
	return now.Add(interval - now.Sub(r.poolPhase)%interval)
}

// adverTimerExpired is RFC 9568 section 6.4.3, when the Adver_Timer fires. The next advert is due
// one interval after this one was due, so that delays do not add up. Adverts that were missed
// during a longer stall are not made up for.
func (r *Router) adverTimerExpired(now Instant, i *instance) {
	next := i.due.Add(i.cfg.AdvertInterval)
	if i.override.Tracker == SpreadTracker {
		next = r.nextPoolAdvert(now, i)
	}
	r.sendAdvert(now, i)
	if g := &i.ownerConflict; g.adverts > 0 {
		g.adverts--
		if g.adverts == 0 {
			g.until = now.Add(max(g.interval, i.cfg.AdvertInterval) * 12 / 10)
		}
	}
	if next > now {
		i.due = next
	}
}

func (r *Router) reannounce(now Instant, i *instance) {
	a := &i.cfg.Announce
	if due(i.announceAt, now) {
		i.announceAt = 0
		r.emit(&Announce{Instance: i.id, Repeat: a.Repeat})
	}
	if due(i.lowerAt, now) {
		i.lowerAt = 0
		r.emit(&Announce{Instance: i.id, Repeat: a.LowerPrioRepeat})
	}
	if due(i.refreshAt, now) {
		i.refreshAt = now.Add(a.Refresh)
		i.announce = Announce{Instance: i.id, Repeat: max(a.RefreshRepeat, 1)}
		r.emit(&i.announce)
	}
}

// ownerConflict tracks a second address owner, which is a configuration error. The owner with the
// lower address yields. The one with the higher address waits for two of its own adverts. If it
// still hears the other in the 1.2 intervals after them, it concedes, because two masters are worse
// than the wrong one (as in keepalived 2.3.3 and later).
type ownerConflict struct {
	adverts  int           // own adverts that remain before until is set
	interval time.Duration // of the other's adverts
	until    Instant
	// to is the router that this owner has conceded to; invalid: none. The priority stays 254 until
	// another router advertises, or that one has another priority.
	to netip.Addr
}

// ownersMeet handles an advert of priority 255 for an Active address owner. order is positive if
// the other router has the higher address.
func (r *Router) ownersMeet(now Instant, i *instance, ev *Advert, source netip.Addr, order int) {
	if g := &i.ownerConflict; order < 0 && now < g.until {
		g.to = source
		r.applyPriority(i, fmt.Sprintf("%s is an address owner too and does not yield", source))
		return
	} else if order < 0 && g.adverts > 0 {
		return
	} else if order < 0 {
		g.adverts, g.interval = 2, ev.Interval
	}
	r.emit(&Note{Instance: i.id, Kind: TwoOwners, Wire: ev.Wire, Priority: ev.Priority, Source: source})
}

// reclaim restores the priority of an owner that has conceded, once the other router is no longer
// an owner or a third one advertises.
func (r *Router) reclaim(i *instance, ev *Advert, source netip.Addr) {
	if i.ownerConflict.to.IsValid() && (ev.Priority != Owner || source != i.ownerConflict.to) {
		i.ownerConflict.to = netip.Addr{}
		r.applyPriority(i, "no other address owner advertises")
	}
}

// yieldAfterStall makes an Active router Backup if it stalled for so long that another must have
// taken over, and reports whether it did.
func (r *Router) yieldAfterStall(now Instant, i *instance) bool {
	other := i.cfg.TimerExpiredBackup
	if other == 0 || i.state != Active {
		return false
	}
	silence := 3*i.cfg.AdvertInterval + skewTime(i.cfg.Version, other, i.cfg.AdvertInterval)
	if now.Sub(i.sentAt) < silence {
		return false
	}
	text := fmt.Sprintf("no advert could be sent for %s", now.Sub(i.sentAt).Round(time.Millisecond))
	r.leave(now, i.group, i, Backup, silent, because(reasoncode.Stalled, text))
	return true
}
