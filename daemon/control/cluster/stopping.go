package cluster

import (
	"context"
	"slices"
	"time"

	"github.com/keepmesh/keepmesh/consensus"
	"github.com/keepmesh/keepmesh/daemon/clock"
	"github.com/keepmesh/keepmesh/mesh"
	"github.com/keepmesh/keepmesh/mesh/capability"
)

const (
	handoverPoll = 50 * time.Millisecond
	// leaderlessWait is how long a stop waits for a leader. It covers one election.
	leaderlessWait = 3 * RaftHeartbeat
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
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	announced := make(chan struct{})
	go m.announceStop(ctx, announced)
	began, led := time.Now(), time.Now()
	for m.HasVoteToHandOn() && time.Since(led) < leaderlessWait {
		select {
		case <-announced:
			if m.raft.Handover() == consensus.HandoverDone {
				m.log.Info("the other voters continue without this node", "took", time.Since(began).Round(time.Millisecond))
				return
			}
			if m.raft.Status().Quorum {
				led = time.Now()
			}
		default:
		}
		if !clock.Wait(ctx, handoverPoll) {
			m.log.Warn("stopping although the other voters still need this node's vote")
			return
		}
	}
}

func (m *Member) announceStop(ctx context.Context, announced chan<- struct{}) {
	for m.raft.AnnounceStop(ctx) != nil {
		if !clock.Wait(ctx, handoverPoll) {
			return
		}
	}
	close(announced)
}
