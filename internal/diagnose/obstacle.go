package diagnose

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/internal/util/phrase"
	"github.com/keepmesh/keepmesh/reasoncode"
)

// obstacle is a fact that keeps a node from serving or voting, or an address from being served.
type obstacle struct {
	reason reasoncode.Code
	node   string // empty if it concerns no single node
	// one and several describe it for one node and for several, whose names replace nodeMark.
	// several is empty if it is the same as one.
	one, several string
	hasSorry     bool // a sorry server gets the clients
}

// nodeMark cannot occur in a name or in the output of a script.
const nodeMark = "\x00"

// maxDescribed limits the facts in one verdict.
const maxDescribed = 3

// describe lists obstacles, with the nodes of equal ones together: "lb1 and lb2 are down".
func describe(list []obstacle) string {
	var facts []obstacle
	nodes := map[obstacle][]string{}
	for _, o := range list {
		fact := obstacle{one: o.one, several: o.several}
		if nodes[fact] == nil {
			facts = append(facts, fact)
		}
		nodes[fact] = append(nodes[fact], o.node)
	}
	var parts []string
	for _, fact := range facts[:min(len(facts), maxDescribed)] {
		form := phrase.Either(len(nodes[fact]) > 1, cmp.Or(fact.several, fact.one), fact.one)
		parts = append(parts, strings.Replace(form, nodeMark, phrase.Listed(nodes[fact]), 1))
	}
	return strings.Join(parts, "; ")
}

// being returns the obstacle "NODE is STATE".
func being(reason reasoncode.Code, node, state string) obstacle {
	return obstacle{reason: reason, node: node, one: nodeMark + " is " + state, several: nodeMark + " are " + state}
}

// on returns the obstacle "FACT on NODE".
func on(reason reasoncode.Code, node, fact string) obstacle {
	return obstacle{reason: reason, node: node, one: fact + " on " + nodeMark}
}

// datedObstacle is an obstacle with its start, which is zero if it is unknown.
type datedObstacle struct {
	obstacle
	since time.Time
}

// latestFirst sorts obstacles and drops duplicates. The latest is the one that has changed the verdict.
func latestFirst(list []datedObstacle) (out []obstacle) {
	slices.SortFunc(list, func(a, b datedObstacle) int { return cmp.Or(b.since.Compare(a.since), strings.Compare(a.node, b.node)) })
	for _, o := range list {
		if !slices.Contains(out, o.obstacle) {
			out = append(out, o.obstacle)
		}
	}
	return out
}

// obstacles returns what keeps each node from holding a router that has no holder.
func (r *router) obstacles(in *Input) []obstacle {
	list := r.datedObstacles(in)
	if r.isLeased() && !in.poll(&in.Self, nil).passes() {
		list = append(list, in.datedDownVoters()...)
	}
	return latestFirst(list)
}

// backupObstacles returns what keeps each node other than the holder from being a spare.
func (r *router) backupObstacles(in *Input) []obstacle { return latestFirst(r.datedObstacles(in)) }

func (r *router) datedObstacles(in *Input) []datedObstacle {
	list := in.datedAbsentBackups()
	for _, v := range r.views {
		if o, found := r.obstacleOf(v, in); found && v != r.first {
			list = append(list, o)
		}
	}
	return list
}

// absentBackups returns the members that could hold an address if they ran.
func (in *Input) absentBackups() []obstacle {
	return latestFirst(in.datedAbsentBackups())
}

func (in *Input) datedAbsentBackups() []datedObstacle {
	return append(in.unheardBackups(), in.datedAbsent(func(a *Absent) bool { return a.Role != status.RoleWitness })...)
}

// downNodes returns the members that do not run, the latest first.
func (in *Input) downNodes() []obstacle {
	list := in.datedAbsent(func(*Absent) bool { return true })
	for n := range in.Others {
		if x := &in.Others[n]; !x.Live {
			list = append(list, in.silence(x))
		}
	}
	return latestFirst(list)
}

// downVoters returns the voters that do not run, the latest first.
func (in *Input) downVoters() []obstacle { return latestFirst(in.datedDownVoters()) }

func (in *Input) datedDownVoters() []datedObstacle {
	isVoter := func(name string) bool {
		return slices.Contains(in.Voters, name) || slices.Contains(in.votersOf(&in.Self), name)
	}
	list := in.datedAbsent(func(a *Absent) bool { return a.Voter || isVoter(a.Name) })
	for n := range in.Others {
		if x := &in.Others[n]; !isRunning(x) && isVoter(x.Name) {
			list = append(list, in.silence(x))
		}
	}
	return list
}

func (in *Input) datedAbsent(counts func(*Absent) bool) (list []datedObstacle) {
	for n := range in.Absent {
		if a := &in.Absent[n]; counts(a) {
			list = append(list, datedObstacle{in.absence(a), a.Since})
		}
	}
	return list
}

// absence describes a member that has stopped.
func (in *Input) absence(a *Absent) obstacle {
	if isCurrent(a.Maintenance, in.Now) {
		return being(reasoncode.InMaintenance, a.Name, "down for maintenance")
	}
	return being(reasoncode.NodeDown, a.Name, "down")
}

// silence describes a node without a current report.
func silence(x *status.Node) datedObstacle {
	o := being(reasoncode.NodeDown, x.Name, downOrUnreachable(x))
	switch {
	case x.Maintenance != nil:
		o = being(reasoncode.InMaintenance, x.Name, "down for maintenance")
	case x.Live, x.Signs.Port == status.Answers:
		o = being(reasoncode.NodeDown, x.Name, "not responding")
	}
	return datedObstacle{o, later(x.AsOf, x.Lost)}
}

// downOrUnreachable calls a node down only if it has stopped, which nil stands for, or if its host
// refuses connections. A silent host may only be cut off, and still hold addresses.
func downOrUnreachable(x *status.Node) string {
	isDown := x == nil || (x.Signs.Port == status.Refuses && !x.Signs.Untrusted)
	return phrase.Either(isDown, "down", "unreachable")
}

// obstacleOf returns what keeps a node from being a spare, apart from votes.
func (r *router) obstacleOf(v *view, in *Input) (o datedObstacle, found bool) {
	if !v.current() {
		return silence(v.node), true
	}
	if m := v.node.Maintenance; m != nil {
		return datedObstacle{being(reasoncode.InMaintenance, v.node.Name, "in maintenance"), localTime(v.node, m.Since, in.Now)}, true
	}
	o.obstacle, found = r.unfitBackup(v)
	o.since = localTime(v.node, v.inst.Since, in.Now)
	if check := v.inst.Check(r.failingCheck(v)); check != nil && check.AgeMS > 0 {
		o.since = in.Now.Add(-time.Duration(check.AgeMS) * time.Millisecond)
	}
	return o, found
}

// unfitBackup returns why a reachable node would not serve the clients if it got a lease.
func (r *router) unfitBackup(v *view) (o obstacle, found bool) {
	if list := r.shortcomings(v); len(list) > 0 {
		return list[0].obstacle, true
	}
	return o, false
}

// moveObstacle returns the value of Peer.NoSpare: why a planned move to a node would make things worse.
func (r *router) moveObstacle(v *view) string {
	if !v.current() || v.inst.IsMaster() {
		return ""
	}
	for _, x := range r.shortcomings(v) {
		if !x.isShared {
			return describe([]obstacle{x.obstacle})
		}
	}
	return ""
}

// shortcoming is an obstacle that makes a reachable node no spare.
type shortcoming struct {
	obstacle
	isShared bool // the holder has it too, so it forbids no move
}

// shortcomings is the one list of what makes a reachable node no spare. Both the verdict and the
// refusals of planned moves follow from it.
func (r *router) shortcomings(v *view) (list []shortcoming) {
	name, holder := v.node.Name, r.first
	add := func(o obstacle, isShared bool) { list = append(list, shortcoming{o, isShared}) }
	for _, tracker := range r.trackers() {
		if r.fails(v, tracker) && !r.primaryOnly(tracker) {
			add(checkFails(v, tracker), holder != nil && r.fails(holder, tracker))
		}
	}
	switch {
	case v.inst.IsFault() && !r.isReplica(v):
		add(being(reasoncode.InstanceFault, name, "in FAULT"), false)
	case !v.inst.IsFault() && !v.inst.IsBackup() && !v.inst.IsMaster():
		add(being(reasoncode.NodeStarting, name, "still starting"), false)
	}
	if v.unfit() != "" {
		add(obstacle{reason: reasoncode.CloudTrouble, node: name, one: "the cloud provider cannot move the addresses to " + nodeMark}, false)
	}
	if v.cannotReachProvider() {
		add(on(reasoncode.CloudTrouble, name, "requests to the cloud provider fail"), holder != nil && holder.cannotReachProvider())
	}
	if slices.Contains(refusingVerdicts, v.inst.VerdictCode) {
		add(being(reasoncode.TakeoverBlocked, name, "barred from taking over"), false)
	}
	if lacked := r.lackedBy(v); len(lacked) > 0 {
		add(on(reasoncode.InstanceMismatch, name, phrase.Abridged(lacked)+" is not configured"), false)
	}
	balancing := r.balanceObstacle(v)
	if balancing.Reason != "" && !balancing.IsPending {
		add(obstacle{reason: reasoncode.BalancerTrouble, node: name, one: "a virtual server would not work on " + nodeMark + " (" + balancing.Reason + ")"}, false)
	}
	if v.flaw(reasoncode.TrafficDropped) != nil {
		// A foreign holder does not report its flaws. Only a gateway can serve with this one.
		isForeignGateway := r.foreign != "" && v.isStrictGateway()
		add(trafficDropped(v), isForeignGateway || (holder != nil && holder.flaw(reasoncode.TrafficDropped) != nil))
	}
	if v.flaw(reasoncode.DeadPort) != nil {
		add(deadPort(v), holder != nil && holder.flaw(reasoncode.DeadPort) != nil)
	}
	// The last two pass by themselves, so they must not hide a fault.
	if left := startupDelay(v.node); left > 0 {
		add(being(reasoncode.NodeStarting, name, status.InStartupDelay(left.Milliseconds())), false)
	}
	if balancing.IsPending {
		add(being(reasoncode.NodeStarting, name, "waiting for the first checks of "+balancing.Virtual), false)
	}
	return list
}

func deadPort(v *view) obstacle {
	return on(reasoncode.DeadPort, v.node.Name, "the port of a virtual address is dead")
}

// cannotReachProvider reports whether the node's requests to its cloud provider fail.
func (v *view) cannotReachProvider() bool {
	return v.inst.Cloud != nil && !v.inst.Cloud.Ready && v.inst.Cloud.Trouble != ""
}

// refusingVerdicts are those of a backup that would not serve even after the death of the holder.
var refusingVerdicts = []reasoncode.Code{reasoncode.VerdictOutdated, reasoncode.VerdictPreemptBlocked, reasoncode.VerdictUnheard}

// failsClients returns why a holder does not serve its clients.
func (r *router) failsClients(v *view) (o obstacle, found bool) {
	for _, tracker := range r.trackers() {
		if r.fails(v, tracker) {
			return checkFails(v, tracker), true
		}
	}
	if v.flaw(reasoncode.TrafficDropped) != nil {
		return trafficDropped(v), true
	}
	if v.flaw(reasoncode.DeadPort) != nil {
		return deadPort(v), true
	}
	failed := r.failedVirtuals(v)
	if len(failed) == 0 {
		return o, false
	}
	// A virtual server without a sorry server is the worse outage.
	x := failed[max(0, slices.IndexFunc(failed, func(x virtualFailure) bool { return x.Sorry == "" }))]
	text := x.Virtual + " does not work on " + nodeMark + " (" + x.Reason + ")" + status.SorryNote(x.Sorry)
	return obstacle{reason: reasoncode.BalancerTrouble, node: v.node.Name, one: text, hasSorry: x.Sorry != ""}, true
}

// failingCheck returns the ID of a check that says that a backup's service is dead, or "".
func (r *router) failingCheck(v *view) string {
	for _, tracker := range r.trackers() {
		if r.fails(v, tracker) && !r.primaryOnly(tracker) {
			return tracker
		}
	}
	return ""
}

// fails reports whether a check fails on a node, even if a grace defers the failure.
func (r *router) fails(v *view, tracker string) bool {
	check := v.inst.Check(tracker)
	isDeferred := check != nil && check.GraceMS > 0 && !check.Reverse
	return isDeferred || r.hasFailed(v, tracker)
}

func checkFails(v *view, tracker string) obstacle {
	return on(reasoncode.CheckFailed, v.node.Name, "check "+checkName(tracker)+" fails")
}

func trafficDropped(v *view) obstacle {
	return on(reasoncode.TrafficDropped, v.node.Name, "vrrp_strict drops the traffic")
}

// isStrictGateway reports whether vrrp_strict drops the instance's traffic on a node that forwards.
func (v *view) isStrictGateway() bool { return slices.Contains(v.node.StrictGateways, v.inst.Name) }

// dropsTraffic reports whether vrrp_strict drops the instance's traffic, even if that raises no alarm.
func (v *view) dropsTraffic() bool {
	return v.isStrictGateway() || v.flaw(reasoncode.TrafficDropped) != nil
}

// flaw returns the flaw of one kind that the node reports for the instance, or nil.
func (v *view) flaw(reason reasoncode.Code) *status.Flaw {
	for n := range v.node.Flaws {
		if f := &v.node.Flaws[n]; f.Reason == reason && slices.Contains(f.Instances, v.inst.Name) {
			return f
		}
	}
	return nil
}

func (v *view) isLeased() bool { return v.inst.Policy == config.PolicyQuorum }

func (in *Input) roleOf(name string) string {
	if at := slices.IndexFunc(in.Members, func(m status.Member) bool { return m.Name == name }); at >= 0 {
		return in.Members[at].Role
	}
	return ""
}

// isCurrent reports whether a maintenance that is known from gossip has not expired yet.
func isCurrent(m *status.Maintenance, now time.Time) bool {
	return m != nil && (m.Until.IsZero() || now.Before(m.Until))
}
