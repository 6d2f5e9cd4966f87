package diagnose

import (
	"fmt"
	"slices"
	"strings"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/internal/util/phrase"
	"github.com/keepmesh/keepmesh/reasoncode"
)

// needsMajority explains that fencing_policy quorum keeps the reachable nodes from holding, and
// what to do. It is empty if that is not the cause.
func (r *router) needsMajority(in *Input) string {
	q := &in.Quorum
	switch {
	case !r.isLeased():
		return ""
	case in.retiresVoters():
		return retiringText
	case q.Have || q.Voters == 0 || in.isDiscovering():
		return ""
	case q.Alive > q.Voters/2 || in.hasVotesWithoutRaft(): // leases need no leader
		return ""
	}
	silent := in.missingVoters()
	text := fmt.Sprintf("With fencing_policy quorum a holder needs a majority of the voters, but %s reaches only %d of %d", in.Self.Name, q.Alive, q.Voters)
	if len(silent) > 0 {
		text += ". Bring back " + strings.Join(silent, " or ") + ", or repair the network between them"
	}
	return text
}

// isLeased reports whether a reachable node runs the router under fencing_policy quorum.
func (r *router) isLeased() bool {
	return slices.ContainsFunc(r.views, func(v *view) bool { return isTrusted(v.node) && v.inst.Policy == config.PolicyQuorum })
}

// quorum raises the alarms for a quorum that is lost or at risk.
func (c *alarmList) quorum(in *Input, routers []*router, node string) {
	if in.isDiscovering() {
		c.discovering(in)
		return
	}
	c.absent(in, routers)
	isLeased := slices.ContainsFunc(routers, (*router).isLeased)
	down := in.downVoters()
	switch q := &in.Quorum; {
	case q.Voters == 0 && in.standaloneAdvice() != "":
		c.add(status.OfQuorum, "", "%s gets no lease until it is part of a running cluster%s", node, in.standaloneAdvice()).
			because(status.CauseNoQuorum).about(reasoncode.TooFewVotes, "")
	case q.Voters == 0:
	case q.Voters == 2 && q.Alive == 1 && len(down) == 1 && !isLeased:
		// The survivor of a pair needs no quorum, and its peer has an alarm.
	case !q.Have:
		c.noQuorum(in, routers, node, isLeased).about(reasoncode.TooFewVotes, "").follows(down)
	case q.FailureTolerance == 0 && q.Voters > 2:
		c.lastVote(in, node, down)
	}
	if isLeased {
		c.quorumPair(in)
	}
}

// noQuorum raises the alarm for a lost quorum.
func (c *alarmList) noQuorum(in *Input, routers []*router, node string, isLeased bool) *alarm {
	q := &in.Quorum
	var behind []string
	ports, mayBeOff := "", false
	for _, x := range in.Others {
		if heard := in.advertisesThoughDead(routers, &x); in.filtered(&x, heard) {
			behind, ports = append(behind, x.Name), blockedPorts(&x)
			mayBeOff = mayBeOff || repliesOnlyToARP(&x, heard)
		}
	}
	blocked := "Configuration pushes and joins are blocked until"
	if q.Voters == 2 && q.Alive == 1 && !isLeased {
		blocked = "Pushes and drains apply only to " + node + " until"
	}
	switch {
	case in.relaysReports():
		return c.add(status.OfQuorum, "", "%s cannot reach the cluster's leader, so it can make no cluster-wide change until the network is repaired", node).
			because(status.CauseNoLeader)
	case q.Alive > q.Voters/2:
		return c.add(status.OfQuorum, "", "%s knows of no leader. %s one is elected%s", node, blocked, in.standaloneAdvice()).
			because(status.CauseNoLeader)
	case mayBeOff:
		return c.add(status.OfPort, "", "No quorum: %s reaches only %d of %d voters. %s behind a firewall, or powered off in a network that still replies to ARP. "+
			"%s the hosts run and %s can pass between them%s",
			node, q.Alive, q.Voters, phrase.Listed(behind)+phrase.Either(len(behind) == 1, " is", " are"), blocked, ports, in.standaloneAdvice()).
			because(status.CauseNoQuorum)
	case len(behind) > 0:
		return c.add(status.OfPort, "", "No quorum: %s reaches only %d of %d voters, although %s up. %s %s can pass between them%s",
			node, q.Alive, q.Voters, phrase.Listed(behind)+phrase.Either(len(behind) == 1, " is", " are"), blocked, ports, in.standaloneAdvice()).
			because(status.CauseNoQuorum)
	case in.losesPackets():
		return c.add(status.OfQuorum, "", "No quorum: %s reaches only %d of %d voters, and many packets to the others are lost. %s the network is repaired%s",
			node, q.Alive, q.Voters, blocked, in.standaloneAdvice()).
			because(status.CauseNoQuorum)
	default:
		return c.add(status.OfQuorum, "", "No quorum. %s %d of %d voters run%s%s", blocked, q.Voters/2+1, q.Voters, in.bringBack(), in.recoveryAdvice(isLeased)).
			because(status.CauseNoQuorum)
	}
}

// lastVote warns that one more failure loses quorum. If a voter is down, its alarm says that.
func (c *alarmList) lastVote(in *Input, node string, down []obstacle) {
	q := &in.Quorum
	run := fmt.Sprintf("Only %d of %d voters are up", q.Alive, q.Voters)
	if in.losesPackets() || in.relaysReports() {
		run = fmt.Sprintf("%s reaches only %d of %d voters", node, q.Alive, q.Voters)
	}
	run += ", so one more failure loses quorum"
	var added *alarm
	switch {
	case q.Failing != "":
		added = c.add(status.OfQuorum, "", "The disk of %s is not writable, so it cannot vote. One more failure loses quorum", q.Failing).
			because(status.CauseLastVote)
	case q.Alive == q.Voters:
		added = c.add(status.OfQuorum, "", "The set of voters is changing. Until all have agreed on it, one more failure loses quorum").
			because(status.CauseLastVote)
	case len(down) > 0 && c.find(&down[0], "") >= 0:
		a := (*c)[c.find(&down[0], "")]
		a.Severity = status.Warning
		a.Text += ". " + run
		return
	default:
		added = c.add(status.OfQuorum, "", "%s%s", run, in.bringBack()).because(status.CauseLastVote)
	}
	added.about(reasoncode.TooFewVotes, "")
}

// bringBack names the voters that are missing, in a sentence of its own.
func (in *Input) bringBack() string {
	if names := in.missingVoters(); len(names) > 0 {
		return ". Bring back " + phrase.Listed(names)
	}
	return ""
}

// relaysReports reports whether a node can be reached only through another.
func (in *Input) relaysReports() bool {
	return slices.ContainsFunc(in.Others, func(n status.Node) bool { return n.Via != "" })
}

// losesPackets reports whether packet loss keeps a node from replying.
func (in *Input) losesPackets() bool {
	return slices.ContainsFunc(in.Others, func(n status.Node) bool { return !n.Live && n.Signs.Lossy })
}

// quorumPair warns that leases from two voters need both of them.
func (c *alarmList) quorumPair(in *Input) {
	able := 0 // members that can vote; a third one becomes a voter shortly
	for _, m := range in.Members {
		able += phrase.Bit(m.Role != status.RoleObserver && m.Status == status.MemberAlive)
	}
	if in.Quorum.Voters == 2 && able < 3 {
		c.add(status.OfPair, "", "%s", status.QuorumPairText).because(status.CauseFencedPair).
			about(reasoncode.TooFewVotes, "")
	}
}
