package effects

import (
	"cmp"
	"slices"

	"github.com/keepmesh/keepmesh/config"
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
}

func newContender(s *sharer, states map[string]State) *contender {
	c := &contender{sharer: s}
	var state State
	offset := 0 // from overrides, tracked files and the level in a pool
	if s.now != nil {
		state = states[s.now.Name]
		nominal := nominalPriority(s.of.Now, s.now, &state)
		c.holds, c.before = state.Holds, bid{cmp.Or(state.Priority, nominal), s.now.NoPreempt && s.now.Pool == ""}
		offset = c.before.priority - nominal
	}
	if s.next != nil {
		c.after = bid{c.nextPriority(offset, &state), s.next.NoPreempt && s.next.Pool == ""}
	}
	if state.Fault {
		c.before = bid{}
		if s.next != nil && !recovers(s.of.Next, s.next, &state) {
			c.after = bid{}
		}
	}
	return c
}

func (c *contender) nextPriority(offset int, state *State) int {
	wasPooled, pooled := poolOf(c.now) != "", c.next.Pool != ""
	switch {
	case pooled && wasPooled, c.before.priority == 1 && offset < 0: // the latter is in maintenance
		return c.before.priority
	case pooled && c.holds:
		return poolHolder
	case pooled:
		return poolBackup
	case c.next.Priority == 255:
		return 255
	case wasPooled:
		offset = 0
	}
	return min(max(nominalPriority(c.of.Next, c.next, state)+offset, 1), 254)
}

// keepsRouter reports whether the address stays in the same virtual router.
func (c *contender) keepsRouter() bool {
	return c.now.VRID == c.next.VRID && c.now.Family == c.next.Family && c.now.Interface == c.next.Interface
}

// gainsTracker reports whether the address gets a tracker that can cause a fault.
func (c *contender) gainsTracker() bool {
	if c.now == nil || c.next == nil {
		return false
	}
	had := trackers(c.of.Now, c.now)
	return slices.ContainsFunc(trackers(c.of.Next, c.next), func(t tracker) bool { return t.weight == 0 && !slices.Contains(had, t) })
}

// recovers reports whether a configuration drops all the checks that cause an instance's fault.
func recovers(c *config.Config, i *config.Instance, state *State) bool {
	return len(state.FaultChecks) > 0 && !slices.ContainsFunc(trackers(c, i), func(t tracker) bool {
		return t.weight == 0 && slices.Contains(state.FaultChecks, t.id)
	})
}

// nominalPriority returns the configured priority plus the weights of the trackers.
func nominalPriority(c *config.Config, i *config.Instance, state *State) int {
	if i.Priority == 255 {
		return 255
	}
	priority := i.Priority
	for _, t := range trackers(c, i) {
		switch up := !slices.Contains(state.Failing, t.id); {
		case (t.weight > 0) != up:
		case t.reverse:
			priority -= t.weight
		default:
			priority += t.weight
		}
	}
	return min(max(priority, 1), 254)
}

// tracker is a condition that an instance tracks. With weight 0 it can cause a fault.
type tracker struct {
	id      string // as in State.Failing
	weight  int
	reverse bool
}

// trackers returns the trackers of an instance and of its sync group. A tracked file has weight 0
// here, because its effect depends on its content.
func trackers(c *config.Config, i *config.Instance) (out []tracker) {
	lists, weighted := []*config.Tracking{&i.Tracking}, true
	for _, g := range c.SyncGroups {
		if g.Name == i.SyncGroup {
			lists, weighted = append(lists, &g.Tracking), g.GlobalTracking
		}
	}
	add := func(kind string, lines []config.Track, name string, weight int, reverse, counts bool) {
		for n := range lines {
			if t := (tracker{id: kind + ":" + name}); lines[n].Name == name {
				if t.weight, t.reverse = lines[n].Over(weight, reverse); counts || t.weight == 0 {
					out = append(out, t)
				}
			}
		}
	}
	for _, list := range lists {
		for _, x := range list.TrackInterfaces {
			out = append(out, tracker{"link:" + x.Name, x.Weight, x.Reverse})
		}
		for _, x := range list.TrackFiles {
			out = append(out, tracker{id: "file:" + x.Name})
		}
		for _, x := range c.Scripts {
			add("script", list.TrackScripts, x.Name, x.Weight, x.Reverse, weighted)
		}
		for _, x := range c.TrackProcesses {
			add("process", list.TrackProcesses, x.Name, x.Weight, x.Reverse, true)
		}
		for _, x := range c.BFDs {
			add("bfd", list.TrackBFDs, x.Name, x.Weight, x.Reverse, weighted)
		}
	}
	return out
}
