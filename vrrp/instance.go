package vrrp

import (
	"cmp"
	"container/heap"
	"math"
	"net/netip"
	"time"
)

// instance is one virtual router: RFC 9568 section 6 for one VRID.
type instance struct {
	id    InstanceID
	cfg   InstanceConfig
	group *group
	place int // its index in the configuration
	// tracks are its own trackers and its group's, after the rules for sync groups.
	tracks []Track

	state  State
	since  Instant
	reason explanation

	source      netip.Addr
	sourceKnown bool // configured, or reported by the shell
	priority    uint8
	learnt      time.Duration // Active_Adver_Interval
	verdict     string        // of the last Refuse

	sentAt     Instant // the last advert, in Active
	due        Instant // Active_Down_Timer in Backup, Adver_Timer in Active
	preemptAt  Instant // end of the preempt delay; zero: not running
	deferredAt Instant // start of a deferred preemption; zero: none
	exempt     bool    // see PreemptionExempt
	announceAt Instant // second set after becoming Active
	lowerAt    Instant // second set after a lower-priority advert
	refreshAt  Instant
	until      Instant // end of the right to hold
	retryAt    Instant // end of a fault reported by HoldFailed
	epoch      uint64
	doubted    Instant // Doubted.Until
	heirAt     Instant // when it replaced an Active instance; 0: it did not

	// wants is set if the Active_Down_Timer has expired since the last accepted advert, so that
	// only its group keeps the instance from being Active (keepalived's wantstate).
	wants bool
	// asked is set while a WantHold is unanswered.
	asked bool
	// resigned is set if the last advert of the Active router had priority 0.
	resigned      bool
	resignedBy    netip.Addr    // the sender of that advert
	tentative     bool          // it holds with the lowest priority
	ownerConflict ownerConflict // the other address owner, where there is one
	holdFault     string
	override      Adjusted // the operator's override
	lower         Heard    // the last advert discarded for its lower priority
	heard         [2]Heard

	key Instant
	pos int

	// Preallocated actions, so that the steady state and a takeover do not allocate. A Step emits
	// each of them at most once.
	advert   SendAdvert
	hold     Hold
	announce Announce
	entered  StateChanged
	note     Note
}

func newInstance(id InstanceID, cfg InstanceConfig) *instance {
	return &instance{
		id: id, cfg: cfg, priority: cfg.Priority, learnt: cfg.AdvertInterval,
		source: plain(cfg.Source), sourceKnown: cfg.Source.IsValid(),
	}
}

// plain removes the zone and the IPv4 mapping, which must not affect comparisons.
func plain(a netip.Addr) netip.Addr { return a.Unmap().WithZone("") }

func (i *instance) owner() bool { return i.cfg.Priority == Owner }

// up reports whether the instance takes part in the protocol.
func (i *instance) up() bool { return i.state == Backup || i.state == Active }

func (i *instance) settled(now Instant, to State, reason explanation) {
	i.state, i.since, i.reason = to, now, reason
	i.due, i.preemptAt, i.deferredAt = 0, 0, 0
	i.announceAt, i.lowerAt, i.refreshAt = 0, 0, 0
	i.until, i.epoch = 0, 0
	i.wants, i.asked, i.resigned = false, false, false
	i.lower = Heard{}
	i.ownerConflict.adverts, i.ownerConflict.until = 0, 0
}

// repeated reports whether ev is a copy of an advert that has just arrived on the other wire. After
// half an interval, or after a resignation on its own wire, it counts as the next advert.
func (i *instance) repeated(now Instant, ev *Advert, source netip.Addr) bool {
	other := &i.heard[LAN]
	if ev.Wire == LAN {
		other = &i.heard[Mesh]
	}
	interval := i.cfg.AdvertInterval
	if ev.Interval > 0 && ev.Interval < interval {
		interval = ev.Interval
	}
	own := &i.heard[ev.Wire]
	if hasResignedSince := own.Source == source && own.Priority == 0 && own.At >= other.At; hasResignedSince && ev.Priority != 0 {
		return false
	}
	return other.At != 0 && other.Priority == ev.Priority && other.Source == source &&
		now.Sub(other.At) < interval/2
}

// outOfOrder reports whether the sender of an advert on the peer link has since resigned on the
// LAN. After a stall, the loop reads one wire after the other.
func (i *instance) outOfOrder(now Instant, ev *Advert, source netip.Addr) bool {
	last := &i.heard[LAN]
	return ev.Wire == Mesh && ev.Priority != 0 && last.At != 0 && last.Priority == 0 && last.Source == source &&
		now.Sub(last.At) < i.cfg.AdvertInterval/2
}

// succeeded reports whether ev is a late resignation on the peer link from a router that already
// has a successor. The successor has advertised on the LAN, and might not do so again within
// Skew_Time.
func (i *instance) succeeded(now Instant, ev *Advert, source netip.Addr) bool {
	last := &i.heard[LAN]
	return ev.Wire == Mesh && ev.Priority == 0 && i.state == Backup && last.At != 0 && last.Source != source &&
		(last.Priority >= i.priority || i.cfg.NoPreempt && last.Priority > 0) && now.Sub(last.At) < i.cfg.AdvertInterval
}

// learn adopts the sender's advert interval (RFC 9568 section 6.4.2). VRRPv2 does not do that.
func (r *Router) learn(i *instance, ev *Advert) {
	if i.cfg.Version != 3 || ev.Interval <= 0 || ev.Interval == i.learnt {
		return
	}
	i.learnt = ev.Interval
	r.emit(&Note{Instance: i.id, Kind: IntervalLearnt, Wire: ev.Wire, Priority: ev.Priority, Source: plain(ev.Source)})
}

// skewTime is Skew_Time (RFC 9568 section 6.1). VRRPv3 scales it with the learnt interval, counted
// in whole centiseconds; VRRPv2 takes it as a part of one second (RFC 3768 section 6.1). The
// arithmetic is keepalived's, in whole microseconds with the multiplication first, so that two
// routers of equal priority wait equally long.
func skewTime(version, priority uint8, interval time.Duration) time.Duration {
	missing := time.Duration(256 - int(priority))
	if version == 3 {
		centiseconds := interval / (10 * time.Millisecond)
		return missing * centiseconds * 625 / 16 * time.Microsecond
	}
	return missing * 1_000_000 / 256 * time.Microsecond
}

func (i *instance) skew() time.Duration { return skewTime(i.cfg.Version, i.priority, i.learnt) }

// down is Active_Down_Interval (RFC 9568 section 6.1), with down_timer_adverts for the factor 3.
func (i *instance) down() time.Duration {
	return time.Duration(i.cfg.DownTimerAdverts)*i.learnt + i.skew()
}

// never sorts behind every real deadline.
const never = Instant(math.MaxInt64)

// next returns the instance's earliest deadline.
func (i *instance) next() Instant {
	return cmp.Or(Earliest(i.due, i.announceAt, i.lowerAt, i.refreshAt, i.until, i.retryAt), never)
}

// timers is a min-heap of all instances by key, which is a lower bound of next. An advert in Backup
// moves next later without touching the heap: the instance reaches the top at its old key and is
// sorted in again. Code that may move next earlier must call sooner.
type timers []*instance

// Len, Less, Swap, Push and Pop are for package heap.
func (t timers) Len() int           { return len(t) }
func (t timers) Less(a, b int) bool { return t[a].key < t[b].key }

func (t timers) Swap(a, b int) {
	t[a], t[b] = t[b], t[a]
	t[a].pos, t[b].pos = a, b
}

func (t *timers) Push(i any) {
	i.(*instance).pos = len(*t)
	*t = append(*t, i.(*instance))
}

func (t *timers) Pop() any {
	last := len(*t) - 1
	i := (*t)[last]
	(*t)[last] = nil
	*t = (*t)[:last]
	return i
}

func (t *timers) add(i *instance) {
	i.key = i.next()
	heap.Push(t, i)
}

func (t *timers) remove(i *instance) { heap.Remove(t, i.pos) }

// sooner moves the instance up in the heap if its next deadline is before its key.
func (t *timers) sooner(i *instance) {
	if n := i.next(); n < i.key {
		i.key = n
		heap.Fix(t, i.pos)
	}
}

// exact reports whether the top instance's key equals its deadline.
func (t timers) exact() bool { return t[0].key == t[0].next() }

// refresh makes the key of the top exact.
func (t *timers) refresh() {
	top := (*t)[0]
	top.key = top.next()
	heap.Fix(t, 0)
}
