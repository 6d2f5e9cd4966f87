package alarms

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/reasoncode"
)

// An instance flaps if faults have moved it to or from this node flapMoves times within flapWindow.
// Moves that an operator or a reload has asked for do not count, and neither does the return of an
// address after a fault.
const (
	flapMoves  = 4
	flapWindow = 10 * time.Minute
	// maxFlapNames is how many instances one alarm names.
	maxFlapNames = 3
)

// move is a change of an instance's holder that a fault has caused.
type move struct {
	at     time.Time
	cause  flapCause
	reason string // of the state change, for humans
}

// flapCause identifies a fault, so that its moves can be counted.
type flapCause struct {
	code    reasoncode.Code
	tracker string
}

// flaps holds the recent moves of each instance, by name.
type flaps struct {
	moves map[string][]move // the last flapMoves, oldest first
	// lowered has the tracker that has lowered a master's priority, until its next change.
	lowered map[string]move
}

// StateChanged records a message of the vrrp process, to find the instances that flap.
func (s *Set) StateChanged(change *ipc.State) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.flaps.observe(change)
}

func (f *flaps) observe(s *ipc.State) {
	if s.Kind != ipc.Instance || s.RxLowerPri || s.Repeated {
		return
	}
	lowered, wasLowered := f.lowered[s.Name]
	delete(f.lowered, s.Name)
	m := move{at: s.At, cause: flapCause{s.Cause.Code, s.Cause.Tracker}, reason: s.Reason}
	switch {
	case s.Deleted:
		delete(f.moves, s.Name)
	case s.NewPriority:
		if s.To == ipc.MasterPriority && s.Cause.Code == reasoncode.TrackerFailed {
			m.reason = s.Cause.Detail
			f.lowered[s.Name] = m
		}
	case wasLowered && s.Cause.Code == reasoncode.HigherPriority:
		lowered.at = s.At
		f.record(s.Name, lowered)
	case isUnplannedMove(s):
		f.record(s.Name, m)
	}
}

func (f *flaps) record(name string, m move) {
	list := append(f.moves[name], m)
	f.moves[name] = list[max(len(list)-flapMoves, 0):]
}

// isUnplannedMove reports whether this node has lost an address to a fault, or has replaced a holder
// that fell silent. Such a holder may be unable to count its own losses.
func isUnplannedMove(s *ipc.State) bool {
	if s.From == ipc.Master {
		return slices.Contains([]reasoncode.Code{
			reasoncode.TrackerFailed, reasoncode.LeaseExpired, reasoncode.LeaseLost, reasoncode.Stalled,
			reasoncode.AddressDeleted, reasoncode.AddressRejected, reasoncode.NoSourceAddress,
		}, s.Cause.Code)
	}
	holderTimedOut := s.Cause.Code == reasoncode.AdvertTimeout && s.Cause.Peer.IsValid()
	return s.To == ipc.Master && (holderTimedOut || slices.Contains([]reasoncode.Code{
		reasoncode.HolderLeaseExpired, reasoncode.HolderUnreachable, reasoncode.HolderStalled,
	}, s.Cause.Code))
}

// usualMove returns the latest of the moves with the most frequent cause.
func usualMove(list []move) (usual move) {
	counts, highest := map[flapCause]int{}, 0
	for _, m := range list {
		counts[m.cause]++
		if counts[m.cause] >= highest {
			usual, highest = m, counts[m.cause]
		}
	}
	return usual
}

// alarms returns one alarm for each cause, since a tracker or a stall often moves many instances.
func (f *flaps) alarms(now time.Time) (out []status.Alarm) {
	var causes []move
	names := map[flapCause][]string{}
	for _, name := range slices.Sorted(maps.Keys(f.moves)) {
		list := f.moves[name]
		if len(list) < flapMoves || now.Sub(list[0].at) > flapWindow {
			continue
		}
		usual := usualMove(list)
		if names[usual.cause] == nil {
			causes = append(causes, usual)
		}
		names[usual.cause] = append(names[usual.cause], name)
	}
	for _, m := range causes {
		out = append(out, f.alarm(names[m.cause], m))
	}
	return out
}

func (f *flaps) alarm(names []string, usual move) status.Alarm {
	a := status.NewAlarm(status.OfFlapping, "").WithTime(usual.at)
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
	a.Text = fmt.Sprintf("%s flapping, with at least %d failovers in %.0f minutes (%s). Fix that cause", subject, flapMoves, flapWindow.Minutes(), usual.reason)
	return a
}
