package diagnose

import (
	"fmt"
	"slices"

	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/internal/util/phrase"
	"github.com/keepmesh/keepmesh/reasoncode"
	"github.com/keepmesh/keepmesh/vrrp"
)

// ineffectiveCheck returns why the holder would keep the address if its service died.
func (r *router) ineffectiveCheck() (o obstacle, found bool) {
	v := r.first
	if v == nil {
		return o, false
	}
	if f := v.flaw(reasoncode.CheckIneffective); f != nil {
		return on(reasoncode.CheckIneffective, v.node.Name, "check "+f.Check+" cannot work"), true
	}
	if r.uselessWeights(v) != "" {
		return on(reasoncode.WeightTooSmall, v.node.Name, "the weight of "+phrase.Listed(v.weightedChecks())+" moves nothing"), true
	}
	return o, false
}

// weightedChecks returns the names of the checks that change the priority.
func (v *view) weightedChecks() (names []string) {
	for _, check := range v.inst.Checks {
		if check.Weight != 0 {
			names = append(names, checkName(check.Tracker))
		}
	}
	return names
}

// priorityRange returns a node's priority while all its checks fail and while all pass, without the
// overrides of operators.
func (v *view) priorityRange() (failing, passing int) {
	failing = v.inst.Priority
	for _, t := range v.inst.Terms {
		if !t.IsOverride() && v.inst.Check(t.Tracker) == nil { // such as an interface's bonus
			failing += max(t.Amount, 0)
		}
	}
	passing = failing
	for _, check := range v.inst.Checks {
		failing += min(check.Weight, 0)
		passing += max(check.Weight, 0)
	}
	return min(max(failing, 1), int(vrrp.Owner)-1), min(passing, int(vrrp.Owner)-1)
}

// dependsOnWeights reports whether only the known weights of v's checks can move the address away from it.
func (r *router) dependsOnWeights(v *view) bool {
	// Beside a check that has no weight or stops the daemon, which moves the address, a weight may be a mere
	// preference. A tracked file may hold any number, and a reversed check has no failure.
	mayMove := slices.ContainsFunc(v.inst.Checks, func(c ipc.Check) bool { return c.Weight == 0 || c.StopsDaemon || c.Reverse || c.IsFile() })
	isExempt := mayMove || v.inst.Pool != nil || v.inst.Priority == int(vrrp.Owner)
	return v.current() && len(v.inst.Checks) > 0 && !isExempt && len(r.views) > 1 && !r.hasForeignPeers
}

// uselessWeights says why no other node would take the address from v if all its weighted checks
// failed, and what to change. It is empty if one would, or if that cannot be known.
func (r *router) uselessWeights(v *view) string {
	if !r.dependsOnWeights(v) {
		return ""
	}
	failing, passing := v.priorityRange()
	best, preempts := 0, false
	for _, other := range r.views {
		// Gossip does not carry the preempt mode of an unreachable node, which is usually the same.
		if mode := phrase.Either(other.node.Live, other, v).inst.PreemptMode(); other != v && mode != ipc.NoPreempt {
			_, theirs := other.priorityRange()
			best = max(best, theirs, other.inst.Effective)
			preempts = true
		}
		if best > failing {
			return ""
		}
	}
	if !preempts {
		return "the other nodes have nopreempt and would not take over. Remove the weight, or use preempt_delay instead of nopreempt"
	}
	return fmt.Sprintf("its priority falls only to %d, and the best other node has %d. Remove the weight, or make it larger than %d", failing, best, passing-best)
}

// weights warns of weighted checks that cannot move an address. One node is named for each router.
func (c *alarmList) weights(i *status.Instance, r *router) {
	c.backupsOutOfReach(i, r)
	if !slices.ContainsFunc(r.views, func(v *view) bool { return r.uselessWeights(v) != "" }) {
		return // without sorting the views
	}
	for _, v := range r.succession() {
		if text := r.uselessWeights(v); text != "" {
			c.add(status.OfService, i.Name, "%s stays on %s if check %s fails there, because %s", i.Name, v.node.Name, phrase.Listed(v.weightedChecks()), text).
				because(status.CauseWeightTooSmall).on(v.node.Name).
				about(reasoncode.WeightTooSmall, v.node.Name)
			return
		}
	}
}

// backupsOutOfReach notes the backups that could not preempt the holder if its weighted checks failed, although
// another node could.
func (c *alarmList) backupsOutOfReach(i *status.Instance, r *router) {
	holder := r.first
	if holder == nil || !r.dependsOnWeights(holder) || r.uselessWeights(holder) != "" {
		return
	}
	failing, passing := holder.priorityRange()
	var names []string
	lowest := failing
	for _, v := range r.views {
		_, theirs := v.priorityRange()
		if v != holder && v.current() && v.inst.PreemptMode() != ipc.NoPreempt && theirs <= failing {
			names = append(names, v.node.Name)
			lowest = min(lowest, theirs)
		}
	}
	if len(names) == 0 {
		return
	}
	slices.Sort(names)
	weight := passing - lowest + 1
	if !slices.ContainsFunc(holder.inst.Checks, func(c ipc.Check) bool { return c.Weight > 0 }) {
		weight = -weight
	}
	checks := holder.weightedChecks()
	c.add(status.OfService, i.Name, "%s could not take %s from %s if check %s failed there, because the holder's priority falls only to %d. A %s of %d would suffice",
		phrase.Listed(names), i.Name, holder.node.Name, phrase.Listed(checks), failing, phrase.Either(len(checks) == 1, "weight", "total weight"), weight).
		because(status.CauseWeightTooSmall).on(holder.node.Name).as(status.Advice)
}
