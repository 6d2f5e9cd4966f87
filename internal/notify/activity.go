package notify

import (
	"slices"

	"github.com/keepmesh/keepmesh/internal/script"
)

// Activity is told of each notification that may restart a service. Its methods must not call the
// Notifier.
type Activity interface {
	// ScriptStarted reports a script of an instance or group. It must not wait for the script.
	ScriptStarted(o Object, process *script.Run)
	// LineWritten reports a state on a FIFO, whose reader acts on it at a time of its own.
	LineWritten(o Object)
}

// continues reports whether an object's checks still matter after the scripts of a state.
func continues(state string) bool { return state != Stop && state != Deleted }

// noteScript passes a script of a state to the Activity; the mutex is held.
func (n *Notifier) noteScript(o Object, state string, process *script.Run) {
	if n.activity != nil && continues(state) {
		n.activity.ScriptStarted(o, process)
	}
}

// noteLine passes a state that was written to the FIFOs to the Activity; the mutex is held.
func (n *Notifier) noteLine(o Object, state string) {
	hasFIFO := slices.ContainsFunc(n.fifos, func(f *fifo) bool { return !f.cfg.LVSOnly })
	if n.activity != nil && hasFIFO && continues(state) {
		n.activity.LineWritten(o)
	}
}
