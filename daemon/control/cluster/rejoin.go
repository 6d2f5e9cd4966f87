package cluster

import (
	"errors"
	"fmt"

	"github.com/keepmesh/keepmesh/consensus"
	"github.com/keepmesh/keepmesh/daemon/control/push"
	"github.com/keepmesh/keepmesh/mesh/link"
	"github.com/keepmesh/keepmesh/reasoncode"
)

// errReplaced means that the cluster has replaced this node while it was away.
var errReplaced = errors.New("this node was replaced while it was away")

// mayRejoin reports whether a removed node was replaced by the cluster, and not removed by an operator.
func (m *Member) mayRejoin(uuid string) bool {
	state := m.raft.State()
	roster := state.Roster()
	return roster.Rejoins(uuid)
}

// handleReplacement ends the session of a node that was replaced, and lets it join as a new member.
func (mgr *Manager) handleReplacement(m *Member) {
	mgr.mu.Lock()
	defer mgr.mu.Unlock()
	if mgr.ctx.Err() != nil || mgr.member.Load() != m {
		return
	}
	mgr.endSession(m, true)
	mgr.continueAlone(true)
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
