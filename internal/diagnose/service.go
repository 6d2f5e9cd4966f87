package diagnose

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/internal/util/phrase"
	"github.com/keepmesh/keepmesh/reasoncode"
)

// finding is the verdict on one router, before it is put into words.
type finding struct {
	state     status.ServiceState
	cause     obstacle // zero if the state is Redundant
	effect    effect
	dependsOn []string
	// roots are the obstacles behind a missing holder, the latest first.
	roots []obstacle
	// isInMinority is set if cause says that the queried node has fenced itself.
	isInMinority bool
}

// effect is what an obstacle means for an instance. Its text has the instances at %s.
type effect struct{ onAll, onSome string }

var (
	noBackup   = effect{"there is no backup", "there is no backup for %s"}
	noMajority = effect{"one more failure stops the service", "one more failure stops %s"}
	unguarded  = effect{"a dead service would keep its address", "a dead service would keep %s"}
	unserved   = effect{"", "this affects %s"}
)

// judge returns the verdict on a router. i is the result of assemble.
func (r *router) judge(i *status.Instance, in *Input) finding {
	if f, isOutage := r.outage(i, in); isOutage {
		return f
	}
	if isUnconfirmed(i) {
		text := i.Owner + " holds " + i.Name + vipText(i) + ", but " + i.Verified.Doubt
		return finding{state: status.NoSpare, cause: obstacle{reason: reasoncode.TakeoverUnverified, one: text}}
	}
	if len(r.answering) > 0 && r.minorityText(in) != "" {
		text := fmt.Sprintf("%s serves %s%s; %s cannot take over, because it reaches only %d of %d voters",
			i.Owner, i.Name, vipText(i), in.Self.Name, in.Quorum.Alive, in.Quorum.Voters)
		return finding{state: status.NoSpare, cause: obstacle{reason: reasoncode.TooFewVotes, one: text}, isInMinority: true}
	}
	f := finding{state: status.NoSpare, effect: noBackup, dependsOn: r.dependsOn(in)}
	if r.spare(in) == nil && !r.lacksOnlyVotes(in) {
		f.cause = r.missingBackup(i, in)
		if down := in.downVoters(); f.cause.reason == reasoncode.InMaintenance && len(f.dependsOn) > 0 && r.isLeased() {
			if fault, found := firstFault(down); found {
				f.cause, f.effect = fault, noMajority
			}
		}
		return f
	}
	if r.spare(in) == nil || len(f.dependsOn) > 0 || r.hasUnprovenVotes(in) {
		f.cause, f.effect = r.missingVote(in), noMajority
		return f
	}
	if o, found := r.ineffectiveCheck(); found {
		f.cause, f.effect = o, unguarded
		return f
	}
	return finding{state: status.Redundant}
}

// isUnconfirmed reports whether a cloud address is known neither to be at its holder nor to be elsewhere.
func isUnconfirmed(i *status.Instance) bool {
	isInDoubt := i.Cloud != nil && i.Verified != nil && i.Verified.Doubt != ""
	return isInDoubt && !slices.ContainsFunc(i.Cloud.Places, func(p ipc.CloudPlace) bool { return !p.Here })
}

// unreachedText is like vipText, but prefers an address that the cloud provider has elsewhere.
func unreachedText(i *status.Instance) string {
	if i.Cloud != nil {
		for _, place := range i.Cloud.Places {
			if !place.Here {
				return " (" + place.Address + ")"
			}
		}
	}
	return vipText(i)
}

// outage returns why clients are not served, or not reliably.
func (r *router) outage(i *status.Instance, in *Input) (f finding, isOutage bool) {
	f.state = status.NotServed
	name := i.Name + vipText(i)
	switch {
	case i.Held == status.ByNobody:
		f.cause, f.roots = obstacle{reason: reasoncode.NoHolder, one: "nobody holds " + name}, r.obstacles(in)
	case i.Held == status.ByUnknown:
		f.cause, f.roots = obstacle{reason: reasoncode.NoHolder, one: "no holder of " + name + " is known"}, r.obstacles(in)
		if text := r.minorityText(in); text != "" {
			f.cause.one, f.isInMinority = text, true
		}
	case i.Held == status.ByTwo:
		f.cause = obstacle{reason: reasoncode.TwoHolders, one: name + " is held by " + phrase.Listed(i.Owners) + " at once"}
	case len(i.Strangers) > 0:
		f.cause = obstacle{reason: reasoncode.DuplicateIP, one: "another machine also answers for " + i.Strangers[0].Address + " (" + i.Name + ")"}
	case len(r.acrossSplit()) > 0:
		f.cause = obstacle{reason: reasoncode.LANSplit, one: r.splitText(i)}
	case i.Verified != nil && i.Verified.Doubt != "" && (r.probesFail || i.Cloud != nil) && !isUnconfirmed(i):
		f.cause = obstacle{reason: reasoncode.TakeoverUnverified, one: i.Name + unreachedText(i) + " cannot be reached at its holder " + i.Owner}
	case r.first == nil || !r.first.current():
		return f, false
	default:
		f.effect = unserved
		f.cause, isOutage = r.failsClients(r.first)
		return f, isOutage
	}
	return f, true
}

// spare returns the node that would serve after the death of the holder, or nil. A node in
// maintenance would, but must not be relied on.
func (r *router) spare(in *Input) *view {
	if v := r.heir(in); v != nil && v.node.Maintenance == nil {
		return v
	}
	return nil
}

// heir returns the node that would serve after the death of the holder, or nil.
func (r *router) heir(in *Input) *view {
	if v := r.failover.successor; v != nil {
		_, isUnfit := r.unfitBackup(v)
		return phrase.Either(isUnfit, nil, v)
	}
	for _, v := range r.views { // a replica follows once its service has been promoted
		if _, isUnfit := r.unfitBackup(v); r.isReplica(v) && !isUnfit && r.votesFor(v, in).passes() {
			return v
		}
	}
	return nil
}

// lacksOnlyVotes reports whether a fit backup stands by, but would get no lease.
func (r *router) lacksOnlyVotes(in *Input) bool {
	return r.failover.successor == nil && len(r.fitBackups(in)) > 0
}

// fitBackups returns the nodes that could serve in place of the holder if they got a lease, sorted.
func (r *router) fitBackups(in *Input) (names []string) {
	for _, v := range r.views {
		if _, isBlocked := r.obstacleOf(v, in); v != r.first && !isBlocked {
			names = append(names, v.node.Name)
		}
	}
	slices.Sort(names)
	return names
}

// votesFor predicts the votes for a backup after the death of the holder.
func (r *router) votesFor(v *view, in *Input) *ballot {
	switch {
	case !v.isLeased():
		return &ballot{}
	case r.first == nil:
		return in.poll(v.node, nil)
	}
	return in.poll(v.node, r.first.node)
}

// hasUnprovenVotes reports whether a failover counts on a voter that has not been seen to vote.
func (r *router) hasUnprovenVotes(in *Input) bool {
	votes := r.votesFor(r.heir(in), in)
	return len(votes.waits)-votes.unproven < votes.needed
}

// dependsOn returns the nodes whose loss would end the service: a holder that nobody would replace,
// and each voter without which the holder's lease would expire.
func (r *router) dependsOn(in *Input) (names []string) {
	holder := r.first
	if holder == nil {
		return nil
	}
	mayHaveForeignBackup := in.Cluster == "" || r.hasForeignPeers
	if r.heir(in) == nil && !mayHaveForeignBackup {
		names = append(names, holder.node.Name)
	}
	if !holder.current() || !holder.isLeased() || holder.inst.HoldsUnleased {
		return names
	}
	for _, name := range in.votersOf(holder.node) {
		voter := in.node(name)
		if isRunning(voter) && voter != holder.node && !in.poll(holder.node, voter).passes() {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}

// missingBackup returns why no backup would serve: the successor's own obstacle, or else the latest.
func (r *router) missingBackup(i *status.Instance, in *Input) obstacle {
	if v := r.failover.successor; v != nil && v.node.Maintenance == nil {
		o, _ := r.unfitBackup(v)
		return o
	}
	list := r.backupObstacles(in)
	if fault, found := firstFault(list); found {
		return fault
	}
	if len(list) > 0 {
		return list[0]
	}
	return obstacle{reason: reasoncode.NoBackup, one: "no backup is known for " + i.Name}
}

// firstFault returns the first obstacle that is not planned. Maintenance must not hide a fault.
func firstFault(list []obstacle) (o obstacle, found bool) {
	if at := slices.IndexFunc(list, func(o obstacle) bool { return o.reason != reasoncode.InMaintenance }); at >= 0 {
		return list[at], true
	}
	return o, false
}

// missingVote returns why the voters cannot spare one of them.
func (r *router) missingVote(in *Input) obstacle {
	if list := in.downVoters(); len(list) > 0 {
		return list[0]
	}
	text := cmp.Or(r.failover.Blocked, "too few voters are ready")
	if in.Quorum.Voters == 2 {
		text = "fencing_policy quorum needs both voters"
	}
	return obstacle{reason: reasoncode.TooFewVotes, one: text}
}

// judgeService gives each instance its verdict, and the cluster the worst of them.
func judgeService(s *status.Status, in *Input, routers []*router) {
	affected := map[obstacle][]string{}
	for n, r := range routers {
		r.finding = r.judge(&s.Instances[n], in)
		affected[r.finding.cause] = append(affected[r.finding.cause], s.Instances[n].Name)
	}
	for _, names := range affected {
		slices.Sort(names)
	}
	for n, r := range routers {
		f := &r.finding
		names := affected[f.cause]
		r.verdictText = f.text(names, len(names) == len(routers))
		s.Instances[n].Service = status.Service{State: f.state, Reason: f.cause.reason, Text: r.verdictText, InMinority: f.isInMinority, DependsOn: f.dependsOn}
		s.Instances[n].Service.Text += r.otherVirtualsText(routers[n : n+1])
		s.Instances[n].FitBackups = r.fitBackups(in)
	}
	if len(routers) == 0 {
		s.Service = in.withoutInstances()
		return
	}
	var needed []string
	for _, r := range routers {
		needed = append(needed, r.finding.dependsOn...)
	}
	slices.Sort(needed)
	at := worst(routers)
	s.Service = s.Instances[at].Service
	s.Service.Text = routers[at].verdictText + routers[at].otherOutagesText(routers) + routers[at].otherVirtualsText(routers)
	s.Service.DependsOn = slices.Compact(needed)
}

// withoutInstances is the verdict of a node that knows of no instance.
func (in *Input) withoutInstances() status.Service {
	down := slices.DeleteFunc(slices.Clone(in.VirtualServers), func(v status.VirtualServer) bool { return v.State != status.HealthDown || v.Suspended })
	if len(down) > 0 {
		text := down[0].Name + " has too few real servers" + status.SorryNote(down[0].ActiveSorry()) + eitherText(len(down)-1, "other virtual server")
		return status.Service{State: status.NotServed, Reason: reasoncode.BalancerTrouble, Text: text}
	}
	if len(in.VirtualServers) > 0 {
		return status.Service{State: status.NoSpare, Reason: reasoncode.NoBackup, Text: "no backup is known for the virtual servers"}
	}
	if list := in.absentBackups(); len(list) > 0 && in.hasOnlyWitnesses() {
		return status.Service{State: status.NotServed, Reason: reasoncode.NoHolder, Text: "no node that can hold an address is running; " + describe(list)}
	}
	return status.Service{State: status.NotServed, Reason: reasoncode.NoAddress, Text: "no address is configured"}
}

// hasOnlyWitnesses reports whether all nodes with a report are witnesses.
func (in *Input) hasOnlyWitnesses() bool {
	mayHold := func(n status.Node) bool { return !n.Unheard && in.roleOf(n.Name) != status.RoleWitness }
	return !mayHold(in.Self) && !slices.ContainsFunc(in.Others, mayHold)
}

// worst returns the index of the router with the worst verdict, or -1. A fault outranks a planned or
// permanent condition, and one that a sorry server covers. The name breaks ties, so that all nodes choose the same.
func worst(routers []*router) int {
	if len(routers) == 0 {
		return -1
	}
	rank := func(r *router) int {
		isFault := !slices.Contains([]reasoncode.Code{reasoncode.InMaintenance, reasoncode.NoBackup, reasoncode.NodeStarting}, r.finding.cause.reason)
		return 2*slices.Index(status.ServiceStates, r.finding.state) + phrase.Bit(isFault && !r.finding.cause.hasSorry)
	}
	return slices.Index(routers, slices.MinFunc(routers, func(a, b *router) int {
		return cmp.Or(rank(b)-rank(a), strings.Compare(a.views[0].inst.Name, b.views[0].inst.Name))
	}))
}

// text puts a finding into words. names are the instances that share its cause.
func (f *finding) text(names []string, isAll bool) string {
	if f.isInMinority { // it cannot know that the other nodes are down
		return f.cause.one
	}
	parts := []string{describe([]obstacle{f.cause}), describe(f.roots), f.effectText(names, isAll)}
	return strings.Join(slices.DeleteFunc(parts, func(part string) bool { return part == "" }), "; ")
}

func (f *finding) effectText(names []string, isAll bool) string {
	switch {
	case f.cause.reason == reasoncode.NoBackup:
		return ""
	case isAll && f.effect == unserved && len(names) > 1:
		return fmt.Sprintf("this affects all %d instances", len(names))
	case isAll:
		return f.effect.onAll
	}
	return strings.Replace(f.effect.onSome, "%s", phrase.Abridged(names), 1)
}
