package fencing

import (
	"fmt"
	"slices"
	"time"

	"github.com/keepmesh/keepmesh/internal/fencing/lease"
	"github.com/keepmesh/keepmesh/internal/fencing/timing"
	"github.com/keepmesh/keepmesh/reasoncode"
	"github.com/keepmesh/keepmesh/vrrp"
)

// A holder that has released its addresses keeps renewing their lease until its demotion scripts
// have started, for handoverTimeout at most. The loop keeps running meanwhile.
// quorum_handoverchange.go continues the wait through a reload or a restart, and quorum_slowhandover.go has the
// successor's side.

const (
	// The scripts are polled after a sixteenth of the time waited so far, within these limits.
	minScriptPoll = 200 * time.Microsecond
	maxScriptPoll = 2 * time.Millisecond
	// slowHandover is the wait from which the backups may have claimed the lease in vain.
	slowHandover = lease.RetryInterval
	// slowHandoverMemory is how long IsHandingOver stays true after a slow handover. It outlasts the
	// interval of the snapshots on a large host.
	slowHandoverMemory = 2 * time.Second
)

// ScriptWatch follows the notify scripts of an instance that has stopped being MASTER, and those of
// its sync group. It stays valid if a reload removes or renames them.
type ScriptWatch interface {
	// Started reports whether the scripts of the latest transition have started.
	Started() bool
	// Renewed publishes a new end of the lease that is kept for the scripts.
	Renewed(until vrrp.Instant)
}

// handover is a lease that is kept for demotion scripts that have not started yet.
type handover struct {
	id        lease.ID        // negative once it is detached from its group; see quorum_handoverchange.go
	addresses []lease.Address // of instances
	short     time.Duration   // the group's short lease duration; 0: only the long one
	since     vrrp.Instant    // when the addresses were released
	resigned  bool            // the lease was valid then, so the node wants another to take over
	returnAt  vrrp.Instant    // when the lease is returned; 0 while the scripts are awaited
	overdue   bool            // the scripts had not started by then

	instances []*instance   // those that are demoted; a reload may have removed them
	scripts   []ScriptWatch // parallel to instances
	reported  bool          // the Host has been notified of their transitions
	released  []*instance   // those whose Released message waits for the lease's return
	blocked   []*leaseGroup // the groups that need these addresses, and so cannot claim
}

// handovers are the handovers of this node.
type handovers struct {
	pending  []*handover
	pollAt   vrrp.Instant // when pending is checked next; 0 if it is empty
	lastID   lease.ID     // of the latest detached handover; 0: none
	slowEnd  vrrp.Instant // when a slow handover last ended; 0: never
	stopping bool         // the Router has been stopped
}

// returning reports whether a handover still has the lease of one of the group's addresses.
func (g *leaseGroup) returning() bool { return g != nil && len(g.handovers) > 0 }

// needsHandover reports whether scripts have to start before the lease of a master that has just
// released its addresses may be returned.
func (q *Quorum) needsHandover(in *instance) bool {
	g, plan := in.leaseGroup, q.plan
	if in.State != vrrp.Active || !q.holder.Has(g.id) {
		return false
	}
	isRemoved := plan != nil && slices.Contains(plan.Removed, in.ID)
	ends := q.handovers.stopping || isRemoved
	return g.demotes || (g.notifiesEnd && ends)
}

// beginHandover adds an instance to the handover of its group.
func (q *Quorum) beginHandover(now vrrp.Instant, in *instance) {
	g := in.leaseGroup
	if !g.returning() {
		h := &handover{id: g.id, short: g.short, since: now, resigned: g.leavesByChoice(now), blocked: []*leaseGroup{g}}
		g.handovers = []*handover{h}
		q.handovers.add(now, h)
	}
	q.watchScripts(g.handovers[0], in)
}

// completeHandover adds the members that were not masters to the handover of a group that has released
// everything. A reload may have given the group their leases while their scripts had not started.
func (q *Quorum) completeHandover(g *leaseGroup) {
	h := g.handovers[0]
	if h.isDetached() || len(h.instances) == len(g.instances) {
		return
	}
	for _, in := range g.instances {
		if !slices.Contains(h.instances, in) {
			q.watchScripts(h, in)
		}
	}
}

func (q *Quorum) watchScripts(h *handover, in *instance) {
	h.addresses = append(h.addresses, in.leaseAddresses...)
	h.instances = append(h.instances, in)
	h.scripts = append(h.scripts, q.host.WatchScripts(in.ID))
}

func (all *handovers) add(now vrrp.Instant, h *handover) {
	all.pending = append(all.pending, h)
	all.pollAt = vrrp.Earliest(all.pollAt, now.Add(minScriptPoll))
}

// hasStarted reports whether all scripts have started.
func (h *handover) hasStarted() bool {
	// An instance is Active until the Host has been notified of its transition.
	h.reported = h.reported || !slices.ContainsFunc(h.instances, func(in *instance) bool { return in.State == vrrp.Active })
	return h.reported && !slices.ContainsFunc(h.scripts, func(w ScriptWatch) bool { return !w.Started() })
}

func (h *handover) isSlow(now vrrp.Instant) bool { return now.Sub(h.since) >= slowHandover }

// pollHandovers ends the handovers whose scripts have started or are overdue.
func (q *Quorum) pollHandovers(now vrrp.Instant) {
	all := &q.handovers
	if all.pollAt == 0 || all.pollAt > now {
		return
	}
	if q.plan != nil { // until a reload has regrouped the addresses, masters may share their lease
		all.pollAt = now.Add(minScriptPoll)
		return
	}
	all.pollAt = 0
	var ended []*handover
	all.pending = slices.DeleteFunc(all.pending, func(h *handover) bool {
		if next := q.advance(now, h); next > now {
			all.pollAt = vrrp.Earliest(all.pollAt, next)
			return false
		}
		ended = append(ended, h)
		return true
	})
	if len(ended) == 0 {
		return
	}
	for _, h := range ended {
		q.returnLease(now, h)
	}
	q.flush(now) // the voters have to know before a successor asks them
	for _, h := range ended {
		if h.overdue {
			q.reportOverdue(h)
			continue
		}
		for _, in := range h.released {
			q.sendReleased(in)
		}
	}
}

// advance checks the scripts of a handover. It returns when to check again, or a time that is not
// after now if the lease is to be returned.
func (q *Quorum) advance(now vrrp.Instant, h *handover) vrrp.Instant {
	if h.returnAt != 0 {
		return h.returnAt
	}
	started, waited := h.hasStarted(), now.Sub(h.since)
	if !started && waited < q.handoverTimeout(h) {
		q.publishLease(now, h)
		return now.Add(min(max(waited/16, minScriptPoll), maxScriptPoll))
	}
	h.overdue, h.returnAt = !started, now
	if h.isSlow(now) {
		q.resignAgain(now, h)
		h.returnAt = now.Add(resignationLead)
	}
	return h.returnAt
}

// handoverTimeout returns how long a lease is kept for scripts that have not started.
func (q *Quorum) handoverTimeout(h *handover) time.Duration {
	var delay time.Duration
	if q.handovers.stopping {
		for _, in := range h.instances {
			delay = max(delay, in.settings.Scripts.StopDelay)
		}
	}
	return timing.DemotionTimeout + delay
}

// publishLease keeps the lease's end current for the control process. After a stall it would
// otherwise find an expired lease, and run the scripts with a state that the instance is not in.
func (q *Quorum) publishLease(now vrrp.Instant, h *handover) {
	if w, _ := q.holder.FullyHeld(now, h.id); w.Until > now {
		for _, scripts := range h.scripts {
			scripts.Renewed(w.Until)
		}
	}
}

// returnLease ends a handover. The caller flushes, and then sends the Released messages.
func (q *Quorum) returnLease(now vrrp.Instant, h *handover) {
	if h.isSlow(now) {
		q.handovers.slowEnd = now
	}
	for _, g := range h.blocked {
		g.handovers = slices.DeleteFunc(g.handovers, func(other *handover) bool { return other == h })
	}
	q.holder.Release(now, h.id)
	q.durationsStale = q.durationsStale || h.isDetached()
	q.needsFlush = true
}

// reportOverdue raises the alarm for scripts that have not started, here and on the successor.
func (q *Quorum) reportOverdue(h *handover) {
	first := h.instances[0]
	for _, in := range h.released {
		q.sendOverdue(in)
	}
	id := first.ID
	if q.instances.lookup(id) != first {
		id = -1 // a reload has removed it
	}
	text := fmt.Sprintf("The demotion scripts of %s did not start within %s, and the lease was returned without them. ", first.Config.Name, q.handoverTimeout(h))
	q.host.Event(reasoncode.DemotionTimedOut, id, text+overdueAdvice(q.selfName()))
}

func (q *Quorum) selfName() string {
	if q.link.IsOpen() {
		return q.link.SelfName
	}
	return "this node"
}

func overdueAdvice(node string) string {
	return "Two nodes may be primary. Check the service on " + node + ", and look there for a stalled control process or a hung file system"
}

// noteStop records that the Router has been stopped.
func (q *Quorum) noteStop() { q.handovers.stopping = true }

// announceRelease waits until the lease has been returned.
func (q *Quorum) announceRelease(in *instance) {
	if g := in.leaseGroup; g.returning() {
		h := g.handovers[0]
		h.released = append(h.released, in)
		return
	}
	q.sendReleased(in)
}

// AwaitHandovers blocks until all leases that are kept for scripts have been returned. It is for a
// process that has stopped its Router and will not run its loop again. It serves the peer link to
// renew the leases. Once the wait gets long it also calls serve, which may be nil.
func (q *Quorum) AwaitHandovers(serve func()) {
	began := q.loop.Now()
	for q.isEnabled() && q.handovers.pollAt != 0 {
		q.loop.Rest(q.loop.Now(), q.handovers.pollAt)
		q.link.Receive()
		now := q.loop.Now()
		q.router.Settle(now)
		if serve != nil && now.Sub(began) >= slowHandover {
			serve()
		}
	}
}

// IsHandingOver reports whether demotion scripts of this node delay a takeover, or did so a moment ago.
func (q *Quorum) IsHandingOver(now vrrp.Instant) bool {
	if !q.isEnabled() {
		return false
	}
	all := &q.handovers
	justEnded := all.slowEnd != 0 && now.Sub(all.slowEnd) < slowHandoverMemory
	return justEnded || slices.ContainsFunc(all.pending, func(h *handover) bool { return h.isSlow(now) })
}
