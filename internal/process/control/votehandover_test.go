package control

import (
	"slices"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/consensus"
	"github.com/keepmesh/keepmesh/daemon/ipc"
)

// A node that has just started has not found the other members yet.
func TestStopRightAfterAStartHandsOnTheVote(t *testing.T) {
	runFleet(t, "three of five", shape{nodes: 5, expect: 3, isLeased: true}, func(f *fleet) {
		f.form()
		for _, m := range f.machines[2:] {
			m.stop()
			f.boot(m)
			f.shutDown(m)
		}
		f.awaitService(f.machines[:2])
	})
}

// Gossip still shows the crashed voters as alive.
func TestStopDoesNotAwaitAnElectionAmongCrashedVoters(t *testing.T) {
	runFleet(t, "three of four", shape{nodes: 4, expect: 3}, func(f *fleet) {
		f.form()
		isFollower := func(s consensus.Server) bool { return s.Voter && !s.Leader }
		servers := f.machines[0].raft().Servers
		name := servers[slices.IndexFunc(servers, isFollower)].Name
		survivor := f.machines[slices.IndexFunc(f.machines, func(m *machine) bool { return m.name == name })]
		defer f.cut(survivor)()
		if took := f.shutDown(survivor); took > 3*ipc.RaftHeartbeat+time.Second {
			f.t.Errorf("the stop took %s", took)
		}
	})
}
