package vrrp

import (
	"iter"
	"slices"
	"strconv"

	"github.com/keepmesh/keepmesh/reasoncode"
)

type tracker struct {
	state    TrackerState
	value    int
	cause    string
	number   bool // a Track.Value tracker: value is what counts
	watchers []*instance
}

type effect struct {
	amount  int  // added to the priority
	fault   bool // holds the instance in Fault
	unknown bool // holds it in Initialize
}

// The range of one number's contribution: at or below the lower end it means Fault.
const (
	minContribution = -254
	maxContribution = 253
)

// effect follows keepalived: a positive weight counts while the tracker is up, and a negative one
// while it is down. An unknown tracker adds nothing, and holds the instance back only if it could
// cause a fault, as any Value tracker can.
func (t *Track) effect(k *tracker) effect {
	if k == nil || k.state == Unknown {
		return effect{unknown: t.Weight == 0 || t.Value}
	}
	if t.Value {
		return t.valueEffect(k.value)
	}
	amount := t.Weight
	if t.Reverse {
		amount = -amount
	}
	switch {
	case t.Weight == 0:
		return effect{fault: (k.state == Down) != t.Reverse}
	case (t.Weight > 0) == (k.state == Up):
		return effect{amount: amount}
	}
	return effect{}
}

func (t *Track) valueEffect(value int) effect {
	if t.Weight == 0 {
		return effect{fault: (value != 0) != t.Reverse}
	}
	// The value is clamped first so that no file can overflow the product.
	amount := min(max(value, -1<<20), 1<<20) * t.Weight
	if t.Reverse {
		amount = -amount
	}
	if amount <= minContribution {
		return effect{fault: true}
	}
	return effect{amount: min(amount, maxContribution)}
}

// effectivePriority returns the configured priority plus the operator's override and all weights,
// clamped to 1..254. An owner's is always 255, unless it has conceded to another owner.
func (r *Router) effectivePriority(i *instance) uint8 {
	if i.owner() {
		if i.ownerConflict.to.IsValid() {
			return Owner - 1
		}
		return Owner
	}
	if i.tentative {
		return 1
	}
	sum := int(i.cfg.Priority) + i.override.Amount
	for _, t := range i.tracks {
		sum += t.effect(r.trackers[t.ID]).amount
	}
	return uint8(min(max(sum, 1), Owner-1))
}

// applyPriority recomputes the effective priority. A running Active_Down_Timer moves by as much as
// the down interval changes.
func (r *Router) applyPriority(i *instance, reason string) { r.applyWeights(i, "", reason) }

// applyWeights is applyPriority after the change of a tracker, if one is named.
func (r *Router) applyWeights(i *instance, changed TrackerID, reason string) {
	to := r.effectivePriority(i)
	if to == i.priority {
		return
	}
	from, before := i.priority, i.down()
	i.priority = to
	if i.state == Backup {
		i.due = i.due.Add(i.down() - before)
		r.timers.sooner(i)
	}
	if r.open {
		r.emit(&PriorityChanged{Instance: i.id, From: from, To: to, Reason: reason, Tracker: changed})
	}
}

// faults yields the reasons for which the instance must be in Fault.
func (r *Router) faults(i *instance) iter.Seq[explanation] {
	return func(yield func(explanation) bool) {
		if i.sourceKnown && !i.source.IsValid() && !yield(because(reasoncode.NoSourceAddress, "no source address")) {
			return
		}
		if i.holdFault != "" && !yield(because(reasoncode.AddressRejected, i.holdFault)) {
			return
		}
		if i.override.Barred != "" && !yield(because(reasoncode.Barred, i.override.Barred)) {
			return
		}
		for _, t := range i.tracks {
			k := r.trackers[t.ID]
			if !t.effect(k).fault {
				continue
			}
			if !yield(explanation{Cause{Code: reasoncode.TrackerFailed, Tracker: t.ID, Detail: k.cause}, describe(t.ID, k)}) {
				return
			}
		}
	}
}

// fault returns the first reason for Fault, if there is one.
func (r *Router) fault(i *instance) (first explanation, found bool) {
	for reason := range r.faults(i) {
		return reason, true
	}
	return explanation{}, false
}

// waiting reports whether the instance still needs its source address or a tracker to leave
// Initialize.
func (r *Router) waiting(i *instance) bool {
	return !i.sourceKnown || slices.ContainsFunc(i.tracks, func(t Track) bool { return t.effect(r.trackers[t.ID]).unknown })
}

func describe(id TrackerID, k *tracker) string {
	text := [...]string{Unknown: "unknown", Down: "down", Up: "up"}[k.state]
	if k.number && k.state != Unknown {
		text = strconv.Itoa(k.value)
	}
	if k.cause != "" {
		text += ": " + k.cause
	}
	return string(id) + " is " + text
}

func (r *Router) stepTracker(now Instant, ev *TrackerChanged) {
	k := r.trackers[ev.ID]
	if k == nil {
		k = &tracker{}
		r.trackers[ev.ID] = k
	}
	if k.state == ev.State && k.value == ev.Value {
		k.cause = ev.Cause
		return
	}
	k.state, k.value, k.cause = ev.State, ev.Value, ev.Cause
	reason := describe(ev.ID, k)
	for _, i := range k.watchers {
		i.group.latest = i
	}
	// keepalived handles the instances in order: the first faulty one takes its group to Fault, and
	// the last one to recover brings it back.
	for _, i := range k.watchers {
		r.applyWeights(i, ev.ID, reason)
		if _, faulty := r.fault(i); faulty || i.group.latest == i {
			r.settle(now, i.group, i)
		}
	}
}

// bindTrackers adds the group's trackers to its members. A group's entry replaces a member's for
// the same condition, unless the member's causes Fault.
//
// Without TrackWeights, or if a member is an address owner, members keep only the weights that are
// marked Grouped, because a priority that changes for one member alone would split the group. A
// Value tracker with the default weight 1 then causes Fault, and other weighted trackers are
// dropped.
func (g *group) bindTrackers(gc *GroupConfig) {
	owner := slices.ContainsFunc(g.members, (*instance).owner)
	for _, m := range g.members {
		var tracks []Track
		for _, t := range m.cfg.Trackers {
			if t.Weight != 0 && !t.Grouped && (owner || !gc.TrackWeights) {
				if !t.Value || t.Weight != 1 {
					continue
				}
				t.Weight = 0
			}
			if t.Weight != 0 && tracked(gc.Trackers, t.ID) {
				continue
			}
			tracks = append(tracks, t)
		}
		own := tracks
		for _, t := range gc.Trackers {
			if owner {
				t.Weight = 0
			}
			if !tracked(own, t.ID) {
				tracks = append(tracks, t)
			}
		}
		m.tracks = tracks
	}
}

func tracked(list []Track, id TrackerID) bool {
	return slices.ContainsFunc(list, func(t Track) bool { return t.ID == id })
}

// rebuildWatchers indexes the instances by tracker, and drops trackers that no instance uses.
func (r *Router) rebuildWatchers(p *Plan) {
	watched := make(map[TrackerID]bool)
	for id, k := range r.trackers {
		watched[id] = len(k.watchers) > 0
		k.watchers = nil
	}
	watch := func(m *instance, t Track) {
		k := r.trackers[t.ID]
		if k == nil {
			k = &tracker{}
			r.trackers[t.ID] = k
		}
		k.number = t.Value
		if !slices.Contains(k.watchers, m) {
			k.watchers = append(k.watchers, m)
		}
	}
	// Instances that have the tracker themselves come first, then the members of groups that have
	// it.
	for _, id := range p.IDs {
		for _, t := range r.instances[id].tracks {
			if tracked(r.instances[id].cfg.Trackers, t.ID) {
				watch(r.instances[id], t)
			}
		}
	}
	for _, g := range r.units {
		for _, m := range g.members {
			for _, t := range m.tracks {
				watch(m, t)
			}
		}
	}
	for id, k := range r.trackers {
		if watched[id] && len(k.watchers) == 0 {
			delete(r.trackers, id)
		}
	}
}
