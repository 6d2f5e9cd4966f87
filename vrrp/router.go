package vrrp

import (
	"cmp"
	"slices"
	"time"

	"github.com/keepmesh/keepmesh/reasoncode"
)

// Router owns every instance, sync group and tracked condition of a node. One goroutine calls it.
type Router struct {
	deferLimit       time.Duration // of the last PreemptionDeferred
	preemptionBarred bool          // see PreemptionBarred

	instances    []*instance // by InstanceID; nil where none
	groups       []*group    // sync groups by GroupID; nil where none
	units        []*group    // sync groups and lone instances, in the order of the configuration
	trackers     map[TrackerID]*tracker
	timers       timers
	startupDelay time.Duration
	poolPhase    Instant // a past instant at which an advert of a pool was due; zero: none yet

	started bool
	openAt  Instant // end of the startup delay; zero: none pending
	open    bool    // started, and not stopped
	stopped bool

	generation uint64
	out        []Action
}

// New returns a Router without instances; Prepare and Commit give it some.
func New() *Router { return &Router{trackers: make(map[TrackerID]*tracker)} }

func (r *Router) emit(a Action) { r.out = append(r.out, a) }

// later returns now+d, or never if d is not positive.
func later(now Instant, d time.Duration) Instant {
	if d <= 0 {
		return 0
	}
	return now.Add(d)
}

func due(at, now Instant) bool { return at != 0 && at <= now }

// Step handles one event, and returns the actions to carry out, in order. now must not be zero or
// go back. An event for an instance that a reload has removed is ignored. The result is valid until
// the next call of Step or Commit.
func (r *Router) Step(now Instant, event Event) []Action {
	r.out = r.out[:0]
	if r.stopped {
		return r.out
	}
	switch ev := event.(type) {
	case *Tick:
		r.stepTick(now)
	case *Start:
		r.stepStart(now)
	case *Resume:
		r.stepResume(now)
	case *PreemptionBarred:
		r.preemptionBarred = ev.On
	case *PreemptionDeferred:
		r.deferLimit = ev.Limit
	case *EndStartupDelay:
		r.openAt = 0
	case *TrackerChanged:
		r.stepTracker(now, ev)
	case *Stop:
		r.stepStop(now)
	default:
		if i := r.lookup(event.instance()); i != nil {
			r.stepInstance(now, i, event)
		}
	}
	return r.out
}

func (r *Router) stepInstance(now Instant, i *instance, event Event) {
	switch ev := event.(type) {
	case *Advert:
		r.stepAdvert(now, i, ev)
	case *SourceChanged:
		i.source, i.sourceKnown = plain(ev.Source), true
		r.settle(now, i.group, i)
	case *Permit:
		r.stepPermit(now, i.group, ev)
	case *Refuse:
		r.stepRefuse(now, i.group, ev)
	case *Revoke:
		r.revoke(now, i, givenBy(ev.Code, ev.Reason))
	case *Replaced:
		if i.state == Active {
			r.leave(now, i.group, i, Backup, silent, because(reasoncode.Replaced, ev.Reason))
		}
	case *Takeover:
		r.stepTakeover(now, i, ev)
	case *Tentative:
		r.stepTentative(i.group, ev)
	case *PreemptionExempt:
		i.exempt = ev.On
	case *Doubted:
		i.doubted = ev.Until
	case *Succeed:
		if i.state == Backup && i.resigned && !i.asked && i.due > now && !r.delayed(now) {
			i.due = now
			r.timers.sooner(i)
		}
	case *AddressLost:
		if i.state == Active {
			r.addressLost(now, i, ev.What)
		}
	case *AddressesAdded:
		if i.state == Active && i.cfg.Announce.Repeat > 0 {
			i.announceAt = later(now, i.cfg.Announce.Delay)
			r.timers.sooner(i)
		}
	case *Resumed:
		if i.state == Active {
			r.sendAdvert(now, i)
			r.announce(now, i) // another router may have held meanwhile, and be gone
			r.timers.sooner(i)
		}
	case *ExtraAdvert:
		if i.state == Active {
			r.sendExtraAdvert(now, i)
		}
	case *HoldFailed:
		if i.state == Active {
			r.holdFailed(now, i, ev)
		}
	case *Adjusted:
		r.adjust(now, i, ev)
	}
}

func (r *Router) stepTakeover(now Instant, i *instance, ev *Takeover) {
	if i.state != Backup || r.delayed(now) {
		return
	}
	reason := givenBy(ev.Code, ev.Reason)
	if ev.Reason == "" {
		reason = i.expiryReason(now)
	}
	r.downTimerExpired(now, i, true, reason)
}

// adjust applies a priority override.
func (r *Router) adjust(now Instant, i *instance, ev *Adjusted) {
	before := i.priority
	i.override = *ev
	r.applyPriority(i, ev.Cause)
	r.settle(now, i.group, i)
	// In a pool, a new holder rises above all backups. Until they have heard that, one of them may
	// preempt it, only to step down at its next advert.
	if ev.Tracker == SpreadTracker && i.state == Active && i.priority > before {
		r.sendExtraAdvert(now, i)
	}
}

// refinements bounds the work of one Deadline.
const refinements = 4

// Deadline returns when the Router needs a Tick, or false if no timer runs. It is never late, and
// exact unless many timers have moved since the last call. A Tick at an early deadline returns no
// action, and corrects the deadline.
func (r *Router) Deadline() (Instant, bool) {
	for n := 0; n < refinements && len(r.timers) > 0 && !r.timers.exact(); n++ {
		r.timers.refresh()
	}
	d := cmp.Or(r.openAt, never)
	if len(r.timers) > 0 {
		d = min(d, r.timers[0].key)
	}
	if d == never || r.stopped {
		return 0, false
	}
	return d, true
}

// Expiring reports whether the Deadline is certainly the end of an Active_Down_Timer, for which
// precision matters.
func (r *Router) Expiring() bool {
	return len(r.timers) > 0 && r.timers[0].state == Backup && r.timers[0].key == r.timers[0].due && r.timers.exact()
}

func (r *Router) lookup(id InstanceID) *instance {
	if id < 0 || int(id) >= len(r.instances) {
		return nil
	}
	return r.instances[id]
}

func (r *Router) stepStart(now Instant) {
	if r.started {
		return
	}
	r.started, r.open = true, true
	r.openAt = later(now, r.startupDelay)
	for _, g := range r.units {
		for _, m := range g.members {
			if m.priority != m.cfg.Priority {
				r.emit(&PriorityChanged{Instance: m.id, From: m.cfg.Priority, To: m.priority, Reason: "startup"})
			}
		}
	}
	for _, g := range r.units {
		r.settle(now, g, g.members[0])
	}
	r.sortReports()
}

// sortReports puts the reports of Start and Stop into keepalived's order, which goes through the
// configuration state by state. The other actions come first, and keep their order.
func (r *Router) sortReports() {
	rank := func(a Action) (turn, place int) {
		switch a := a.(type) {
		case *StateChanged:
			place = r.instances[a.Instance].place
			switch a.To {
			case Fault, Stopped:
				return 1, place
			case Backup:
				return 3, place
			case Initialize, Active:
			}
		case *GroupChanged:
			if a.To != Active {
				return 2, int(a.Group)
			}
		case *SendAdvert, *Hold, *Release, *Announce, *PriorityChanged:
			return 0, 0
		}
		return 4, 0
	}
	slices.SortStableFunc(r.out, func(a, b Action) int {
		turnA, placeA := rank(a)
		turnB, placeB := rank(b)
		return cmp.Or(turnA-turnB, placeA-placeB)
	})
}

func (r *Router) stepAdvert(now Instant, i *instance, ev *Advert) {
	if ev.Wire > Mesh || r.delayed(now) {
		return
	}
	source := plain(ev.Source)
	copied := i.repeated(now, ev, source)
	if i.outOfOrder(now, ev, source) || i.succeeded(now, ev, source) {
		return
	}
	i.heard[ev.Wire] = Heard{Source: source, Priority: ev.Priority, Interval: ev.Interval, At: now}
	r.yieldAfterStall(now, i)
	r.lapsed(now, i)
	switch i.state {
	case Backup:
		r.backupAdvert(now, i, ev, source, copied)
	case Active:
		r.activeAdvert(now, i, ev, source, copied)
	default: // RFC 9568 section 6.4.1: nothing is answered before Startup
	}
}

func (r *Router) delayed(now Instant) bool { return r.openAt > now }

// stepTick handles every expired timer. Each iteration moves the top instance's deadline beyond
// now, so the loop ends.
func (r *Router) stepTick(now Instant) {
	if due(r.openAt, now) {
		r.openAt = 0
	}
	for len(r.timers) > 0 && r.timers[0].key <= now {
		i := r.timers[0]
		if i.next() <= now {
			r.fire(now, i)
		}
		// Serving it may have put another instance on top.
		if r.timers[0] == i {
			r.timers.refresh()
		} else {
			r.timers.sooner(i)
		}
	}
}

func (r *Router) fire(now Instant, i *instance) {
	if r.lapsed(now, i) || r.yieldAfterStall(now, i) {
		return
	}
	if due(i.retryAt, now) {
		i.retryAt, i.holdFault = 0, ""
		r.settle(now, i.group, i)
	}
	if i.state == Backup && due(i.due, now) {
		r.downTimerExpired(now, i, false, i.expiryReason(now))
	} else if i.state == Active {
		if due(i.due, now) {
			r.adverTimerExpired(now, i)
		}
		r.reannounce(now, i)
	}
}

// lapsed revokes a group whose Permit has expired, and reports whether it did. After a stall the
// loop reads adverts before it serves timers, and must not answer them as master.
func (r *Router) lapsed(now Instant, i *instance) bool {
	if !due(i.until, now) {
		return false
	}
	r.revoke(now, i, because(reasoncode.LeaseExpired, "its lease has expired: no majority of the voters renewed it"))
	return true
}

// stepTentative lowers or restores the priority of a whole group, because one member that wins
// takes the others along.
func (r *Router) stepTentative(g *group, ev *Tentative) {
	reason := "the check for another MASTER has ended"
	if ev.On {
		reason = "the gateway or the whole LAN is silent, so another node may be MASTER"
	}
	for _, m := range g.members {
		if m.tentative != ev.On {
			m.tentative = ev.On
			r.applyPriority(m, cmp.Or(ev.Reason, reason))
		}
	}
}

// stepPermit lets a group that has asked become Active, or extends the permission of an Active one.
// A Permit that nobody waits for is ignored, because the advert that cancelled the request may come
// from the new master.
func (r *Router) stepPermit(now Instant, g *group, ev *Permit) {
	if ev.Until != 0 && ev.Until <= now {
		return
	}
	if a := g.asker(); a != nil && g.ready(a) && !ev.Renewal {
		r.becomeActive(now, g, a, a.expiryReason(now))
	}
	for _, m := range g.members {
		if m.state == Active {
			m.until, m.epoch = ev.Until, ev.Epoch
			r.timers.sooner(m)
		}
	}
}

// stepRefuse keeps the group in Backup until Retry.
func (r *Router) stepRefuse(now Instant, g *group, ev *Refuse) {
	a := g.asker()
	if a == nil {
		return
	}
	g.cancelRequest()
	a.verdict = ev.Verdict
	wait := ev.Retry
	if wait <= 0 {
		wait = a.down()
	}
	a.due = now.Add(wait)
	r.timers.sooner(a)
}

// revoke makes an Active group resign with priority 0, so that the successor waits only for its
// Skew_Time.
func (r *Router) revoke(now Instant, i *instance, reason explanation) {
	g := i.group
	g.cancelRequest()
	if slices.ContainsFunc(g.members, func(m *instance) bool { return m.state == Active }) {
		r.leave(now, g, i, Backup, once, reason)
	}
}

func (r *Router) addressLost(now Instant, i *instance, what string) {
	r.leave(now, i.group, i, Backup, once, because(reasoncode.AddressDeleted, what+" was deleted"))
	for _, m := range i.group.members {
		if m.state == Backup {
			m.due = now.Add(m.skew())
			r.timers.sooner(m)
		}
	}
}

func (r *Router) holdFailed(now Instant, i *instance, ev *HoldFailed) {
	i.holdFault = cmp.Or(ev.Reason, "the kernel refused the addresses")
	wait := ev.Retry
	if wait <= 0 {
		wait = i.down()
	}
	r.settle(now, i.group, i)
	i.retryAt = now.Add(wait)
	r.timers.sooner(i)
}

func (r *Router) stepStop(now Instant) {
	for _, g := range r.units {
		r.leave(now, g, g.members[0], Stopped, once, because(reasoncode.Shutdown, "stopped"))
	}
	r.sortReports()
	r.open, r.openAt, r.stopped = false, 0, true
}
