package control

import (
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/mesh"
)

// All nodes report a slow voter with the same text, and only as advice.
func TestSlowVotersAreNamed(t *testing.T) {
	said := map[string]bool{}
	for _, ms := range []int64{181, 199, 220} {
		s := ipc.Snapshot{Far: []ipc.FarVoter{{Node: "w", MS: ms}}}
		for _, a := range slowVoterAlarms(&s, &mesh.View{}) {
			said[a.Text] = true
			if a.Severity != status.Advice {
				t.Errorf("%+v", a)
			}
		}
	}
	if want := "w takes 200ms to reply; under fencing_policy quorum, a failover that needs its vote takes that much longer"; len(said) != 1 || !said[want] {
		t.Errorf("alarms: %v", said)
	}
}

func TestVoterThatGossipFindsNearIsNotSlow(t *testing.T) {
	s := ipc.Snapshot{Far: []ipc.FarVoter{{Node: "lb2", MS: 100}}}
	for rtt, want := range map[time.Duration]int{time.Millisecond: 0, 100 * time.Millisecond: 1} {
		if got := slowVoterAlarms(&s, &mesh.View{Nodes: []mesh.Node{{Name: "lb2", RTT: rtt}}}); len(got) != want {
			t.Errorf("with a round trip of %v: %v", rtt, got)
		}
	}
}
