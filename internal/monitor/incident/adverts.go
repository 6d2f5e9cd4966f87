package incident

import (
	"maps"
	"slices"

	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/reasoncode"
)

// advertReasons are the reasons of the alarms about adverts that do not arrive. One filter can cause each
// of them in turn, depending on which node holds and on what else it hears.
var advertReasons = []string{status.OfVerdict, status.OfWaiting, status.OfRefusal, string(reasoncode.TakeoverBlocked)}

// continues reports whether a condition is another symptom of an open incident about lost adverts.
func (c *Condition) continues(e *Entry) bool {
	areAboutAdverts := slices.Contains(advertReasons, c.Reason) && slices.Contains(advertReasons, e.Reason)
	mayBeSameNode := c.subjectNode == "" || e.Node == "" || c.subjectNode == e.Node
	return e.IsOpen && areAboutAdverts && e.Instance != "" && c.Instance == e.Instance && mayBeSameNode && c.rank() <= e.rank()
}

// withContinuations returns the conditions, in which an incident that has only changed its symptom is
// excused. It then stays open, and the new symptom opens no second one.
func withContinuations(conditions map[Key]*Condition, l *Ledger) map[Key]*Condition {
	out := maps.Clone(conditions)
	for key, entry := range l.Entries {
		if !entry.IsOpen || conditions[key] != nil {
			continue
		}
		for other, c := range conditions {
			if !c.continues(&entry) {
				continue
			}
			out[key] = &Condition{IsExcused: true}
			if !l.Entries[other].IsOpen {
				out[other] = &Condition{IsExcused: true}
			}
		}
	}
	return out
}
