package notify

import (
	"fmt"
	"slices"
	"time"

	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/internal/script"
	"github.com/keepmesh/keepmesh/internal/util/scriptoutput"
	"github.com/keepmesh/keepmesh/internal/util/timerfd"
)

const (
	// predecessorWait is how long scripts wait for those of the previous state. With the time that
	// a start takes, that makes the documented 20 ms.
	predecessorWait = 18 * time.Millisecond
	// slowScript is after how long a script that still runs is reported. It is never killed.
	slowScript = 30 * time.Second
)

// invocation is a script with its extra arguments.
type invocation struct {
	command script.Command
	extra   []string
	// precedesStop marks the demotion of a stop. It belongs to the shutdown.
	precedesStop bool
}

// sequence runs the scripts of one instance or group. It starts them in the order of the states,
// and repeats those of the current state if an older script ends after they have started. The
// Notifier's mutex guards it.
type sequence struct {
	object  Object
	change  Change       // the state that the scripts were given last; State is empty if unknown
	scripts []invocation // of that state
	mark    ipc.Mark     // the transition to that state; zero if the state is assumed
	slot    uint16       // of the object in the state table; 0 if unknown
	assumed bool         // the state was not reported by the vrrp process; see demote
	written string       // the state that the FIFOs were given last
	// published is set once this process has written a state to the FIFOs.
	published bool

	waiting *wait  // set while the scripts wait for their predecessors
	runs    []*run // not ended yet, of any state
	repeat  bool   // the scripts have to run again

	stop *pendingStop // set while STOP waits for the demotion
}

// wait is the time for which scripts wait for their predecessors.
type wait struct{ timer *timerfd.Timer }

// run is one script of a sequence.
type run struct {
	state   string
	line    string // of the script, as configured
	process *script.Run
	started bool
	slow    bool // it has been reported as slow
}

func (n *Notifier) sequenceOf(o Object) *sequence {
	s := n.sequences[o]
	if s == nil {
		s = &sequence{object: o}
		n.sequences[o] = s
	}
	return s
}

// running reports whether a script of the current state, or with older one of another state, is
// still running.
func (s *sequence) running(older bool) bool {
	return slices.ContainsFunc(s.runs, func(r *run) bool { return (r.state != s.change.State) == older })
}

// enter gives the scripts a new state. Urgent scripts do not wait for their predecessors.
func (n *Notifier) enter(s *sequence, c Change, scripts []invocation, mark ipc.Mark, urgent bool) {
	if s.waiting != nil {
		s.waiting.timer.Stop()
		if s.waiting = nil; s.change.State != Master { // a superseded promotion is dropped
			n.launch(s)
		}
	}
	s.change, s.scripts, s.mark, s.assumed, s.repeat = c, scripts, mark, false, false
	s.stop = nil
	n.report(s.object, "")
	if urgent || len(scripts) == 0 || !s.running(true) {
		n.launch(s)
	} else {
		w := &wait{}
		w.timer = timerfd.AfterFunc(predecessorWait, func() {
			n.mu.Lock()
			defer n.mu.Unlock()
			w.timer.Stop()
			if s.waiting == w {
				s.waiting = nil
				n.launch(s)
				n.progressed(s)
			}
		})
		s.waiting = w
	}
	n.progressed(s)
}

// launch starts the scripts of the current state.
func (n *Notifier) launch(s *sequence) {
	if s.change.State == Master && n.demotionFollows(s) {
		return
	}
	n.run(s, s.change.State, s.scripts)
}

// run starts scripts on behalf of a state.
func (n *Notifier) run(s *sequence, state string, scripts []invocation) {
	for _, x := range scripts {
		r := &run{state: state}
		s.runs = append(s.runs, r)
		r.line = x.command.Line
		n.start(r, x.command, x.extra, r.state == Stop || x.precedesStop, func(res script.Result) { n.ended(s, r, x, res) })
		n.noteScript(s.object, state, r.process)
		go n.watch(s, r, x, r.process)
	}
}

// watch records the start of a script, and reports one that takes too long.
func (n *Notifier) watch(s *sequence, r *run, x invocation, process *script.Run) {
	select {
	case <-process.Started():
	case <-process.Ended():
		return
	}
	n.mu.Lock()
	r.started = true
	n.progressed(s)
	n.mu.Unlock()
	select {
	case <-process.Ended():
	case <-time.After(slowScript):
		n.mu.Lock()
		defer n.mu.Unlock()
		if r.state == s.change.State && slices.Contains(s.runs, r) {
			r.slow = true
			n.report(s.object, describe(s.change, x)+" has not finished after "+slowScript.String())
		}
	}
}

// ended handles the end of a script.
func (n *Notifier) ended(s *sequence, r *run, x invocation, res script.Result) {
	s.runs = slices.DeleteFunc(s.runs, func(other *run) bool { return other == r })
	switch {
	case res.Stopped || n.closed:
		return // the daemon is stopping
	case r.state != s.change.State:
		if !res.OK() {
			n.log.Warn("the notify script of a previous state failed", "script", x.command.Line, "result", res.String())
		}
		mayHaveUndone := s.waiting == nil // the current state's work
		s.repeat = s.repeat || mayHaveUndone
	case !res.OK():
		n.reportFailure(s.object, describe(s.change, x)+" failed ("+res.String()+")", r.process)
	case r.slow:
		n.report(s.object, "")
	}
	switch {
	case s.waiting != nil && !s.running(true):
		s.waiting.timer.Stop()
		s.waiting = nil
		n.launch(s)
	case s.repeat && !s.running(false):
		s.repeat = false
		n.report(s.object, "")
		n.launch(s)
	}
	n.continueStop(s)
	n.progressed(s)
}

func describe(c Change, x invocation) string {
	return fmt.Sprintf("The %s script %q of %s", c.State, x.command.Line, c.Name)
}

// progressed tells the vrrp process, and a later control process, how far the scripts have got.
func (n *Notifier) progressed(s *sequence) {
	if n.table == nil || s.mark == (ipc.Mark{}) {
		return
	}
	// A demotion may still be starting when a state without scripts follows it.
	starting := slices.ContainsFunc(s.runs, func(r *run) bool { return !r.started })
	if s.waiting == nil && !starting {
		n.table.SetStarted(s.mark)
	}
	n.table.SetFinished(s.mark, !s.assumed && s.waiting == nil && !s.repeat && !s.running(false))
}

// reportFailure is report with the last line that the script has printed.
func (n *Notifier) reportFailure(o Object, problem string, process *script.Run) {
	n.report(o, problem+scriptoutput.Quote(process.LastLine()))
}

// report sets the problem of an object's scripts, or clears it.
func (n *Notifier) report(o Object, problem string) {
	if n.problems[o] == problem {
		return
	}
	if n.problems[o] = problem; problem == "" {
		delete(n.problems, o)
	} else {
		n.log.Warn(problem)
	}
	n.observer.ScriptProblem(o, problem)
}
