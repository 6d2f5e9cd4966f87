package vrrpd

import (
	"log/slog"
	"testing"

	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/internal/fencing"
	"github.com/keepmesh/keepmesh/internal/fencing/lease"
	"github.com/keepmesh/keepmesh/vrrp/speaker"
)

func TestVoterVotesOnlyWithAConfirmedSetOfItsCluster(t *testing.T) {
	loop, err := speaker.NewLoop()
	if err != nil {
		t.Fatal(err)
	}
	p := &process{log: slog.New(slog.DiscardHandler)}
	p.speaker = fencing.New(loop, p, p.log)
	p.votes.speaker = p.speaker
	p.speaker.Quorum.EnableLeases(make(lease.Memory, lease.MemoryWords), 1)
	for _, step := range []struct {
		name          string
		message       ipc.Voters
		votes, claims uint64 // the versions in use; 0: it does not vote
	}{
		{"a saved set", ipc.Voters{Version: 50, Scope: 1, MayBeOld: true}, 0, 50},
		{"a confirmed set", ipc.Voters{Version: 52, Scope: 1}, 52, 52},
		{"an earlier set", ipc.Voters{Version: 51, Scope: 1}, 52, 52},
		{"an older cluster", ipc.Voters{Version: 20, Scope: 2}, 20, 20},
		{"a saved set of a third cluster", ipc.Voters{Version: 10, Scope: 3, MayBeOld: true}, 0, 10},
	} {
		p.votes.receiveVoters(&step.message, &p.cfg)
		if votes, claims := p.speaker.Quorum.VotersVersion(), p.speaker.Quorum.LeaseHolder().Set; votes != step.votes || claims != step.claims {
			t.Errorf("%s: got votes with set %d and claims with %d, want %d and %d", step.name, votes, claims, step.votes, step.claims)
		}
	}
}
