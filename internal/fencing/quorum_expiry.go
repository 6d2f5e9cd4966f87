package fencing

import (
	"net/netip"
	"slices"
	"time"

	"github.com/keepmesh/keepmesh/internal/fencing/lease"
	"github.com/keepmesh/keepmesh/reasoncode"
	"github.com/keepmesh/keepmesh/vrrp"
	"github.com/keepmesh/keepmesh/vrrp/speaker"
)

// endWithLeases makes the Router release each group's addresses when its lease expires. It is
// called when the gate is lost, since nothing else would silence them.
func (q *Quorum) endWithLeases(now vrrp.Instant) {
	for _, g := range q.groups {
		if g == nil || g.until == 0 || !g.holds() {
			continue
		}
		in := g.instances[0]
		if g.until <= now {
			q.router.Enqueue(&vrrp.Revoke{Instance: in.ID, Code: reasoncode.LeaseExpired, Reason: "its lease has expired, and the gate no longer silences its addresses"})
			continue
		}
		v, _ := q.router.Instance(in.ID)
		q.router.Enqueue(&vrrp.Permit{Instance: in.ID, Epoch: v.Epoch, Until: g.until, Renewal: true})
	}
}

// leaseExpired reports whether the instance's lease has expired and has not been renewed yet.
func (in *instance) leaseExpired(now vrrp.Instant) bool {
	return in.leaseGroup != nil && in.leaseGroup.until != 0 && in.leaseGroup.until <= now
}

func (q *Quorum) isExclusive(now vrrp.Instant, in *instance) bool {
	return in.leaseGroup != nil && in.leaseGroup.until > now
}

func (q *Quorum) admitRival(now vrrp.Instant, in *instance, a speaker.Advert) bool {
	q.yieldIfExpired(now, in, a.Source)
	return !q.defendsLease(now, in, a)
}

// restraint is 0, because a holder whose lease is valid has not been replaced.
func (q *Quorum) restraint() time.Duration { return 0 }

// yieldIfExpired handles another master's advert. If this node's lease has expired, it steps down
// whatever the priorities are.
func (q *Quorum) yieldIfExpired(now vrrp.Instant, in *instance, source netip.Addr) {
	// The advert's time may be much earlier, if it was queued while this process stalled.
	present := q.loop.Now()
	if in.State != vrrp.Active || !in.leaseExpired(present) {
		return
	}
	q.yield(now, in, source.String())
}

// HandleAnnouncement is called when another host announces an address of a master. If the lease has
// expired and that host is a member, the master steps down. Any other host could turn a short outage
// into a move.
func (q *Quorum) HandleAnnouncement(id vrrp.InstanceID, mac [6]byte) {
	now, in := q.loop.Now(), q.instances.lookup(id)
	if in == nil || in.State != vrrp.Active || !in.leaseExpired(now) {
		return
	}
	if member := q.MemberWithMAC(mac); member != "" {
		q.yield(now, in, member)
	}
}

// yield makes a master without a lease step down for its successor.
func (q *Quorum) yield(now vrrp.Instant, in *instance, successor string) {
	q.replacedAt = q.loop.Now()
	q.router.Enqueue(&vrrp.Revoke{Instance: in.ID, Code: reasoncode.LeaseLost, Reason: "its lease has expired, and " + successor + " holds it"})
	q.router.Settle(now)
}

// refuseIfExpired replaces a takeover with a refusal if its lease expired after it was won, because
// this process stalled. It reports whether it did. The instance asks again once the queued packets
// have been read.
func (q *Quorum) refuseIfExpired(ev vrrp.Event) bool {
	var id vrrp.InstanceID
	switch ev := ev.(type) {
	case *vrrp.Permit:
		id = ev.Instance
	case *vrrp.Takeover:
		id = ev.Instance
	default:
		return false
	}
	in := q.instances.lookup(id)
	if in == nil || in.leaseGroup == nil || in.leaseGroup.holds() || !in.leaseExpired(q.loop.Now()) {
		return false
	}
	q.router.Enqueue(&vrrp.Refuse{Instance: id, Verdict: verdictLeased, Retry: time.Millisecond})
	return true
}

// renewed extends the leases of all groups that have one.
func (q *Quorum) renewed(now vrrp.Instant, a *lease.Renewed) {
	if q.holdOnMeshLoss {
		return
	}
	for _, g := range q.groups {
		switch {
		case g == nil || g.until == 0:
		case a.Urgent != a.Until && q.holder.Urgent(g.id):
			q.resume(now, g, a.Urgent)
		default:
			q.resume(now, g, a.Until)
		}
	}
	q.host.Renewed(q.endOf)
}

// resume sets a new end for a group's lease. If the lease had expired, the group advertises again
// at once.
func (q *Quorum) resume(now vrrp.Instant, g *leaseGroup, until vrrp.Instant) {
	was := g.until
	g.until = until
	q.watchExpiry(g)
	if was == 0 || was > now {
		return
	}
	if g.demotes && g.holds() { // the control process may have demoted its scripts already
		q.demote(g)
		return
	}
	for _, in := range g.instances {
		if in.State == vrrp.Active {
			q.router.Enqueue(&vrrp.Resumed{Instance: in.ID})
		}
	}
}

// dropUnleasedAdverts removes the adverts of instances whose lease has expired, because another
// node may have it by now. Resignations are kept.
func (q *Quorum) dropUnleasedAdverts(actions []vrrp.Action) []vrrp.Action {
	if !q.isEnabled() {
		return actions
	}
	var now vrrp.Instant
	return slices.DeleteFunc(actions, func(a vrrp.Action) bool {
		x, isAdvert := a.(*vrrp.SendAdvert)
		if !isAdvert || x.Priority == 0 || q.instances.lookup(x.Instance).leaseGroup == nil {
			return false
		}
		if now == 0 {
			now = q.loop.Now()
		}
		return q.instances.lookup(x.Instance).leaseExpired(now)
	})
}

// recovery is how long a node does not preempt after it was replaced while still running. It may
// stall again, and clients would lose their connections each time.
const recovery = 5 * time.Second

// refusesPreemption refuses a preemption during the recovery time, and reports whether it did.
func (q *Quorum) refusesPreemption(now vrrp.Instant, in *instance) bool {
	if in.leaseGroup == nil || q.replacedAt == 0 || now.Sub(q.replacedAt) >= recovery {
		return false
	}
	if last, heard := in.Senders.Latest(); heard && last.Priority == 0 {
		return false // the holder has resigned, so the address moves anyway
	}
	g := in.leaseGroup
	g.verdict, g.text = verdictLeased, "another node took over while this one was stalled or unreachable. It will preempt after a few seconds without a stall."
	q.router.Enqueue(&vrrp.Refuse{Instance: in.ID, Verdict: verdictLeased, Retry: recovery - now.Sub(q.replacedAt)})
	return true
}

// HandleSuspend ends all leases of this node after the machine was suspended: its clock has
// stopped, but the voters' clocks have not.
func (q *Quorum) HandleSuspend() {
	if !q.isEnabled() {
		return
	}
	for _, g := range q.groups {
		if g != nil && g.holds() && !q.holdOnMeshLoss {
			q.router.Enqueue(&vrrp.Revoke{Instance: g.instances[0].ID, Code: reasoncode.LeaseExpired, Reason: "the machine was suspended, so its lease may have expired"})
		}
	}
	q.holder.Invalidate()
	q.needsFlush = true
	q.router.Settle(q.loop.Now())
}
