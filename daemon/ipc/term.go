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
	label, _, _ := strings.Cut(t.Cause, ": ")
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
	// Reverse means that Down is the wanted state.
	Reverse bool `json:"Reverse,omitempty"`
	// Value is the number in a tracked file.
	Value int `json:"Value,omitempty"`
}

// TrackerStates has the name of each vrrp.TrackerState.
var TrackerStates = [...]string{vrrp.Unknown: TrackerUnknown, vrrp.Down: TrackerDown, vrrp.Up: TrackerUp}

// SetTrackers lists the checks of an instance, and the trackers that affect it now.
func (i *InstanceStatus) SetTrackers(contributions []vrrp.Contribution) {
	for _, c := range contributions {
		if kind, _, _ := strings.Cut(string(c.ID), ":"); kind == "script" || kind == "process" || kind == "file" {
			i.Checks = append(i.Checks, Check{Tracker: string(c.ID), Reverse: c.Reverse, Weight: c.Weight})
		}
		if c.Amount != 0 || c.Fault || c.State != vrrp.Up || c.Fails() {
			i.Terms = append(i.Terms, Term{
				Tracker: string(c.ID), State: TrackerStates[c.State], Amount: c.Amount, Fault: c.Fault, Cause: c.Cause, Reverse: c.Reverse, Value: c.Number,
			})
		}
	}
}

// IsFile reports whether the term is a tracked file, which has a value and no result.
func (t *Term) IsFile() bool { return strings.HasPrefix(t.Tracker, "file:") }

func (t *Term) contribution() *vrrp.Contribution {
	c := vrrp.Contribution{ID: vrrp.TrackerID(t.Tracker), Amount: t.Amount, Fault: t.Fault, Reverse: t.Reverse, Value: t.IsFile()}
	if state := slices.Index(TrackerStates[:], t.State); state >= 0 {
		c.State = vrrp.TrackerState(state)
	}
	return &c
}

// Fails is [vrrp.Contribution.Fails].
func (t *Term) Fails() bool { return t.contribution().Fails() }

// IsFailing reports whether the tracker has a result, and that causes FAULT or lowers the priority. Unlike
// Fails, it also covers the value of a tracked file.
func (t *Term) IsFailing() bool {
	return t.State != TrackerUnknown && (t.Fault || t.Fails() || t.Failure() != "")
}

// Failure is [vrrp.Contribution.Failure].
func (t *Term) Failure() string { return t.contribution().Failure() }

// HasFailingWeight reports whether a failing tracker with a weight lowers the instance's priority.
func (i *InstanceStatus) HasFailingWeight() bool { return len(Failures(i.Terms)) > 0 }

// Failures returns each Failure of the terms.
func Failures(terms []Term) (list []string) {
	for _, t := range terms {
		if failure := t.Failure(); failure != "" {
			list = append(list, failure)
		}
	}
	return list
}

// Failures returns each Failure of the terms, by instance. The members of a sync group share theirs.
func (s *Snapshot) Failures() map[string][]string {
	byInstance := map[string][]string{}
	for n := range s.Instances {
		if list := Failures(s.Instances[n].Terms); len(list) > 0 {
			byInstance[s.Instances[n].Name] = list
		}
	}
	for n := range s.Groups {
		var shared []string
		for _, member := range s.Groups[n].Members {
			shared = append(shared, byInstance[member]...)
		}
		slices.Sort(shared)
		shared = slices.Compact(shared)
		for _, member := range s.Groups[n].Members {
			byInstance[member] = shared
		}
	}
	return byInstance
}
