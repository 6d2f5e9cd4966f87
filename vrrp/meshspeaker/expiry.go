package meshspeaker

import (
	"net/netip"
	"slices"
	"time"

	"github.com/keepmesh/keepmesh/reasoncode"
	"github.com/keepmesh/keepmesh/vrrp"
	"github.com/keepmesh/keepmesh/vrrp/lease"
)

// endWithLeases makes the Router release each group's addresses when its lease expires. It is
// called when the gate is lost, since nothing else would silence them.
func (l *leases) endWithLeases(now vrrp.Instant) {
	for _, g := range l.groups {
		if g == nil || g.until == 0 || !g.holds() {
			continue
		}
		in := g.instances[0]
		if g.until <= now {
			l.speaker.Enqueue(&vrrp.Revoke{Instance: in.ID, Code: reasoncode.LeaseExpired, Reason: "its lease has expired, and the gate no longer silences its addresses"})
			continue
		}
		v, _ := l.speaker.Instance(in.ID)
		l.speaker.Enqueue(&vrrp.Permit{Instance: in.ID, Epoch: v.Epoch, Until: g.until, Renewal: true})
	}
}

// leaseExpired reports whether the instance's lease has expired and has not been renewed yet.
func (in *instance) leaseExpired(now vrrp.Instant) bool {
	return in.leaseGroup != nil && in.leaseGroup.until != 0 && in.leaseGroup.until <= now
}

// yieldIfExpired handles another master's advert. If this node's lease has expired, it steps down
// whatever the priorities are.
func (s *Speaker) yieldIfExpired(now vrrp.Instant, in *instance, source netip.Addr) {
	// The advert's time may be much earlier, if it was queued while this process stalled.
	present := s.loop.Now()
	if in.State != vrrp.Active || !in.leaseExpired(present) {
		return
	}
	s.leases.replacedAt = present
	s.Enqueue(&vrrp.Revoke{Instance: in.ID, Code: reasoncode.LeaseLost, Reason: "its lease has expired, and " + source.String() + " holds it"})
	s.Settle(now)
}

// refuseIfExpired replaces a takeover with a refusal if its lease expired after it was won, because
// this process stalled. It reports whether it did. The instance asks again once the queued packets
// have been read.
func (s *Speaker) refuseIfExpired(ev vrrp.Event) bool {
	var id vrrp.InstanceID
	switch ev := ev.(type) {
	case *vrrp.Permit:
		id = ev.Instance
	case *vrrp.Takeover:
		id = ev.Instance
	default:
		return false
	}
	in := s.lookup(id)
	if in == nil || in.leaseGroup == nil || in.leaseGroup.holds() || !in.leaseExpired(s.loop.Now()) {
		return false
	}
	s.Enqueue(&vrrp.Refuse{Instance: id, Verdict: verdictLeased, Retry: time.Millisecond})
	return true
}

// renewed extends the leases of all groups that have one.
func (l *leases) renewed(now vrrp.Instant, a *lease.Renewed) {
	if l.holdOnMeshLoss {
		return
	}
	for _, g := range l.groups {
		switch {
		case g == nil || g.until == 0:
		case a.Urgent != a.Until && l.holder.Urgent(g.id):
			l.resume(now, g, a.Urgent)
		default:
			l.resume(now, g, a.Until)
		}
	}
	l.host.Renewed(l.endOf)
}

// LeaseEnd returns when the lease of an instance ends, or 0 if it has none or one without an end.
func (s *Speaker) LeaseEnd(id vrrp.InstanceID) vrrp.Instant {
	if in := s.lookup(id); in != nil && in.leaseGroup != nil {
		return in.leaseGroup.until
	}
	return 0
}

// resume sets a new end for a group's lease. If the lease had expired, the group advertises again
// at once.
func (l *leases) resume(now vrrp.Instant, g *leaseGroup, until vrrp.Instant) {
	was := g.until
	g.until = until
	l.watchExpiry(g)
	if was == 0 || was > now {
		return
	}
	if g.demotes && g.holds() { // the control process may have demoted its scripts already
		l.demote(g)
		return
	}
	for _, in := range g.instances {
		if in.State == vrrp.Active {
			l.speaker.Enqueue(&vrrp.Resumed{Instance: in.ID})
		}
	}
}

// dropUnleasedAdverts removes the adverts of instances whose lease has expired, because another
// node may have it by now. Resignations are kept.
func (s *Speaker) dropUnleasedAdverts(actions []vrrp.Action) []vrrp.Action {
	if s.leases == nil {
		return actions
	}
	var now vrrp.Instant
	return slices.DeleteFunc(actions, func(a vrrp.Action) bool {
		x, isAdvert := a.(*vrrp.SendAdvert)
		if !isAdvert || x.Priority == 0 || s.lookup(x.Instance).leaseGroup == nil {
			return false
		}
		if now == 0 {
			now = s.loop.Now()
		}
		return s.lookup(x.Instance).leaseExpired(now)
	})
}

// recovery is how long a node does not preempt after it was replaced while still running. It may
// stall again, and clients would lose their connections each time.
const recovery = 5 * time.Second

// refusesWhileRecovering refuses a preemption during the recovery time, and reports whether it did.
func (l *leases) refusesWhileRecovering(now vrrp.Instant, in *instance) bool {
	if l == nil || in.leaseGroup == nil || l.replacedAt == 0 || now.Sub(l.replacedAt) >= recovery {
		return false
	}
	if last, heard := in.Senders.Latest(); heard && last.Priority == 0 {
		return false // the holder has resigned, so the address moves anyway
	}
	g := in.leaseGroup
	g.verdict, g.text = verdictLeased, "another node took over while this one was stalled or unreachable. It will preempt after a few seconds without a stall."
	l.speaker.Enqueue(&vrrp.Refuse{Instance: in.ID, Verdict: verdictLeased, Retry: recovery - now.Sub(l.replacedAt)})
	return true
}

// HandleSuspend ends all leases of this node after the machine was suspended: its clock has
// stopped, but the voters' clocks have not.
func (s *Speaker) HandleSuspend() {
	l := s.leases
	if l == nil {
		return
	}
	for _, g := range l.groups {
		if g != nil && g.holds() && !l.holdOnMeshLoss {
			s.Enqueue(&vrrp.Revoke{Instance: g.instances[0].ID, Code: reasoncode.LeaseExpired, Reason: "the machine was suspended, so its lease may have expired"})
		}
	}
	l.holder.Invalidate()
	l.needsFlush = true
	s.Settle(s.loop.Now())
}
