package cluster

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/keepmesh/keepmesh/consensus"
	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/internal/service/host"
	"github.com/keepmesh/keepmesh/internal/util/clock"
	"github.com/keepmesh/keepmesh/internal/util/phrase"
)

// Unlike a removed node, one that is reset cannot vote for its own replacement. Only a pair recovers from
// that by itself. In a larger cluster, the other voters must be a majority without it.

// resetPoll spaces the checks of a waiting reset, each of which queries all members.
const resetPoll = 250 * time.Millisecond

// awaitSpareVote waits until the cluster can lose this node's vote. With force, a timeout is no error. It is
// safe on nil.
func (m *Member) awaitSpareVote(ctx context.Context, force bool) error {
	if m == nil || !m.votesInWorkingCluster(ctx) {
		return nil
	}
	deadline := time.Now().Add(status.MaxRemovalWait)
	for isFirst := true; ; isFirst = false {
		reason := m.needForVote(ctx)
		hasSession := m.manager.Member() == m
		switch {
		case ctx.Err() != nil:
			return ctx.Err()
		case reason == "" || !hasSession:
			return nil
		case time.Now().After(deadline) && force:
			return nil
		case time.Now().After(deadline):
			return fmt.Errorf("this node was not reset, because after %.0f s %s; "+
				"repeat the command when `keepmesh status --wait 1m` succeeds, or add --force to risk an outage", status.MaxRemovalWait.Seconds(), reason)
		case isFirst:
			host.NotifyWait(ctx, fmt.Sprintf("waiting up to %.0f s, because %s", status.MaxRemovalWait.Seconds(), reason))
		}
		clock.Wait(ctx, resetPoll)
	}
}

// votesInWorkingCluster reports whether this node is a voter among three or more nodes that can vote, and
// reaches a majority. It needs no leader, because the previous reset may have been the leader's.
func (m *Member) votesInWorkingCluster(ctx context.Context) bool {
	s := m.raft.Status()
	votes := slices.ContainsFunc(s.Servers, func(x consensus.Server) bool { return x.UUID == m.id.UUID() && x.Voter })
	isOutside := s.Removed || m.isLeaving.Load() || m.isAhead.Load() || m.seesOtherCluster()
	if s.State == consensus.StateDown || !votes || isOutside {
		return false
	}
	names := map[string]bool{} // a node that was reset has two identities for a while
	for _, n := range m.knownNodes(m.peers()) {
		if n.Role != consensus.Observer {
			names[n.Name] = true
		}
	}
	return len(names) >= minTolerantVoters && m.otherAbleVoters(ctx, &s)+1 >= s.Needed
}

// needForVote returns why the cluster cannot lose this node's vote now, or "".
func (m *Member) needForVote(ctx context.Context) string {
	s := m.raft.Status()
	switch {
	case m.otherAbleVoters(ctx, &s) < s.Needed:
		return "the other live voters are no majority"
	case m.AreVotersChanging() || m.raft.Settling() != "":
		return "the set of voters is still changing"
	}
	cluster := host.StatusForDecision(ctx, m.proc)
	granting := 0
	for _, v := range cluster.Voters {
		granting += phrase.Bit(v.Voting && v.Node != cluster.Node)
	}
	if len(cluster.Voters) > 0 && granting <= len(cluster.Voters)/2 {
		return "too few of the other voters grant leases"
	}
	return ""
}

// otherAbleVoters counts the other voters that can write and reply. A successor at a voter's address does not count.
func (m *Member) otherAbleVoters(ctx context.Context, s *consensus.Status) (count int) {
	reports := m.reportsForDecision(ctx)
	for _, x := range s.Servers {
		hasReplied := slices.ContainsFunc(reports, func(n status.Node) bool { return n.Live && n.UUID == host.PlainID(x.UUID) })
		count += phrase.Bit(x.Voter && !x.Failing && hasReplied)
	}
	return count
}
