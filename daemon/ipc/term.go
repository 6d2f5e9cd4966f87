package ipc

import (
	"slices"
	"strings"

	"github.com/keepmesh/keepmesh/vrrp"
)

// IsOverride reports whether the term is a priority override, as for maintenance, a manual failover
// or a pool, rather than a tracker.
func (t *Term) IsOverride() bool { return t.Tracker == string(vrrp.OperatorTracker) || t.IsLevel() }

// IsLevel reports whether the term is the override that raises the holder or the heir in a pool.
func (t *Term) IsLevel() bool { return t.Tracker == string(vrrp.SpreadTracker) }

// Label returns a short name for display. A tracker's ID has the form "kind:name", and the Cause of
// an override has the form "label" or "label: details".
func (t *Term) Label() string {
	if _, name, found := strings.Cut(t.Tracker, ":"); found {
		return name
	}
	label, _, _ := strings.Cut(t.Cause, ":")
	return label
}

// The values of Tracker.State and Term.State.
const (
	TrackerUp      = "up"
	TrackerDown    = "down"
	TrackerUnknown = "unknown" // no result yet
)

// Term is a term in the sum that makes the effective priority: a tracker or override that adds
// Amount, or causes FAULT. It has nothing to do with lease or Raft terms.
type Term struct {
	Tracker string `json:"Tracker"`
	State   string `json:"State"`
	Amount  int    `json:"Amount"`
	Fault   bool   `json:"Fault,omitempty"`
	Cause   string `json:"Cause,omitempty"`
}

// HasFailingWeight reports whether a failing tracker with a weight lowers the instance's priority.
func (i *InstanceStatus) HasFailingWeight() bool {
	return slices.ContainsFunc(i.Terms, func(t Term) bool {
		check := i.Check(t.Tracker)
		isReversed := check != nil && check.Reverse
		lacksBonus := t.State == TrackerDown && t.Amount == 0 && !t.Fault && !isReversed
		return !t.IsOverride() && (t.Amount < 0 || lacksBonus)
	})
}
