package cluster

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/keepmesh/keepmesh/daemon/clock"
	"github.com/keepmesh/keepmesh/daemon/control/host"
	"github.com/keepmesh/keepmesh/daemon/inforce"
	"github.com/keepmesh/keepmesh/reasoncode"
)

// damagedLocked reports whether mesh.conf or the key file is unusable.
func (mgr *Manager) damagedLocked() bool {
	return mgr.cfg.Fault != "" || keyError(mgr.cfg.EncryptKeyFile) != nil
}

// impactLocked says how the addresses are affected while the mesh is off, and how to override that.
func (mgr *Manager) impactLocked() (impact, advice string) {
	switch {
	case mgr.cfg.Standalone:
		return "clustering is off, and this node runs as a plain VRRP router, so two holders are possible", ""
	case !mgr.fenced.Load():
		return "clustering is off, addresses are not affected", ""
	case mgr.damagedLocked():
		advice = ". To hold addresses without a majority until that is fixed, at the risk of two holders, run `keepmesh cluster standalone` on " + mgr.cfg.NodeName
	}
	return "clustering is off, and under fencing_policy quorum this node holds nothing", advice
}

const standaloneTimeout = 10 * time.Second // for the reload that lifts the policy

// standalone lets this node hold addresses without leases until its mesh.conf and key are usable.
func (mgr *Manager) standalone(ctx context.Context, runDir string) error {
	if err := mgr.waiveFencing(runDir); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, standaloneTimeout)
	defer cancel()
	mgr.proc.RequestReload()
	for mgr.fenced.Load() {
		if !clock.Wait(ctx, 20*time.Millisecond) {
			return errors.New("the request is recorded but not active yet; `keepmesh reload` applies it or reports why it cannot")
		}
	}
	return nil
}

// waiveFencing records on disk that the operator has lifted the fencing policy.
func (mgr *Manager) waiveFencing(runDir string) error {
	mgr.mu.Lock()
	defer mgr.mu.Unlock()
	switch {
	case mgr.cfg == nil:
		return host.ErrNoMesh
	case mgr.member.Load() != nil || !mgr.damagedLocked():
		return errors.New("this command is only for a node on which clustering is off because its mesh.conf or key is unusable; see `keepmesh status`")
	}
	store := inforce.FenceStore{MeshFile: mgr.path, RunDir: runDir}
	f := store.Read()
	if f == nil {
		f = &inforce.Fence{ClusterName: mgr.cfg.ClusterName, NodeName: mgr.cfg.NodeName, Role: mgr.cfg.Role, DataDir: mgr.cfg.DataDir, Fencing: mgr.cfg.Fencing}
	}
	f.Waived = true
	if err := store.Write(*f); err != nil {
		if now := store.Read(); now == nil || !now.Waived {
			return fmt.Errorf("cannot record the request: %w", err)
		}
		mgr.log.Warn("standalone mode ends at the next reboot", "err", err)
	}
	mgr.proc.Event(reasoncode.StandaloneAllowed, "", "an operator allowed this node to hold addresses without a majority")
	return nil
}
