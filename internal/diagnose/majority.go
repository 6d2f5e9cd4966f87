package diagnose

import (
	"fmt"
	"slices"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/internal/fencing/lease"
	"github.com/keepmesh/keepmesh/internal/util/phrase"
)

// majorityStaysLost reports whether the queried node has been without a majority for longer than
// any lease that it knows of can last.
func (in *Input) majorityStaysLost() bool {
	q := &in.Quorum
	return !q.Have && q.Voters > 0 && q.Alive <= q.Voters/2 && in.Leaderless >= lease.MaxDuration && len(in.missingVoters()) > 0
}

// staysWithoutLeases reports whether the queried node can get no lease, and that has lasted. Running voters
// grant none either if they have rebooted and Raft has no leader, or if this node has lost its cluster.
func (in *Input) staysWithoutLeases() bool {
	return !in.Quorum.Have && in.Leaderless >= lease.MaxDuration && !in.hasVotesWithoutRaft()
}

// hasVotesWithoutRaft reports whether a majority has kept voting for the queried node since Raft's was lost,
// as it does over a LAN when the cluster's network has failed.
func (in *Input) hasVotesWithoutRaft() bool {
	voting := 0
	for _, v := range in.Self.Voters {
		voting += phrase.Bit(v.State == ipc.VoterVoting)
	}
	return in.Leaderless >= lease.MaxDuration && 2*voting > len(in.Self.Voters)
}

// standaloneAdvice names the reversible way to serve without a majority. It is empty at first, and
// unless the queried node waits for a lease while no other machine is seen to serve.
func (in *Input) standaloneAdvice() string {
	waits := func(i ipc.InstanceStatus) bool { return i.Policy == config.PolicyQuorum && i.IsBackup() }
	// Behind a firewall, the probes need a few seconds to find the holder.
	isProbing := in.Leaderless < transient && slices.ContainsFunc(in.Others, func(n status.Node) bool { return in.filtered(&n, false) })
	if !in.staysWithoutLeases() || isProbing || in.seesHolder() || !slices.ContainsFunc(in.Self.Instances, waits) {
		return ""
	}
	return ". To serve until a majority is back, at the risk of two holders, run `keepmesh cluster standalone` on one node"
}

// seesHolder reports whether another machine advertises a leased instance of the queried node, or answers for one.
func (in *Input) seesHolder() bool {
	return slices.ContainsFunc(in.Self.Instances, func(i ipc.InstanceStatus) bool {
		isAnswered := slices.ContainsFunc(in.Self.Strangers, func(x status.Stranger) bool { return x.Instance == i.Name })
		return i.Policy == config.PolicyQuorum && (i.Advertiser() != "" || isAnswered)
	})
}

// othersMayBeGone reports whether nothing shows that a missing voter still runs, or that the fault is the
// queried node's own.
func (in *Input) othersMayBeGone() bool {
	missing := in.missingVoters()
	runs := func(n status.Node) bool {
		replies := n.Via != "" || n.Late || n.Signs.Port == status.Answers || n.Signs.UDP == status.Answers || n.Signs.Untrusted
		isBeyondFault := n.Signs.DownLink != "" || n.Signs.Lossy || in.filtered(&n, false)
		return slices.Contains(missing, n.Name) && (replies || isBeyondFault)
	}
	return !in.LostBind.IsValid() && !in.hasVotesWithoutRaft() && !slices.ContainsFunc(in.Others, runs) && !in.hearsMissingVoter(missing) && !in.seesHolder()
}

// hearsMissingVoter reports whether adverts arrive from the last known source address of a missing voter.
func (in *Input) hearsMissingVoter(missing []string) bool {
	return slices.ContainsFunc(in.Self.Instances, func(own ipc.InstanceStatus) bool {
		source := own.Advertiser()
		hasSource := func(i ipc.InstanceStatus) bool { return source != "" && i.Source == source }
		return slices.ContainsFunc(in.Others, func(n status.Node) bool {
			return slices.Contains(missing, n.Name) && slices.ContainsFunc(n.Instances, hasSource)
		})
	})
}

// recoveryAdvice names the ways out after a lost majority, with their risks: first the reversible one, and
// then the last resort. That is omitted for a pair without leases, whose survivor works without a recovery,
// which would lock the peer out.
func (in *Input) recoveryAdvice(isLeased bool) string {
	if !in.majorityStaysLost() || (in.Quorum.Voters == 2 && !isLeased) || !in.othersMayBeGone() {
		return in.standaloneAdvice()
	}
	missing := in.missingVoters()
	// Either of two voters has every committed write.
	lostWrites := phrase.Either(in.Quorum.Voters == 2, "", "the latest writes may be lost, and ")
	return in.standaloneAdvice() + fmt.Sprintf(". If %s permanently lost, run `keepmesh cluster recover` on %s. Risk: %s"+
		"if a lost node is still running, the cluster splits and an address can have two holders",
		phrase.Listed(missing)+phrase.Either(len(missing) == 1, " is", " are"), in.Self.Name, lostWrites)
}

// holderBeyondReach says who holds a router whose lease has expired as far as the queried node can
// tell. That node cannot tell a dead majority from one behind a partition.
func (in *Input) holderBeyondReach() string {
	missing := in.missingVoters()
	if len(missing) == 1 {
		return fmt.Sprintf("Nobody holds it if %s is down", missing[0])
	}
	return fmt.Sprintf("Nobody holds it if %s are down. If they are only cut off from %s, one of them may hold it", phrase.Listed(missing), in.Self.Name)
}

// retiresVoters reports whether leases lack a majority only because their set of voters still has
// nodes that have left the cluster. That set follows Raft's voters one node at a time.
func (in *Input) retiresVoters() bool {
	if !in.Quorum.Have || len(in.Voters) == 0 {
		return false
	}
	hasLeft := func(name string) bool { return !slices.Contains(in.Voters, name) }
	return slices.ContainsFunc(in.votersOf(&in.Self), hasLeft) && !in.poll(&in.Self, nil).passes()
}

const retiringText = "The removed nodes are losing their votes on leases, which takes about 7 s for each. No action is needed"

// verdictNoQuorum is the verdict of a backup whose claim too few voters have answered.
const verdictNoQuorum = "no quorum"

// dropRetiredVerdicts clears the verdicts that would contradict the quorum in the headline while
// removed nodes lose their votes. The alarm about the holder explains the wait instead.
func (in *Input) dropRetiredVerdicts() {
	// A sole voter needs nobody's reply, so its verdict is from before the others had left.
	isSoleVoter := in.Quorum.Have && slices.Equal(in.Voters, []string{in.Self.Name}) && in.poll(&in.Self, nil).wait() == 0
	if !in.retiresVoters() && !isSoleVoter {
		return
	}
	drop := func(n *status.Node) {
		n.Instances = slices.Clone(n.Instances)
		for k := range n.Instances {
			if i := &n.Instances[k]; i.Verdict == verdictNoQuorum {
				i.Verdict, i.VerdictText = "", ""
			}
		}
	}
	drop(&in.Self)
	for n := range in.Others {
		drop(&in.Others[n])
	}
}
