package vrrp

import (
	"fmt"
	"net/netip"
	"strconv"
	"time"

	"github.com/keepmesh/keepmesh/reasoncode"
)

// backupAdvert is RFC 9568 section 6.4.2, an ADVERTISEMENT in Backup, with
// keepalived's preempt_delay and sync groups.
func (r *Router) backupAdvert(now Instant, i *instance, ev *Advert, source netip.Addr, copied bool) {
	r.reclaim(i, ev, source)
	delaysPreemption := i.cfg.PreemptDelay > 0 && (i.preemptAt == 0 || i.preemptAt > now)
	isBarred := r.preemptionBarred && !i.exempt
	delaysPreemption = r.defersPreemption(now, i, ev) || isBarred || delaysPreemption
	switch {
	// Priority zero: set the Active_Down_Timer to Skew_Time. The copy on the other wire must not
	// delay the timer. It may shorten it, if older copies that were queued during a stall have
	// restarted it.
	case ev.Priority == 0:
		i.resigned, i.resignedBy = true, source
		if end := now.Add(i.skew()); !copied || end < i.due {
			i.due = end
		}

	// Preempt_Mode false, or a priority not below ours: restart the Active_Down_Timer. During the
	// preempt delay, which starts with the first advert of a lower priority, Preempt_Mode counts as
	// false. The copy on the other wire must not delay the timer, unless another router's resignation
	// has shortened it since.
	case i.cfg.NoPreempt || ev.Priority >= i.priority || delaysPreemption:
		end, asks := i.due, i.wants
		anotherResigned := i.resigned && i.resignedBy != source
		r.accept(now, i, ev)
		if copied && !asks && !anotherResigned && end > now {
			i.due = min(i.due, end)
		}

	// Otherwise discard: the timer runs on, and its end preempts.
	default:
		i.lower = Heard{Source: source, Priority: ev.Priority, Interval: ev.Interval, At: now}
		if !copied {
			i.note = Note{Instance: i.id, Kind: LowerPriorityDiscarded, Wire: ev.Wire, Priority: ev.Priority, Source: plain(ev.Source)}
			r.emit(&i.note)
		}
	}
	r.timers.sooner(i)
}

// accept takes an advert that keeps the instance in Backup.
func (r *Router) accept(now Instant, i *instance, ev *Advert) {
	r.learn(i, ev)
	i.due = now.Add(i.down())
	i.resigned = false
	i.verdict = ""
	switch {
	case ev.Priority >= i.priority:
		i.preemptAt = 0
	case i.cfg.PreemptDelay > 0 && i.preemptAt == 0 && !i.cfg.NoPreempt:
		i.preemptAt = now.Add(i.cfg.PreemptDelay)
		r.emit(&Note{Instance: i.id, Kind: PreemptDelayed, Wire: ev.Wire, Priority: ev.Priority, Source: plain(ev.Source)})
	}
	if i.wants {
		i.wants = false
		i.group.cancelRequest()
	}
	// A reload may have added this instance to an Active group while another router is Active for
	// it. That router wins, and the other members resign so that it can take them too.
	if i.group.state == Active {
		text := fmt.Sprintf("%s received an advert of priority %d", i.cfg.Name, ev.Priority)
		r.leave(now, i.group, i, Backup, once, because(reasoncode.GroupMemberOutranked, text))
	}
}

// defersPreemption applies a PreemptionDeferred to an advert.
func (r *Router) defersPreemption(now Instant, i *instance, ev *Advert) bool {
	if r.deferLimit == 0 || ev.Priority >= i.priority {
		i.deferredAt = 0
		return false
	}
	if i.deferredAt == 0 {
		i.deferredAt = now
	}
	return now.Sub(i.deferredAt) < r.deferLimit
}

// downTimerExpired is RFC 9568 section 6.4.2, when the Active_Down_Timer fires. The instance
// becomes Active with its group, if all members want to and permission is given.
func (r *Router) downTimerExpired(now Instant, i *instance, permitted bool, reason explanation) {
	i.wants = true
	g := i.group
	if !g.ready(i) {
		i.asked = false
		i.due = now.Add(i.down())
		i.note = Note{Instance: i.id, Kind: GroupNotReady}
		r.emit(&i.note)
		r.timers.sooner(i)
		return
	}
	if !permitted && g.asks(now) {
		i.asked = true
		// Ask again if there is no answer.
		i.due = now.Add(i.skew())
		r.emit(&WantHold{Instance: i.id, Group: g.id, Preempt: i.preempting(now)})
		r.timers.sooner(i)
		return
	}
	r.becomeActive(now, g, i, reason)
}

func (i *instance) preempting(now Instant) bool {
	return i.lower.At != 0 && now.Sub(i.lower.At) <= i.down()
}

// expiryReason says why the Active_Down_Timer ran out. It runs before the first advert of a
// takeover, so it avoids fmt.
func (i *instance) expiryReason(now Instant) explanation {
	last := &i.heard[LAN]
	if i.heard[Mesh].At > last.At {
		last = &i.heard[Mesh]
	}
	switch {
	case i.preempting(now):
		text := "priority " + strconv.Itoa(int(i.priority)) + " is above " + strconv.Itoa(int(i.lower.Priority)) + " of " + i.lower.Source.String()
		return explanation{Cause{Code: reasoncode.Preempted, Peer: i.lower.Source}, text}
	case i.resigned && !last.Source.IsValid():
		return because(reasoncode.ReplacedOnReload, replacesActive)
	case i.resigned:
		return explanation{Cause{Code: reasoncode.MasterResigned, Peer: last.Source}, last.Source.String() + " resigned"}
	case last.At < i.since:
		silence := now.Sub(i.since).Round(time.Millisecond)
		return explanation{Cause{Code: reasoncode.AdvertTimeout, Silence: silence}, "no advert heard for " + silence.String()}
	}
	silence := now.Sub(last.At).Round(time.Millisecond)
	text := "no advert from " + last.Source.String() + " for " + silence.String()
	return explanation{Cause{Code: reasoncode.AdvertTimeout, Peer: last.Source, Silence: silence}, text}
}
