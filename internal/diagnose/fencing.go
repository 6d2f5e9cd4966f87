package diagnose

import (
	"fmt"
	"slices"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/internal/util/phrase"
)

// fencing reports whether leases rule out two holders of a router, or else how to achieve that. Both
// results are zero if no node with the instance is reachable, because gossip lacks the policy. So they are
// while a member serves whose lease is unknown.
func (r *router) fencing(in *Input) (isFenced bool, advice string) {
	var unleased []string
	known, holdsUnleased := 0, false
	for _, v := range r.views {
		if v.inst.Policy == "" {
			continue
		}
		if !v.isLeased() && isStandalone(v.node) {
			return false, "The fence returns when standalone mode ends on " + v.node.Name
		}
		known++
		holdsUnleased = holdsUnleased || v.inst.HoldsUnleased
		if !v.isLeased() {
			unleased = append(unleased, v.node.Name)
		}
	}
	slices.Sort(unleased)
	lacksVoters := max(in.Quorum.Voters, in.Quorum.Expected, len(in.Members)) < status.FencingVotes
	switch {
	case known == 0:
		return false, ""
	case in.Cluster == "":
		return false, "Fencing needs a cluster of three nodes"
	case len(unleased) == known:
		return false, in.unfencedAdvice(lacksVoters)
	case len(unleased) > 0 && in.fence.State == status.FencePending:
		return false, fencePendingAdvice
	case len(unleased) > 0 && in.fence.State == status.FenceActive:
		return false, "To fence, give it the same policy and a priority below 255 on " + phrase.Listed(unleased)
	case len(unleased) > 0:
		return false, "To fence, add `fencing_policy quorum` on " + phrase.Listed(unleased)
	case holdsUnleased:
		return false, "To fence, remove `on_mesh_loss hold` from mesh.conf"
	case slices.ContainsFunc(r.views, func(v *view) bool { return slices.Contains(in.OtherClusters, v.node.Name) }):
		return false, "To fence, make its nodes one cluster"
	case r.hasForeignPeers:
		return false, "To fence, make each of its VRRP routers a member of the cluster"
	}
	return !r.hasUnknownHolder(in), ""
}

func isStandalone(n *status.Node) bool {
	return slices.ContainsFunc(n.Alarms, func(a status.Alarm) bool { return a.Cause == status.CauseStandalone })
}

// hasUnknownHolder reports whether an unreachable member advertises, or a member answers beside the holder.
// Either may be in standalone mode.
func (r *router) hasUnknownHolder(in *Input) bool {
	advert, _ := r.lastHeard()
	return advert != nil || slices.ContainsFunc(r.duplicateIPs(in), func(x status.Stranger) bool { return x.Node != "" })
}

// minorityText says that the queried node has fenced itself, while a majority that it cannot reach may
// serve the router. It is empty in any other situation, and if too few of those nodes can be running.
func (r *router) minorityText(in *Input) string {
	q := &in.Quorum
	isOutvoted := !q.Have && q.Alive <= q.Voters/2 && !in.isDiscovering()
	isLeased := r.isLeased() || (r.self == nil && in.Self.Config.Policy == config.PolicyQuorum)
	if !isOutvoted || !isLeased {
		return ""
	}
	votes, missing := 0, in.missingVoters()
	for n := range in.Others {
		votes += phrase.Bit(slices.Contains(missing, in.Others[n].Name) && mayBeCutOff(&in.Others[n]))
	}
	candidates := in.unheardCandidates()
	for _, v := range r.views {
		if mayBeCutOff(v.node) {
			candidates = append(candidates, v.node.Name)
		}
	}
	if votes <= q.Voters/2 || len(candidates) == 0 {
		return ""
	}
	slices.Sort(candidates)
	subject := "No holder is known: " + in.Self.Name
	if in.hasGivenUpAddresses() && !in.hasVotesWithoutRaft() {
		subject += " has given up its " + phrase.Either(in.holdsAny(), "fenced addresses", "addresses") + ", because it"
	}
	return fmt.Sprintf("%s reaches only %d of %d voters; %s may be serving if the others still reach each other", subject, q.Alive, q.Voters, phrase.Joined(candidates, "or"))
}

// mayBeCutOff reports whether an unreachable node's daemon may still be running.
func mayBeCutOff(n *status.Node) bool { return !n.Live && n.Signs.Port != status.Refuses }

// hasGivenUpAddresses reports whether the queried node held a leased address until it lost the majority.
func (in *Input) hasGivenUpAddresses() bool {
	return slices.ContainsFunc(in.Self.Instances, func(i ipc.InstanceStatus) bool {
		leftSinceThen := !i.Left.IsZero() && in.Now.Sub(i.Left) <= in.Leaderless+transient
		return i.Policy == config.PolicyQuorum && (i.IsMaster() || leftSinceThen)
	})
}

// holdsAny reports whether the queried node answers for any address.
func (in *Input) holdsAny() bool {
	return slices.ContainsFunc(in.Self.Instances, func(i ipc.InstanceStatus) bool { return i.IsMaster() && !i.Shut })
}

// mayStillHold warns that an unreachable node may hold unfenced addresses beside their successor. The
// result continues the alarm about that node, and is empty if there is no such address.
func mayStillHold(x *status.Node, in *Input, routers []*router) string {
	if !mayBeCutOff(x) || x.Late {
		return ""
	}
	var names []string
	for _, r := range routers {
		heldLast := slices.ContainsFunc(r.views, func(v *view) bool { return v.node.Name == x.Name && v.inst.IsMaster() })
		isReplaced := r.held == status.ByOne && !slices.Contains(r.names, x.Name)
		if _, advice := r.fencing(in); heldLast && isReplaced && advice != "" {
			names = append(names, r.views[0].inst.Name)
		}
	}
	if len(names) == 0 {
		return ""
	}
	return fmt.Sprintf(". %s may still hold %s, which %s not fenced", x.Name, phrase.Abridged(names), phrase.Either(len(names) == 1, "is", "are"))
}
