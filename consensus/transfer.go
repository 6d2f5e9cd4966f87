package consensus

import (
	"context"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/hashicorp/raft"
)

// TransferLead passes the leadership to another voter, and waits up to timeout for that. Call it
// before an orderly Shutdown, so that writes do not have to wait for an election timeout. It does
// nothing unless this node leads and the other voters have a majority without it.
func (n *Node) TransferLead(timeout time.Duration) error { return n.transferLead(timeout, false) }

// transferLead implements TransferLead. If keepsVoting is set, this node counts towards the majority of its successor.
func (n *Node) transferLead(timeout time.Duration, keepsVoting bool) error {
	inst, err := n.running()
	if err != nil || inst.raft.State() != raft.Leader {
		return nil //nolint:nilerr // a node whose Raft is down has nothing to transfer
	}
	next, ok := n.successor(inst, keepsVoting)
	if !ok {
		return nil
	}
	transfer := inst.raft.LeadershipTransferToServer(raft.ServerID(next.UUID), serverAddress(next.UUID, next.Addr))
	return inst.await(context.Background(), transfer, timeout)
}

// successor chooses the next leader among the voters that answer, at random as an election would. A
// witness comes last, because it may be far away. A voter that stops is chosen only if all do.
func (n *Node) successor(inst *instance, keepsVoting bool) (next Peer, ok bool) {
	s, state := n.Status(), n.State()
	able := slices.DeleteFunc(slices.Clone(n.members()), func(p Peer) bool {
		votes := slices.ContainsFunc(s.Servers, func(srv Server) bool { return srv.UUID == p.UUID && srv.Voter })
		_, unreachable := inst.trans.unreachable.Load(raft.ServerID(p.UUID))
		return p.UUID == n.cfg.ServerID || !votes || !p.Alive || p.Local.Failing || unreachable || state.Removed[p.UUID]
	})
	votes := len(able)
	if keepsVoting {
		votes++
	}
	if len(able) == 0 || votes < s.Needed {
		return Peer{}, false
	}
	roster := state.Roster()
	if staying := slices.DeleteFunc(slices.Clone(able), func(p Peer) bool { return roster.hasAnnouncedStop(&p) }); len(staying) > 0 {
		able = staying
	}
	rand.Shuffle(len(able), func(a, b int) { able[a], able[b] = able[b], able[a] })
	return able[max(slices.IndexFunc(able, func(p Peer) bool { return p.Role != Witness }), 0)], true
}
