package vrrpd

import (
	"testing"

	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/internal/fencing/lease"
)

func TestSnapshotNamesEachStateOfAVoter(t *testing.T) {
	for state, want := range map[lease.VoterState]ipc.Vote{
		lease.Voting:      ipc.VoterVoting,
		lease.Starting:    ipc.VoterStarting,
		lease.Restarting:  ipc.VoterRestarting,
		lease.Unreachable: ipc.VoterUnreachable,
		lease.Unconfirmed: ipc.VoterUnconfirmed,
		lease.Refusing:    ipc.VoterRefusing,
	} {
		if got := voterStates([]lease.Contact{{State: state}})[0].State; got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
