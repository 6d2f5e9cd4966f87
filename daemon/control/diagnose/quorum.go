package diagnose

import (
	"fmt"
	"slices"
	"strings"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/internal/phrase"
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
	case q.Alive > q.Voters/2: // leases need no leader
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
	c.absent(in)
	q := &in.Quorum
	missing := ""
	if names := in.missingVoters(); len(names) > 0 {
		missing = ". Bring back " + phrase.Listed(names)
	}
	var behind []string
	ports := ""
	for _, x := range in.Others {
		if in.filtered(&x, in.advertisesThoughDead(routers, &x)) {
			behind, ports = append(behind, x.Name), blockedPorts(&x)
		}
	}
	lossy := slices.ContainsFunc(in.Others, func(n status.Node) bool { return !n.Live && n.Signs.Lossy })
	isLeased := slices.ContainsFunc(routers, (*router).isLeased)
	blocked := "Configuration pushes and joins are blocked until"
	if q.Voters == 2 && q.Alive == 1 && !isLeased {
		blocked = "Pushes and drains apply only to " + node + " until"
	}
	switch {
	case q.Voters == 0:
	case !q.Have && slices.ContainsFunc(in.Others, func(n status.Node) bool { return n.Via != "" }):
		c.add(status.OfQuorum, status.Warning, "", "%s cannot reach the cluster's leader, so it can make no cluster-wide change until the network is repaired", node)
	case !q.Have && q.Alive > q.Voters/2:
		c.add(status.OfQuorum, status.Warning, "", "%s knows of no leader, although %d of %d voters are up. %s one is elected", node, q.Alive, q.Voters, blocked)
	case !q.Have && len(behind) > 0:
		c.add(status.OfPort, status.Warning, "", "No quorum: %s reaches only %d of %d voters, although %s up. %s %s can pass between them",
			node, q.Alive, q.Voters, phrase.Listed(behind)+phrase.Either(len(behind) == 1, " is", " are"), blocked, ports)
	case !q.Have && lossy:
		c.add(status.OfQuorum, status.Warning, "", "No quorum: %s reaches only %d of %d voters, and many packets to the others are lost. %s the network is repaired", node, q.Alive, q.Voters, blocked)
	case !q.Have:
		c.add(status.OfQuorum, status.Warning, "", "No quorum. %s %d of %d voters run%s%s", blocked, q.Voters/2+1, q.Voters, missing, in.recoveryAdvice(isLeased))
	case q.FailureTolerance == 0 && q.Voters > 2 && q.Failing != "":
		c.add(status.OfQuorum, status.Warning, "", "The disk of %s is not writable, so it cannot vote. One more failure loses quorum", q.Failing)
	case q.FailureTolerance == 0 && q.Voters > 2 && q.Alive == q.Voters:
		c.add(status.OfQuorum, status.Warning, "", "The set of voters is changing. Until all have agreed on it, one more failure loses quorum")
	case q.FailureTolerance == 0 && q.Voters > 2:
		run := fmt.Sprintf("Only %d of %d voters are up", q.Alive, q.Voters)
		if lossy || slices.ContainsFunc(in.Others, func(n status.Node) bool { return n.Via != "" }) {
			run = fmt.Sprintf("%s reaches only %d of %d voters", node, q.Alive, q.Voters)
		}
		c.add(status.OfQuorum, status.Warning, "", "%s, so one more failure loses quorum%s", run, missing)
	}
	if isLeased {
		c.quorumPair(in)
	}
}

// quorumPair warns that leases from two voters need both of them.
func (c *alarmList) quorumPair(in *Input) {
	able := 0 // members that can vote; a third one becomes a voter shortly
	for _, m := range in.Members {
		able += phrase.Bit(m.Role != status.RoleObserver && m.Status == status.MemberAlive)
	}
	if in.Quorum.Voters == 2 && able < 3 {
		c.add(status.OfPair, status.Warning, "", "%s", status.QuorumPairText)
	}
}
