package cluster

import (
	"fmt"
	"net/netip"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/internal/push/configstore"
	"github.com/keepmesh/keepmesh/internal/service/host"
)

// IsWaivedUntilMajority reports whether a node runs standalone with a usable mesh.conf. cfg may be nil.
func IsWaivedUntilMajority(cfg *config.Mesh) bool {
	return cfg != nil && cfg.Standalone && cfg.Fault == ""
}

// IsWaivedUntilRepair reports whether a node with a damaged mesh.conf or key runs standalone by a
// command, and not by on_mesh_loss hold. cfg may be nil.
func IsWaivedUntilRepair(cfg *config.Mesh) bool {
	return cfg != nil && cfg.Standalone && cfg.Fault != "" && cfg.Fencing.OnMeshLoss != "hold"
}

// IsDamaged reports whether the mesh is off because mesh.conf or the key file is unusable.
func (mgr *Manager) IsDamaged() bool {
	mgr.mu.Lock()
	defer mgr.mu.Unlock()
	return mgr.cfg != nil && mgr.member.Load() == nil && mgr.damagedLocked()
}

// damagedLocked reports whether mesh.conf or the key file is unusable.
func (mgr *Manager) damagedLocked() bool {
	return mgr.cfg.Fault != "" || keyError(mgr.cfg.EncryptKeyFile) != nil
}

// impactLocked says how the addresses are affected while the mesh is off, and how to override that.
func (mgr *Manager) impactLocked() (impact, advice string) {
	switch {
	case mgr.cfg.Standalone:
		return "clustering is off, and this node runs as a plain VRRP router, so two holders are possible", ""
	case !mgr.fenced.Load() && mgr.Position() != Inside:
		return "clustering is off, and this node takes an address only if no member does", ""
	case !mgr.fenced.Load():
		return "clustering is off, addresses are not affected", ""
	}
	if mgr.damagedLocked() {
		advice = ". To hold addresses without a majority until that is fixed, at the risk of two holders, run `keepmesh cluster standalone` on " + mgr.cfg.NodeName
	}
	return "clustering is off, and under fencing_policy quorum this node holds nothing", advice
}

// Waiver says until when an operator has lifted the fencing policy of this node.
type Waiver int

// The values of Waiver.
const (
	NotWaived     Waiver = iota
	UntilRepair          // until mesh.conf and the key are usable
	UntilMajority        // until a majority of the voters is back
)

// RecordWaiver writes a waiver to disk, where the next reload or startup finds it. isDurable is false if
// only the run directory could be written, so that a reboot undoes the change.
func (mgr *Manager) RecordWaiver(runDir string, w Waiver, details configstore.WaiverDetails) (isDurable bool, err error) {
	mgr.mu.Lock()
	defer mgr.mu.Unlock()
	if mgr.cfg == nil {
		return false, host.ErrNoMesh
	}
	store := configstore.FenceStore{MeshFile: mgr.path, RunDir: runDir}
	f := store.Read()
	if f == nil && w == NotWaived {
		return true, nil
	}
	if f == nil {
		f = &configstore.Fence{
			MeshFile: mgr.path, ClusterName: mgr.cfg.ClusterName, NodeName: mgr.cfg.NodeName, Role: mgr.cfg.Role, DataDir: mgr.cfg.DataDir, Fencing: mgr.cfg.Fencing,
		}
	}
	f.Waived, f.WaivedUntilMajority = w == UntilRepair, w == UntilMajority
	f.Waiver = details
	if err := store.Write(*f); err != nil {
		if now := store.Read(); now == nil || *now != *f {
			return false, fmt.Errorf("cannot record the request: %w", err)
		}
		mgr.log.Warn("cannot record the change of standalone mode next to mesh.conf, so a reboot may undo it", "err", err)
		return false, nil
	}
	return true, nil
}

// ServerAddresses returns the addresses of the other Raft servers, which are known without a majority.
func (mgr *Manager) ServerAddresses() (out []netip.Addr) {
	m := mgr.Member()
	if m == nil {
		return nil
	}
	for _, server := range m.raft.Status().Servers {
		if at, err := netip.ParseAddrPort(server.Addr); err == nil && server.UUID != m.UUID() {
			out = append(out, at.Addr())
		}
	}
	return out
}
