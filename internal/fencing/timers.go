package fencing

import (
	"container/heap"

	"github.com/keepmesh/keepmesh/internal/fencing/lanprobe"
	"github.com/keepmesh/keepmesh/internal/fencing/veto"
	"github.com/keepmesh/keepmesh/vrrp"
	"github.com/keepmesh/keepmesh/vrrp/speaker"
)

// runTimers serves every instance whose deadline has passed.
func (s *Speaker) runTimers(now vrrp.Instant) {
	for {
		if at := s.timers.heap.first(); at == 0 || at > now {
			return
		}
		in := s.timers.heap[0]
		s.Vetoes.joinDue(now, in)
		s.Announcer.arrivalDue(now, in)
		s.Elections.due(now, in)
		s.Availability.disputeDue(now, in)
		s.Announcer.reannounceDue(now, in)
		s.LAN.prober.Due(now, in.probes)
		s.LAN.runProber(now)
		if in.veto != nil {
			if at, ok := in.veto.Deadline(); ok && at <= now {
				s.Vetoes.step(now, in, &veto.Tick{})
			}
		}
		s.timers.schedule(in)
		if in.deadline != 0 && in.deadline <= now {
			// A machine that stays due would spin; serve it with the next wake-up.
			s.timers.heap.set(in, now+1)
			return
		}
	}
}

// timers has the deadline of each instance.
type timers struct {
	loop   *speaker.Loop
	prober *lanprobe.Machine
	heap   timerHeap // the instances that have a deadline
}

// nextDeadline returns the earliest of all timers of an instance, or 0.
func (ts *timers) nextDeadline(in *instance) vrrp.Instant {
	var at vrrp.Instant
	if in.veto != nil {
		at, _ = in.veto.Deadline()
	}
	at = vrrp.Earliest(at, in.disputeDeadline())
	return vrrp.Earliest(at, ts.prober.Deadline(in.probes), in.join.next, in.election.Deadline(), in.arrival.Deadline(), in.reannounce.next)
}

// schedule must be called after any timer of an instance has changed.
func (ts *timers) schedule(in *instance) {
	at := ts.nextDeadline(in)
	if at != 0 && at != in.deadline {
		at = max(at, ts.loop.Now()) // a new deadline in the past would be taken for a stall of the loop
	}
	ts.heap.set(in, at)
}

// timerHeap is a min-heap of instances, ordered by deadline.
type timerHeap []*instance

// Len, Less, Swap, Push and Pop implement heap.Interface.
func (h timerHeap) Len() int { return len(h) }

func (h timerHeap) Less(a, b int) bool { return h[a].deadline < h[b].deadline }

func (h timerHeap) Swap(a, b int) {
	h[a], h[b] = h[b], h[a]
	h[a].heapPos, h[b].heapPos = a, b
}

func (h *timerHeap) Push(x any) {
	in := x.(*instance)
	in.heapPos = len(*h)
	*h = append(*h, in)
}

func (h *timerHeap) Pop() any {
	last := len(*h) - 1
	in := (*h)[last]
	in.deadline, in.heapPos = 0, -1
	*h = (*h)[:last]
	return in
}

// first returns the earliest deadline, or 0 if there is none.
func (h timerHeap) first() vrrp.Instant {
	if len(h) == 0 {
		return 0
	}
	return h[0].deadline
}

// set changes an instance's deadline; 0 removes it from the heap.
func (h *timerHeap) set(in *instance, at vrrp.Instant) {
	switch {
	case at == 0 && in.heapPos >= 0:
		heap.Remove(h, in.heapPos)
	case at == 0:
	case in.heapPos < 0:
		in.deadline = at
		heap.Push(h, in)
	default:
		in.deadline = at
		heap.Fix(h, in.heapPos)
	}
}
