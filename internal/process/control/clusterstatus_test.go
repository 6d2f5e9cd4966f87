package control

import (
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/consensus"
	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/internal/diagnose"
)

// Gossip and Raft still count a voter for some seconds after its death.
func TestQuorumCountsOnlyRespondingVoters(t *testing.T) {
	servers := []consensus.Server{{UUID: "a", Voter: true, Alive: true}, {UUID: "b", Voter: true, Alive: true, Leader: true}, {UUID: "c", Voter: true, Alive: true}}
	for dead, want := range []status.Quorum{
		{Have: true, Leader: "b", Voters: 3, Alive: 3, FailureTolerance: 1},
		{Have: true, Voters: 3, Alive: 2},
		{Voters: 3, Alive: 1},
	} {
		in := diagnose.Input{Quorum: status.Quorum{Have: true, Leader: "b", Voters: 3, Alive: 3, FailureTolerance: 1}}
		for n, uuid := range []string{"b", "c"} {
			in.Others = append(in.Others, status.Node{UUID: uuid, Live: n >= dead})
		}
		if discountSilentVoters(&in, servers); in.Quorum != want {
			t.Errorf("%d dead: %+v", dead, in.Quorum)
		}
	}
}

// The set of lease voters lags behind Raft's. That only matters if some instance needs a lease.
func TestLeaseVotersCountOnlyWithLeasedInstances(t *testing.T) {
	voting := consensus.Status{Quorum: true, Voters: 3, Alive: 3, Able: 3, Needed: 2}
	for policy, want := range map[string]int{config.PolicyAvailability: 1, config.PolicyQuorum: 0} {
		in := diagnose.Input{Others: []status.Node{{Instances: []ipc.InstanceStatus{{Policy: policy}}}}}
		if q := quorumOf(&voting, anyLeased(&in)); q.FailureTolerance != want {
			t.Errorf("%s: failure tolerance is %d", policy, q.FailureTolerance)
		}
	}
}

func TestReportsAreCollectedAgainOnlyIfAStateChangedMeanwhile(t *testing.T) {
	now := time.Now()
	report := func(live bool, age time.Duration) []status.Node {
		return []status.Node{{Live: live, AsOf: now, Instances: []ipc.InstanceStatus{{Since: now.Add(-time.Hour)}, {Since: now.Add(-age)}}}}
	}
	const collection = 100 * time.Millisecond
	if !changedWithin(report(true, 20*time.Millisecond), collection) {
		t.Error("a change during the collection was not noticed")
	}
	if changedWithin(report(true, time.Second), collection) {
		t.Error("a change before the collection counts")
	}
	if changedWithin(report(false, 0), collection) {
		t.Error("the last gossip of an unreachable node counts")
	}
}
