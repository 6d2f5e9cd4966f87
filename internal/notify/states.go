package notify

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/internal/fencing/lease"
	"github.com/keepmesh/keepmesh/internal/fencing/timing"
	"github.com/keepmesh/keepmesh/vrrp"
	"github.com/keepmesh/keepmesh/vrrp/speaker"
)

// This file keeps the scripts in line with the real state when the vrrp process, or the control
// process itself, stalls or crashes.

const (
	// lateAfter is the age from which a transition counts as replayed after a stall.
	lateAfter = time.Second
	// expiryGrace lets a vrrp process that is running report an expired lease itself.
	expiryGrace = 2 * time.Millisecond
	// startTimeout is how long VRRPEnded waits for scripts to start.
	startTimeout = 10 * time.Millisecond
)

// Init is the state of an instance before its first transition. It is never notified.
const Init = string(ipc.Init)

// Observer is told what an operator should know. Its methods must not call the Notifier.
type Observer interface {
	// ScriptProblem says what is wrong with an object's scripts; an empty text clears it.
	ScriptProblem(o Object, text string)
	// Demoted says that scripts were given a state that the vrrp process has not reported.
	Demoted(c Change, reason string)
}

// Transition is a change of state as the vrrp process reports it.
type Transition struct {
	Change
	From string
	Mark ipc.Mark
	At   time.Time
	// Successor keeps holding the addresses of a deleted object on this node. It is zero for none.
	Successor Object
}

// Attach takes over the state table of a running vrrp process.
func (n *Notifier) Attach(table *ipc.StateTable) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.detach()
	n.table = table
	n.watchLeases()
}

func (n *Notifier) detach() {
	if n.table != nil {
		_ = n.table.Close() // unmapping a valid mapping cannot fail
		n.table = nil
	}
	for _, s := range n.sequences {
		s.mark, s.slot = ipc.Mark{}, 0
		if s.stop != nil {
			s.stop.mark = ipc.Mark{}
		}
	}
}

// Transition writes the line of a transition to the FIFOs, and runs its scripts unless they are
// out of date. It returns false in that case: the caller should get the current state and pass it
// to Reconcile.
func (n *Notifier) Transition(t Transition) (current bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.closed || n.isOwnersStartup(&t) {
		return true
	}
	s := n.sequenceOf(Object{t.Kind, t.Name})
	s.slot = t.Mark.Slot
	alreadyReported := s.assumed && s.change.State == t.State ||
		t.State == Deleted && t.From == Fault && !n.hooks[s.object].TellDeleted
	if alreadyReported {
		s.change.State, s.assumed, s.mark = t.State, false, t.Mark
		n.progressed(s)
		return true
	}
	if t.State == Deleted {
		n.removed(s, &t)
		return true
	}
	if n.needsDemotion(s, &t) {
		n.demoteAndStop(s, &t)
		return true
	}
	n.publish(s, t.Change)
	if n.outdated(s, &t) {
		return false
	}
	n.runScripts(s, t.Change, t.Mark)
	return true
}

// isOwnersStartup reports whether an address owner was BACKUP only while the cluster permitted its
// takeover. keepalived's owner starts as MASTER, and its scripts expect no BACKUP beside that.
func (n *Notifier) isOwnersStartup(t *Transition) bool {
	isFirstBackup := t.From == Init && t.State == Backup
	return isFirstBackup && t.Priority == vrrp.Owner && n.table != nil && n.table.Superseded(t.Mark)
}

// Promote gives the scripts and FIFOs of a MASTER their state again, because those of another node have
// had it in the meantime, or after a repair. Scripts that are still running finish first.
func (n *Notifier) Promote(c Change) {
	n.mu.Lock()
	defer n.mu.Unlock()
	s := n.sequenceOf(Object{c.Kind, c.Name})
	if n.closed || s.change.State != Master || n.demotionFollows(s) {
		return
	}
	n.write(c.Line(), false)
	n.noteLine(s.object, c.State)
	switch {
	case s.waiting != nil: // they have not started yet
	case s.running(false):
		s.repeat = true
		n.progressed(s)
	default:
		n.runScripts(s, c, s.mark)
	}
}

// outdated reports whether the scripts of a transition are to be skipped. Without a table, any
// transition may have been superseded.
func (n *Notifier) outdated(s *sequence, t *Transition) bool {
	superseded := n.table == nil || n.table.Superseded(t.Mark)
	switch t.State {
	case Master:
		return superseded || n.expired(t.Mark.Slot)
	case Backup, Fault:
		mayBePrimary := s.change.State == Master || s.change.State == ""
		return superseded && !mayBePrimary && time.Since(t.At) > lateAfter
	}
	return false
}

// demotionFollows reports whether a MASTER state has ended since the scripts were given it. A
// delayed or repeated promotion must not start then.
func (n *Notifier) demotionFollows(s *sequence) bool {
	return n.table != nil && (n.table.Superseded(s.mark) || n.expired(s.slot) && n.demotes(s.object))
}

func (n *Notifier) expired(slot uint16) bool {
	end := n.table.LeaseEnd(slot)
	return end != 0 && end <= speaker.Now()
}

// runScripts gives the scripts a state. Another node may be waiting for a demotion under a lease.
func (n *Notifier) runScripts(s *sequence, c Change, mark ipc.Mark) {
	hooks := n.hooks[s.object]
	n.enter(s, c, hooks.invocations(c), mark, hooks.Leased && s.change.State == Master)
	if c.State == Master && n.table != nil && n.demotes(s.object) {
		n.checkLeasesAt(n.table.LeaseEnd(mark.Slot))
	}
}

// Reconcile compares the scripts with the current states, and repeats each notification that was
// skipped, or that a previous control process did not finish.
func (n *Notifier) Reconcile(states []Transition) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.closed || n.table == nil {
		return
	}
	present := make(map[Object]bool, len(states))
	for _, t := range states {
		s := n.sequenceOf(Object{t.Kind, t.Name})
		present[s.object], s.slot = true, t.Mark.Slot
		if t.State == Stop && s.stop != nil {
			continue // its scripts follow the demotion
		}
		switch {
		case t.State == Init || n.table.Superseded(t.Mark): // a message is on its way
		case n.needsDemotion(s, &t):
			n.demoteAndStop(s, &t)
		case s.change.State == t.State:
			s.mark, s.assumed = t.Mark, false
			n.progressed(s)
		case s.change.State == "" && n.table.Finished(t.Mark):
			s.change, s.mark, s.written = t.Change, t.Mark, t.State
		case t.State == Master && n.expired(t.Mark.Slot):
			if s.change.State == "" && n.demotes(s.object) {
				s.change, s.mark = t.Change, t.Mark // they may have been promoted
			}
		default:
			if s.written != t.State {
				n.publish(s, t.Change)
			}
			n.runScripts(s, t.Change, t.Mark)
		}
		if !n.table.Superseded(t.Mark) {
			n.informNewReaders(s, &t)
		}
	}
	maps.DeleteFunc(n.sequences, func(o Object, s *sequence) bool {
		// A vrrp process that has just started has no instances yet.
		return !present[o] && !s.assumed && s.waiting == nil && len(s.runs) == 0
	})
	maps.DeleteFunc(n.hooks, func(o Object, h Hooks) bool { return h.retired && n.sequences[o] == nil })
	n.watchLeases()
}

// demotes reports whether anything is notified when the object stops being MASTER.
func (n *Notifier) demotes(o Object) bool {
	h := n.hooks[o]
	return h.Backup != nil || h.Fault != nil || h.Any != nil ||
		slices.ContainsFunc(n.fifos, func(f *fifo) bool { return !f.cfg.LVSOnly })
}

// promoted reports whether scripts or FIFOs were last told MASTER.
func (s *sequence) promoted() bool { return s.change.State == Master || s.written == Master }

// checkLeasesAt makes watchLeases run no later than shortly after end; 0 means never. A long lease
// is checked sooner, because the vrrp process may shorten it at any time.
func (n *Notifier) checkLeasesAt(end vrrp.Instant) {
	end = min(end, speaker.Now().Add(timing.MinDuration))
	if end == 0 || n.nextCheck != 0 && n.nextCheck <= end {
		return
	}
	n.nextCheck = end
	wait := end.Sub(speaker.Now()) + expiryGrace
	if n.leaseTimer != nil {
		n.leaseTimer.Reset(wait)
		return
	}
	n.leaseTimer = time.AfterFunc(wait, func() {
		n.mu.Lock()
		defer n.mu.Unlock()
		n.nextCheck = 0
		n.watchLeases()
	})
}

// watchLeases demotes the scripts of each lease that has expired, since a stalled vrrp process
// cannot, and schedules the next check.
func (n *Notifier) watchLeases() {
	if n.closed || n.table == nil {
		return
	}
	var expired []*sequence
	for _, s := range n.sequences {
		switch {
		case !s.promoted() || !n.demotes(s.object):
		case n.expired(s.slot):
			expired = append(expired, s)
		default:
			n.checkLeasesAt(n.table.LeaseEnd(s.slot))
		}
	}
	n.demote(expired, "its lease has expired")
}

// demote tells scripts and FIFOs that objects are no longer MASTER. Groups follow their members,
// as in every transition.
func (n *Notifier) demote(list []*sequence, reason string) {
	slices.SortFunc(list, func(a, b *sequence) int {
		return cmp.Or(cmp.Compare(b.object.Kind, a.object.Kind), cmp.Compare(a.object.Name, b.object.Name))
	})
	for _, s := range list {
		hooks := n.hooks[s.object]
		c := Change{Kind: s.object.Kind, Name: s.object.Name, State: hooks.demoted(), Priority: s.change.Priority}
		n.publish(s, c)
		n.enter(s, c, hooks.invocations(c), s.mark, true)
		s.assumed = true
		n.progressed(s)
		if n.demotes(s.object) {
			n.observer.Demoted(c, reason)
		}
	}
}

// VRRPEnded demotes everything that a dead vrrp process left as MASTER. It returns when the
// scripts have started, or after 10 ms.
func (n *Notifier) VRRPEnded() {
	n.mu.Lock()
	n.detach()
	var promoted []*sequence
	for _, s := range n.sequences {
		if s.promoted() && !n.closed {
			promoted = append(promoted, s)
		}
	}
	n.demote(promoted, "the vrrp process has died")
	runs := slices.Collect(maps.Keys(n.running))
	n.mu.Unlock()
	timeout := time.After(startTimeout)
	for _, r := range runs {
		select {
		case <-r.Started():
		case <-r.Ended():
		case <-timeout:
			return
		}
	}
}

// awaitVRRP demotes leased objects in an unknown state if the vrrp process does not respond for
// as long as any lease lasts. That happens when the control process restarts during a stall.
func (n *Notifier) awaitVRRP() {
	time.AfterFunc(lease.MaxDuration, func() {
		n.mu.Lock()
		defer n.mu.Unlock()
		if n.closed || n.table != nil {
			return
		}
		var unknown []*sequence
		for o, hooks := range n.hooks {
			if s := n.sequenceOf(o); hooks.Leased && (s.change.State == "" || s.promoted()) {
				unknown = append(unknown, s)
			}
		}
		n.demote(unknown, "the vrrp process does not respond")
	})
}
