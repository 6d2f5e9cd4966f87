package cluster

import (
	"context"
	"log/slog"
	"slices"
	"time"

	"github.com/keepmesh/keepmesh/consensus"
	"github.com/keepmesh/keepmesh/daemon/clock"
	"github.com/keepmesh/keepmesh/mesh"
	"github.com/keepmesh/keepmesh/mesh/capability"
)

const (
	handoverPoll = 50 * time.Millisecond
	// leaderlessWait is how long a stop waits for a leader. A follower misses its leader after up to
	// three timeouts, and each round that elects no leader takes up to two more.
	leaderlessWait = 10 * RaftHeartbeat
)

// HasVoteToHandOn reports whether HandOnVote has anything to do. It never blocks, and is safe on nil.
func (m *Member) HasVoteToHandOn() bool {
	if m == nil || m.raft.Handover() == consensus.HandoverNone {
		return false
	}
	s := m.raft.Status()
	// A leader before capability 8 ignores the announcement.
	isOldLeader := func(n mesh.Node) bool { return n.UUID == s.LeaderUUID && n.Capability < capability.Disputes }
	return s.Able >= s.Needed && !slices.ContainsFunc(m.Alive(), isOldLeader)
}

// HandOnVote announces that this node stops, and returns when the others do not need its vote any
// more, cannot take it, or ctx ends. The node stays a member and votes again after its next start.
func (m *Member) HandOnVote(ctx context.Context) {
	handOnVote(ctx, m.raft, m.HasVoteToHandOn, m.log)
}

// stoppingVoter is the part of consensus.Node that a stop uses.
type stoppingVoter interface {
	AnnounceStop(context.Context) error
	Handover() consensus.Handover
	Status() consensus.Status
}

func handOnVote(ctx context.Context, voter stoppingVoter, hasVote func() bool, log *slog.Logger) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	announced := make(chan struct{})
	go announceStop(ctx, voter, announced)
	began, led := time.Now(), time.Now()
	for hasVote() {
		select {
		case <-announced:
			if voter.Handover() == consensus.HandoverDone {
				log.Info("the other voters continue without this node", "took", time.Since(began).Round(time.Millisecond))
				return
			}
			if voter.Status().Quorum {
				led = time.Now()
			}
		default:
		}
		if time.Since(led) >= leaderlessWait {
			log.Warn("stopping without handing on this node's vote, because no leader replies", "waited", leaderlessWait)
			return
		}
		if !clock.Wait(ctx, handoverPoll) {
			log.Warn("stopping although the other voters still need this node's vote")
			return
		}
	}
}

func announceStop(ctx context.Context, voter stoppingVoter, announced chan<- struct{}) {
	for voter.AnnounceStop(ctx) != nil {
		if !clock.Wait(ctx, handoverPoll) {
			return
		}
	}
	close(announced)
}
