package cluster

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/keepmesh/keepmesh/consensus"
	"github.com/keepmesh/keepmesh/internal/push/configstore"
	"github.com/keepmesh/keepmesh/internal/push/versionlog"
	"github.com/keepmesh/keepmesh/internal/service/host"
	"github.com/keepmesh/keepmesh/internal/util/phrase"
	"github.com/keepmesh/keepmesh/mesh/link"
	"github.com/keepmesh/keepmesh/reasoncode"
)

// reset makes this node a new one, with a new identity and no state. Its promises and votes stay
// with the previous identity, which no longer exists.
// byOperator lets the node form a new cluster; otherwise it waits for the one that it has left.
func (mgr *Manager) reset(force, byOperator bool) error {
	if m := mgr.member.Load(); m != nil && m.isLeaving.Load() {
		<-m.ctx.Done() // the others may still need its vote; awaitLossOfVote limits the wait
	}
	mgr.mu.Lock()
	defer mgr.mu.Unlock()
	if mgr.cfg == nil {
		return host.ErrNoMesh
	}
	m := mgr.member.Load()
	if m != nil && !force {
		if err := m.checkResetIsSafe(context.Background()); err != nil {
			return err
		}
	}
	mayForm := byOperator
	if m != nil {
		mayForm = byOperator && !m.seesOtherCluster() // with bootstrap_expect 1 it would not wait to meet that one
		mgr.endSession(m, true)
	}
	mgr.continueAlone(mgr.Position()) // an outsider stays one until it is admitted
	mgr.closeAdmission()
	mgr.refound = mayForm
	err := discardIdentity(mgr.cfg.DataDir)
	if err == nil {
		err = phrase.Either(mayForm, consensus.ForgetCluster, consensus.NoteCluster)(mgr.cfg.DataDir)
	}
	if err != nil {
		mgr.kick()
		return fmt.Errorf("cannot reset this node (%w); make data_dir writable, then run `keepmesh cluster reset` again", err)
	}
	mgr.takeHostNameLocked()
	mgr.proc.Event(reasoncode.NodeReset, "", "this node was reset and joins as a new member")
	if err := mgr.reconcileLocked(); err != nil {
		mgr.kick()
		return fmt.Errorf("this node was reset and will join as soon as it can: %w", err)
	}
	return nil
}

// dropForeignVersion makes a node run its own file before it is reset, if its state belongs to a cluster
// of another name than mesh.conf has. In the same cluster, the version may be all that is left of it.
func (mgr *Manager) dropForeignVersion(ctx context.Context) error {
	mgr.mu.Lock()
	cfg := mgr.cfg
	mgr.mu.Unlock()
	if cfg == nil || cfg.Fault != "" {
		return nil
	}
	previous := StoredCluster(cfg.DataDir)
	if d := readRemoval(cfg.DataDir); d != nil {
		previous = d.Cluster
	}
	if previous == "" || previous == cfg.ClusterName {
		return nil
	}
	if err := setAside(cfg.DataDir, sharedState); err != nil {
		return fmt.Errorf("cannot reset this node (%w); make data_dir writable, then run `keepmesh cluster reset` again", err)
	}
	result, err := mgr.proc.Reload(ctx)
	if err == nil && result.Refused != "" {
		err = errors.New(result.Refused)
	}
	if err != nil {
		return fmt.Errorf("this node still runs the configuration of the cluster %s (%w); fix that, then run `keepmesh cluster reset` again", previous, err)
	}
	return nil
}

// discardIdentity deletes a node's identity, its Raft state with the copy of its values, and the record of its removal.
func discardIdentity(dataDir string) error {
	err := link.Forget(dataDir)
	if err == nil {
		err = os.RemoveAll(filepath.Join(dataDir, "raft"))
	}
	if err == nil {
		err = os.RemoveAll(configstore.In(dataDir).ValuesFile())
	}
	if err == nil {
		err = os.Remove(filepath.Join(dataDir, removedFile))
	}
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}

// InOtherClusters returns the nodes that have the Raft state of another cluster with this one's name.
func (m *Member) InOtherClusters() []consensus.Peer {
	own := m.raft.Status().ClusterID
	return slices.DeleteFunc(m.peers(), func(p consensus.Peer) bool {
		areKnown := own != "" && p.Local.Bootstrapped && p.Local.ClusterID != ""
		return !areKnown || p.Left || p.Local.ClusterID == own
	})
}

func (m *Member) seesOtherCluster() bool {
	return slices.ContainsFunc(m.InOtherClusters(), func(p consensus.Peer) bool { return p.Alive })
}

// checkResetIsSafe returns an error if the cluster would lose its majority or its state without
// this node.
func (m *Member) checkResetIsSafe(ctx context.Context) error {
	s := m.raft.Status()
	if s.State == consensus.StateDown || s.State == consensus.StateForming {
		return nil
	}
	if s.Voters == 1 && len(s.Servers) == 1 {
		if m.seesOtherCluster() && !m.hasOperatorsData() {
			return nil
		}
		return errors.New("this node is the whole cluster, so all stored values would be lost; add --force to reset it anyway")
	}
	switch before, after := m.failureTolerance(ctx, m.id.UUID()); {
	case before >= 0 && after < 0:
		return errors.New("without this node's vote the remaining live voters are no majority; first bring back a voter that is down, or add --force")
	case before < 0 && !m.stateExistsElsewhere(ctx):
		return errors.New("no other reachable node has the cluster's state, so a reset could lose it; " +
			"if the key has been rotated, copy the current key file here and reload; " +
			"if the others are lost permanently, run `keepmesh cluster recover`; otherwise bring back one of them first, or add --force")
	}
	return nil
}

// stateExistsElsewhere reports whether another reachable node has a Raft state.
func (m *Member) stateExistsElsewhere(ctx context.Context) bool {
	others := m.reportsForDecision(ctx)
	return slices.ContainsFunc(m.peers(), func(p consensus.Peer) bool {
		return p.UUID != m.id.UUID() && p.Alive && p.Local.Bootstrapped && !didNotReply(others, p.UUID)
	})
}

// hasOperatorsData reports whether the store has a pushed version, or a value of `cluster put`.
func (m *Member) hasOperatorsData() bool {
	isUsers := func(key string) bool { return !m.manager.isEssential(key) }
	head, _, err := versionlog.Read(m.raft)
	return err != nil || head.Last > 0 || slices.ContainsFunc(m.raft.BulkKeys(), isUsers)
}
