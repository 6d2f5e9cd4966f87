package notify

import (
	"time"

	"github.com/keepmesh/keepmesh/daemon/ipc"
)

// keepalived notifies only STOP when it stops, and most scripts ignore that. Under a lease another
// node's scripts are promoted next, so a stop first demotes this node's:
//
//	demotion starts ──▶ the lease is returned ──▶ demotion ends or is killed ──▶ STOP

// pendingStop is a STOP whose scripts wait for the demotion before it.
type pendingStop struct {
	change Change
	mark   ipc.Mark
	since  time.Time
}

// needsDemotion reports whether a transition is a stop that would leave scripts or FIFOs promoted
// under a lease.
func (n *Notifier) needsDemotion(s *sequence, t *Transition) bool {
	wasPromoted := s.promoted() || (s.change.State == "" && t.From == Master)
	return t.State == Stop && wasPromoted && n.hooks[s.object].Leased
}

// demoteAndStop notifies a demotion, and then STOP.
func (n *Notifier) demoteAndStop(s *sequence, t *Transition) {
	hooks := n.hooks[s.object]
	demotion := t.Change
	demotion.State = hooks.demoted()
	n.write(demotion.Line(), false)
	n.publish(s, t.Change)
	scripts := hooks.invocations(demotion)
	if len(scripts) == 0 {
		n.runScripts(s, t.Change, t.Mark)
		return
	}
	for i := range scripts {
		scripts[i].precedesStop = true
	}
	stop := &pendingStop{change: t.Change, mark: t.Mark, since: time.Now()}
	mark := t.Mark
	if hooks.Stop != nil && hooks.script(demotion.State) == nil {
		// notify_stop may be the real demotion, so the lease has to wait for it.
		mark = ipc.Mark{}
	}
	n.enter(s, demotion, scripts, mark, true)
	s.stop = stop
	for _, wait := range []time.Duration{earlierTime, n.demotionLimit} {
		time.AfterFunc(wait, func() {
			n.mu.Lock()
			defer n.mu.Unlock()
			n.continueStop(s)
		})
	}
}

// continueStop starts the scripts of a pending STOP if nothing is left to wait for. It also waits for the
// scripts of an earlier state, because the demotion is repeated after those.
func (n *Notifier) continueStop(s *sequence) {
	stop := s.stop
	if stop == nil {
		return
	}
	waited := time.Since(stop.since)
	isOverdue := n.demotionLimit > 0 && waited >= n.demotionLimit
	awaitsDemotion := s.running(false) && !isOverdue
	awaitsEarlier := s.running(true) && waited < earlierTime
	if awaitsDemotion || awaitsEarlier {
		return
	}
	s.stop = nil
	if !n.closed {
		n.killDemotion(s)
		hooks := n.hooks[s.object]
		n.enter(s, stop.change, hooks.invocations(stop.change), stop.mark, true)
	}
}

// killDemotion kills the scripts of a demotion that still run, because they could undo STOP.
func (n *Notifier) killDemotion(s *sequence) {
	for _, r := range s.runs {
		if r.state == s.change.State {
			n.log.Warn("killing a demotion script that still runs at shutdown; raise child_wait_time to give it longer", "script", r.line, "limit", n.demotionLimit)
			r.process.Kill()
		}
	}
}

// AwaitStops waits until no STOP script waits for a demotion, which takes Config.DemotionLimit at most.
func (n *Notifier) AwaitStops() {
	for n.hasPendingStop() {
		time.Sleep(time.Millisecond)
	}
}

func (n *Notifier) hasPendingStop() bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, s := range n.sequences {
		if s.stop != nil {
			return true
		}
	}
	return false
}
