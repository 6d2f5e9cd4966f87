package history

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/reasoncode"
)

// An instance flaps if faults have moved it flapMoves times within flapWindow, between any nodes.
const (
	flapMoves  = 4
	flapWindow = 10 * time.Minute
	// maxFlapNames is how many instances one alarm names.
	maxFlapNames = 3
	// recentHalves is how many of an instance's newest halves are joined for its Summary.
	recentHalves = 128
)

// Recent is what each status needs from the history, by instance name. It is never modified.
type Recent map[string]*Summary

// Summary has the latest moves of an instance.
type Summary struct {
	Last Move
	// usual is the latest move with the most frequent cause among the last flapMoves faults, and
	// flapsUntil is when the first of those gets too old. They are zero if there were fewer faults.
	usual      Move
	flapsUntil time.Time
}

// Summarize returns the Recent of a record.
func (r *Record) Summarize() Recent {
	byInstance, ofNodes := map[string][]*Half{}, r.OfNodes()
	for _, h := range slices.Backward(r.Halves) {
		for _, name := range h.Instances {
			if list := byInstance[name]; len(list) < recentHalves {
				byInstance[name] = append(list, h)
			}
		}
	}
	out := make(Recent, len(byInstance))
	for name, halves := range byInstance {
		slices.Reverse(halves)
		moves := Moves(Join(halves, Present{}), ofNodes)
		if len(moves) == 0 {
			continue
		}
		if last := moves[len(moves)-1]; last.Reason != reasoncode.Removed || last.To != "" {
			out[name] = summarize(moves)
		}
	}
	return out
}

// OfNodes returns the halves that concern a whole node.
func (r *Record) OfNodes() (out []*Half) {
	for _, h := range r.Halves {
		if len(h.Instances) == 0 {
			out = append(out, h)
		}
	}
	return out
}

// flapCause identifies a fault, so that its moves can be counted.
type flapCause struct {
	code    reasoncode.Code
	tracker string
}

func summarize(moves []Move) *Summary {
	s := &Summary{Last: moves[len(moves)-1]}
	faults := slices.DeleteFunc(moves, func(m Move) bool { return !m.IsFault })
	if len(faults) < flapMoves {
		return s
	}
	faults = faults[len(faults)-flapMoves:]
	s.flapsUntil = faults[0].At.Add(flapWindow)
	counts, highest := map[flapCause]int{}, 0
	for _, m := range faults {
		cause := flapCause{m.Reason, m.Tracker}
		counts[cause]++
		if counts[cause] >= highest {
			s.usual, highest = m, counts[cause]
		}
	}
	return s
}

// Flapping returns one alarm for each cause, since a tracker or a stall often moves many instances.
func (r Recent) Flapping(now time.Time) (out []status.Alarm) {
	flapping := map[string]*Move{}
	for name, s := range r {
		if !now.After(s.flapsUntil) {
			flapping[name] = &s.usual
		}
	}
	var causes []*Move
	names := map[flapCause][]string{}
	for _, name := range slices.Sorted(maps.Keys(flapping)) {
		usual := flapping[name]
		cause := flapCause{usual.Reason, usual.Tracker}
		if names[cause] == nil {
			causes = append(causes, usual)
		}
		names[cause] = append(names[cause], name)
	}
	for _, usual := range causes {
		out = append(out, flappingAlarm(names[flapCause{usual.Reason, usual.Tracker}], usual))
	}
	return out
}

func flappingAlarm(names []string, usual *Move) status.Alarm {
	a := status.NewAlarm(status.OfFlapping, "").WithTime(usual.At)
	subject := strings.Join(names[:min(len(names), maxFlapNames)], ", ")
	switch more := len(names) - maxFlapNames; {
	case len(names) == 1:
		a.Instance = names[0]
		subject += " is"
	case more > 0:
		subject += fmt.Sprintf(" and %d more are", more)
	default:
		subject += " are"
	}
	a.Text = fmt.Sprintf("%s flapping, with at least %d failovers in %.0f minutes (%s). Fix that cause", subject, flapMoves, flapWindow.Minutes(), usual.Cause)
	return a
}
