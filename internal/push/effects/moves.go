package effects

import (
	"cmp"
	"maps"
	"net/netip"
	"slices"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/daemon/versions"
	"github.com/keepmesh/keepmesh/internal/util/xslices"
)

// State is the state of an instance on a node before a push.
type State struct {
	Holds, Fault bool
	Priority     int      // the effective priority; 0 if unknown
	Failing      []string // the trackers that are down, such as "script:chk_web"
	FaultChecks  []string // those of them that are the only cause of a fault
}

// States has the state of each instance on each reachable node, by the names of node and instance.
type States map[string]map[string]State

// Rename makes a node's failure of a check, if there is one, also apply to the check's new name.
func (s States) Rename(node, from, to string) {
	for instance, state := range s[node] {
		for _, list := range []*[]string{&state.Failing, &state.FaultChecks} {
			if slices.Contains(*list, from) {
				*list = append(slices.Clip(*list), to)
			}
		}
		s[node][instance] = state
	}
}

// Forecast predicts which addresses a push moves. It assumes that new checks pass, and that the
// others keep their results.
type Forecast struct {
	routers []Router
	held    []heldAddress // sorted by address
}

// heldAddress is an address that has a holder before the push.
type heldAddress struct {
	address netip.Addr
	holder  *contender
	all     []*contender // includes the holder
	// joins is the holder of the instance or sync group that the address joins, if that is another
	// node.
	joins *contender
	// isRaced means that the address gets into a sync group with several holders, of which none preempts
	// the others. The first to hear another's advert then gives up its part.
	isRaced bool
}

// NewForecast returns the forecast for the routers of a push. It ignores those without states.
func NewForecast(routers []Router, states States, translate Translator) *Forecast {
	f := &Forecast{}
	models := map[string]nodeModel{}
	modelOf := func(node string, c *config.Config) *model {
		if c == nil {
			return nil
		}
		return newModel(translate(node, c), states[node])
	}
	for _, r := range routers {
		known := slices.ContainsFunc(f.routers, func(o Router) bool { return o.Name == r.Name })
		if _, reachable := states[r.Name]; known || !reachable {
			continue
		}
		if r.Keeps != Reached {
			r.Next = r.Now
		}
		f.routers = append(f.routers, r)
		models[r.Name] = nodeModel{now: modelOf(r.Name, r.Now), next: modelOf(r.Name, r.Next)}
	}
	shared := sharers(f.routers)
	for _, a := range slices.SortedFunc(maps.Keys(shared), netip.Addr.Compare) {
		x := heldAddress{address: a}
		for _, s := range shared[a] {
			c := newContender(s, models[s.of.Name], states[s.of.Name])
			x.all = append(x.all, c)
			if c.holds {
				x.holder = c
			}
		}
		if x.holder != nil {
			f.held = append(f.held, x)
		}
	}
	f.regroup()
	f.findRaces()
	return f
}

// unit names the sync group or lone instance whose addresses have one holder.
type unit struct{ group, instance string }

func unitOf(i *config.Instance) unit {
	if i.SyncGroup != "" {
		return unit{group: i.SyncGroup}
	}
	return unit{instance: i.Name}
}

// regroup finds the addresses that the push joins with those of another holder. A holder that keeps
// its virtual router goes first, and then the higher priority.
func (f *Forecast) regroup() {
	holders := map[unit]*contender{}
	for _, x := range f.held {
		c := x.holder
		if c.next == nil {
			continue
		}
		best := holders[unitOf(c.next)]
		if best == nil || c.keepsRouter() && !best.keepsRouter() || c.keepsRouter() == best.keepsRouter() && c.after.priority > best.after.priority {
			holders[unitOf(c.next)] = c
		}
	}
	for n := range f.held {
		x := &f.held[n]
		if x.holder.next == nil {
			continue
		}
		if node := holders[unitOf(x.holder.next)].of.Name; node != x.holder.of.Name {
			if at := slices.IndexFunc(x.all, func(c *contender) bool { return c.of.Name == node }); at >= 0 {
				x.joins = x.all[at]
			}
		}
	}
}

// findRaces sets heldAddress.isRaced.
func (f *Forecast) findRaces() {
	groups := map[string][]*heldAddress{}
	for x := range xslices.Refs(f.held) {
		if c := x.holder; c.next != nil && c.next.SyncGroup != "" && c.keepsRouter() {
			groups[c.next.SyncGroup] = append(groups[c.next.SyncGroup], x)
		}
	}
	for _, group := range groups {
		hasWinner := slices.ContainsFunc(f.routers, func(r Router) bool {
			return !slices.ContainsFunc(group, func(x *heldAddress) bool { return !x.goesTo(r.Name) })
		})
		for _, x := range group {
			x.isRaced = !hasWinner
		}
	}
}

// goesTo reports whether a node holds the address, or preempts its holder after the push.
func (x *heldAddress) goesTo(node string) bool {
	return slices.ContainsFunc(x.all, func(c *contender) bool {
		return c.of.Name == node && (c == x.holder || c.after.preempts(x.holder.after))
	})
}

// Moves returns the moves of a rollout whose nodes switch in these steps. With handOver, the node of
// the first step gives up its addresses beforehand.
func (f *Forecast) Moves(steps [][]string, handOver bool) []versions.Move {
	var out []versions.Move
	type key struct {
		instance, from, to string
		reason             versions.MoveReason
	}
	index := map[key]int{}
	uneven := f.unevenPools()
	for n := range f.held {
		x := &f.held[n]
		add := func(reason versions.MoveReason, to string) {
			k := key{x.holder.now.Name, x.holder.of.Name, to, reason}
			if _, known := index[k]; !known {
				index[k] = len(out)
				out = append(out, versions.Move{Instance: k.instance, From: k.from, To: to, Reason: reason})
			}
			out[index[k]].Addresses = append(out[index[k]].Addresses, x.address)
		}
		if handOver && slices.Contains(steps[0], x.holder.of.Name) && len(x.all) > 1 {
			add(versions.MoveCanary, "")
		}
		last, detour := x.follow(steps)
		if detour != nil {
			add(versions.MoveOrder, detour.of.Name)
		}
		switch {
		case last == nil: // no node has the address any more
		case x.isRaced:
			add(versions.MoveRegrouped, "")
		case last == x.holder && uneven[last.next.Pool]:
			add(versions.MovePool, "")
		case last == x.holder:
		case x.holder.next == nil:
			add(versions.MoveRemoved, last.of.Name)
		case last == x.joins:
			add(versions.MoveRegrouped, last.of.Name)
		default:
			add(versions.MovePriority, last.of.Name)
		}
	}
	return out
}

// Detours reports whether these steps move an address that would not move, or not as often, if all
// nodes switched at once.
func (f *Forecast) Detours(steps [][]string) bool {
	return slices.ContainsFunc(f.held, func(x heldAddress) bool {
		_, detour := x.follow(steps)
		return detour != nil
	})
}

// Affected returns how many of a node's addresses the push removes, or gives another priority on
// any node.
func (f *Forecast) Affected(node string) (count int) {
	for _, x := range f.held {
		if x.holder.of.Name == node && slices.ContainsFunc(x.all, func(c *contender) bool { return c.before != c.after }) {
			count++
		}
	}
	return count
}

// follow returns the holder after the last step, or nil if there is none. detour is a node that gets
// the address on the way, and would not get it if all nodes switched at once.
func (x *heldAddress) follow(steps [][]string) (last, detour *contender) {
	direct := x.successor(x.holder, slices.Concat(steps...))
	last = x.holder
	var switched []string
	for _, step := range steps {
		switched = append(switched, step...)
		previous := last
		last = x.successor(last, switched)
		if last != previous && last != direct && detour == nil {
			detour = last
		}
	}
	if detour != nil && last == detour {
		return direct, detour // the detour is permanent, as with nopreempt, and is reported once
	}
	return last, detour
}

// successor returns the node that holds the address once some nodes have switched, or nil.
func (x *heldAddress) successor(holder *contender, switched []string) *contender {
	offer := func(c *contender) bid {
		switch {
		case c == nil:
			return bid{}
		case slices.Contains(switched, c.of.Name):
			return c.after
		}
		return c.before
	}
	if holder == x.holder && x.joins != nil && slices.Contains(switched, x.joins.of.Name) {
		holder = x.joins
	}
	var best *contender
	if offer(holder).priority > 0 {
		best = holder
	}
	vacant := best == nil
	for _, c := range x.all {
		pending := !vacant && c.before.preempts(holder.before) // with or without the push
		if offer(c).priority > offer(best).priority && (vacant || offer(c).preempts(offer(holder)) && !pending) {
			best = c
		}
	}
	return best
}

// unevenPools returns the pools that the push changes, and may leave uneven. A new unit does not
// count, because a pool is evened with its new units first.
func (f *Forecast) unevenPools() map[string]bool {
	changed := map[string]bool{}
	held := map[string]map[*Router]map[unit]bool{} // the units of each node of each pool
	for _, x := range f.held {
		for _, c := range x.all {
			was, pool := poolOf(c.now), poolOf(c.next)
			if was != pool || pool != "" && (c.of.Now.Global.Weight() != c.of.Next.Global.Weight() || unitOf(c.now) != unitOf(c.next)) {
				changed[was], changed[pool] = true, true
			}
			if pool == "" {
				continue
			}
			if held[pool] == nil {
				held[pool] = map[*Router]map[unit]bool{}
			}
			if held[pool][c.of] == nil {
				held[pool][c.of] = map[unit]bool{}
			}
			if c == cmp.Or(x.joins, x.holder) {
				held[pool][c.of][unitOf(c.next)] = true
			}
		}
	}
	uneven := map[string]bool{}
	for pool, nodes := range held {
		for a, ofA := range nodes {
			for b, ofB := range nodes {
				balanced := a.Next.Global.Weight() == b.Next.Global.Weight() && len(ofA)-len(ofB) <= 1
				uneven[pool] = uneven[pool] || changed[pool] && !balanced
			}
		}
	}
	return uneven
}

func poolOf(i *config.Instance) string {
	if i == nil {
		return ""
	}
	return i.Pool
}

// ChangesNetwork reports whether the push changes a node's static addresses, routes or rules. They
// apply to a backup too, and an error in them can cut the node off without a fault.
func (f *Forecast) ChangesNetwork(node string) bool {
	statics := func(c *config.Config) *config.Config {
		return &config.Config{StaticAddresses: c.StaticAddresses, StaticRoutes: c.StaticRoutes, StaticRules: c.StaticRules}
	}
	return slices.ContainsFunc(f.routers, func(r Router) bool {
		return r.Name == node && r.Now != nil && r.Next != nil && len(config.Diff(statics(r.Now), statics(r.Next))) > 0
	})
}

// NeedsCanary reports whether an error in the push could take an address from all nodes that get it,
// because it changes their network, checks, trackers or virtual servers.
func (f *Forecast) NeedsCanary() bool {
	checks := func(c *config.Config) *config.Config {
		return &config.Config{Scripts: c.Scripts, TrackFiles: c.TrackFiles, TrackProcesses: c.TrackProcesses, BFDs: c.BFDs, VirtualServers: c.VirtualServers}
	}
	for _, r := range f.routers {
		if f.ChangesNetwork(r.Name) || r.Now != nil && r.Next != nil && len(config.Diff(checks(r.Now), checks(r.Next))) > 0 {
			return true
		}
	}
	gainsTracker := func(c *contender) bool { return c.gainsTracker }
	return slices.ContainsFunc(f.held, func(x heldAddress) bool { return slices.ContainsFunc(x.all, gainsTracker) })
}
