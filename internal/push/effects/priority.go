package effects

import (
	"cmp"
	"slices"

	"github.com/keepmesh/keepmesh/vrrp"
)

// Upper bounds of the priorities in a pool that a node has just joined. Package spread sets them.
const (
	poolHolder = 239
	poolBackup = 200
)

// bid is how a node competes for an address under one version.
type bid struct {
	priority  int // 0 if it cannot hold the address
	noPreempt bool
}

func (b bid) preempts(holder bid) bool { return !b.noPreempt && b.priority > holder.priority }

// contender is a node that has an address before or after a push.
type contender struct {
	*sharer
	holds         bool
	before, after bid
	// gainsTracker means that the address gets a tracker that can cause a fault.
	gainsTracker bool
}

// nodeModel has the Routers of a node before and after a push.
type nodeModel struct{ now, next *model }

func newContender(s *sharer, node nodeModel, states map[string]State) *contender {
	c := &contender{sharer: s}
	var state State
	offset := 0 // from overrides, tracked files and the level in a pool
	if s.now != nil {
		state = states[s.now.Name]
		c.holds = state.Holds
		c.before = bid{cmp.Or(state.Priority, node.now.priority(s.now, 0)), s.now.NoPreempt && s.now.Pool == ""}
		offset = node.now.offset(s.now, c.before.priority)
	}
	if s.next != nil {
		c.after = bid{c.nextPriority(node.next, offset), s.next.NoPreempt && s.next.Pool == ""}
	}
	if s.now != nil && s.next != nil {
		had := node.now.faultTrackers(s.now)
		c.gainsTracker = slices.ContainsFunc(node.next.faultTrackers(s.next), func(id vrrp.TrackerID) bool { return !slices.Contains(had, id) })
	}
	if state.Fault {
		c.before = bid{}
		if s.next != nil && !recovers(node.next.faultTrackers(s.next), &state) {
			c.after = bid{}
		}
	}
	return c
}

func (c *contender) nextPriority(next *model, offset int) int {
	wasPooled, pooled := poolOf(c.now) != "", c.next.Pool != ""
	switch {
	case pooled && wasPooled, c.before.priority == 1 && offset < 0: // the latter is in maintenance
		return c.before.priority
	case pooled && c.holds:
		return poolHolder
	case pooled:
		return poolBackup
	case wasPooled:
		offset = 0
	}
	return next.priority(c.next, offset)
}

// keepsRouter reports whether the address stays in the same virtual router.
func (c *contender) keepsRouter() bool {
	return c.now.VRID == c.next.VRID && c.now.Family == c.next.Family && c.now.Interface == c.next.Interface
}

// recovers reports whether the next configuration drops all the checks that cause an instance's fault.
func recovers(faultTrackers []vrrp.TrackerID, state *State) bool {
	isCause := func(id vrrp.TrackerID) bool { return slices.Contains(state.FaultChecks, string(id)) }
	return len(state.FaultChecks) > 0 && !slices.ContainsFunc(faultTrackers, isCause)
}
