package cluster

import (
	"errors"
	"fmt"

	"github.com/keepmesh/keepmesh/consensus"
	"github.com/keepmesh/keepmesh/internal/push"
	"github.com/keepmesh/keepmesh/mesh/link"
	"github.com/keepmesh/keepmesh/reasoncode"
)

// errReplaced means that the cluster has replaced this node while it was away.
var errReplaced = errors.New("this node was replaced while it was away")

// removalReply returns the reply to a node that was removed.
func (m *Member) removalReply(uuid string) claimReply {
	state := m.raft.State()
	roster := state.Roster()
	return claimReply{Removed: true, Rejoin: roster.Rejoins(uuid), RecoveredAt: roster.RecoveredAt(uuid), IsServer: !m.isExcluded(uuid)}
}

// isAheadOf reports whether this node has committed entries that its peer lacked when it replaced this
// node. The peer's disk was restored from a snapshot then, so this node must keep its state.
func (r *tenureRecord) isAheadOf(reply *claimReply) bool {
	return reply.Rejoin && reply.RecoveredAt != 0 && r.MaxCommit > reply.RecoveredAt
}

// aheadText has the other nodes stopped first, because those that still run would admit a reset node again.
// So would one that starts while the previous one is still joining.
func aheadText(node string) string {
	return node + " was replaced by a peer with an older state, as after a restored snapshot, and keeps its own; " +
		"to continue with that, stop keepmesh on all other nodes and run `keepmesh cluster recover` on " + node + ", " +
		"then, on one other node at a time, start keepmesh, run `keepmesh cluster reset --force`, and wait until that node has joined; " +
		"to discard it, except for a newer configuration, run `keepmesh cluster reset --force` on " + node
}

// handleReplacement ends the session of a node that was replaced, and lets it join as a new member.
func (mgr *Manager) handleReplacement(m *Member) {
	mgr.mu.Lock()
	defer mgr.mu.Unlock()
	if mgr.ctx.Err() != nil || mgr.member.Load() != m {
		return
	}
	mgr.endSession(m, true)
	mgr.continueAlone(Excluded)
	if err := mgr.renewLocked(m.cfg.DataDir); err != nil {
		mgr.log.Error("cannot rejoin the cluster, will retry", "err", err)
	}
	mgr.kick()
}

// renewLocked discards the identity of a replaced node. The node keeps the versions that it has
// pushed alone, and merges them into the cluster's history.
func (mgr *Manager) renewLocked(dataDir string) error {
	mgr.closeAdmission()
	mgr.refound = false
	uuid, err := link.KnownUUID(dataDir)
	if err == nil {
		err = consensus.NoteCluster(dataDir)
	}
	if err == nil {
		err = push.BequeathBranch(dataDir, uuid)
	}
	if err == nil {
		err = discardIdentity(dataDir)
	}
	if err != nil {
		return fmt.Errorf("%w, and cannot discard its state (%w); make data_dir writable", errReplaced, err)
	}
	mgr.proc.Event(reasoncode.NodeReset, "", errReplaced.Error()+", and joins as a new member")
	return nil
}
