package cluster

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/keepmesh/keepmesh/consensus"
	"github.com/keepmesh/keepmesh/lab/testlog"
)

// electingVoter is a voter whose vote is needed until its cluster has elected a leader.
type electingVoter struct {
	elected      time.Time
	hasAnnounced bool // the previous leader has accepted the announcement
}

func (v electingVoter) hasLeader() bool { return !time.Now().Before(v.elected) }

func (v electingVoter) AnnounceStop(context.Context) error {
	if v.hasAnnounced || v.hasLeader() {
		return nil
	}
	return errors.New("no leader")
}

func (v electingVoter) Handover() consensus.Handover {
	if v.hasLeader() {
		return consensus.HandoverDone
	}
	return consensus.HandoverNeeded
}

func (v electingVoter) Status() consensus.Status { return consensus.Status{Quorum: v.hasLeader()} }

// stopDuringElection returns how long a stop waits if an election takes some time, and its log.
func stopDuringElection(t *testing.T, election time.Duration, hasAnnounced bool) (took time.Duration, logged string) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		log, began := new(testlog.Log), time.Now()
		voter := electingVoter{elected: began.Add(election), hasAnnounced: hasAnnounced}
		handOnVote(t.Context(), voter, func() bool { return true }, func(context.Context) bool { return true }, slog.New(slog.NewTextHandler(log, nil)))
		took, logged = time.Since(began), log.String()
	})
	return took, logged
}

// A follower of hashicorp/raft misses its leader after up to three timeouts, and each round that
// elects no leader takes up to two more. The election may need the vote of the stopping node.
func TestStopOutlastsASlowElection(t *testing.T) {
	const failedRounds = 3
	const election = (3 + 2*failedRounds) * RaftHeartbeat
	for _, hasAnnounced := range []bool{false, true} {
		took, logged := stopDuringElection(t, election, hasAnnounced)
		if took < election || took > election+time.Second || strings.Contains(logged, "WARN") {
			t.Errorf("announced %t: the stop took %s during an election of %s: %s", hasAnnounced, took, election, logged)
		}
	}
}

func TestStopWithoutALeaderEndsWithAWarning(t *testing.T) {
	took, logged := stopDuringElection(t, time.Hour, false)
	if took > 30*time.Second || !strings.Contains(logged, "no leader replies") {
		t.Errorf("the stop took %s: %s", took, logged)
	}
}

// After a restart, gossip finds all members some time before the leader is heard.
func TestStopAwaitsTheReplayOfTheLog(t *testing.T) {
	s := consensus.Status{Servers: []consensus.Server{{UUID: "1"}, {UUID: "2"}}}
	peers := []consensus.Peer{{UUID: "1"}, {UUID: "2"}}
	if knowsMembers(&s, peers) {
		t.Error("the members are known without the cluster's ID")
	}
	s.ClusterID = "c"
	if !knowsMembers(&s, peers) || knowsMembers(&s, peers[:1]) {
		t.Error("with the ID, the result does not follow gossip")
	}
}
