package launch

import (
	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/internal/cluster"
	"github.com/keepmesh/keepmesh/internal/process/guardian"
	"github.com/keepmesh/keepmesh/internal/push/configstore"
	"github.com/keepmesh/keepmesh/internal/restart"
	"github.com/keepmesh/keepmesh/mesh/link"
)

// A node that ran under the policy quorum stays under it when its mesh.conf or key is damaged,
// because the other nodes still rely on it not to hold without a lease.

const holdOnMeshLoss = "hold" // a value of on_mesh_loss

func (l *loader) fences() configstore.FenceStore {
	return configstore.FenceStore{MeshFile: l.opt.MeshFile, RunDir: l.opt.RunDir}
}

// needsMeshFile reports whether a missing mesh.conf is damage. Otherwise the node has left its cluster.
func needsMeshFile(f *configstore.Fence) bool {
	return f != nil && f.Fencing.OnMeshLoss != holdOnMeshLoss && !cluster.WasRemoved(f.DataDir)
}

// restore replaces the settings of a damaged mesh.conf by the recorded ones.
func restore(m *config.Mesh, f *configstore.Fence) {
	if f == nil {
		return
	}
	m.ClusterName, m.NodeName, m.Role, m.DataDir, m.Fencing.Policy = f.ClusterName, f.NodeName, f.Role, f.DataDir, f.Fencing.Policy
	if f.Fencing.OnMeshLoss == holdOnMeshLoss {
		m.Fencing.OnMeshLoss = holdOnMeshLoss
	}
}

// allowStandalone lets the node hold without leases if the operator has chosen that. While mesh.conf or
// the key is damaged, the mesh then stays off until a reload restores the policy.
func (l *loader) allowStandalone(m *config.Mesh, f *configstore.Fence, starting bool) {
	waived := f != nil && f.Waived
	untilMajority := f != nil && f.WaivedUntilMajority && !f.Waiver.IsSuspended && !starting
	chosen := waived || m.Fencing.OnMeshLoss == holdOnMeshLoss
	if m.Fault == "" && m.EncryptKeyFile != "" {
		_, _, err := link.ReadKeyFile(m.EncryptKeyFile)
		l.keyLost = err != nil && (starting || waived || l.keyLost) // a running mesh has the key in memory
		if l.keyLost && chosen {
			m.Fault = err.Error()
			l.await(restart.KeyFile, m)
		}
	}
	m.Standalone = untilMajority || (m.Fault != "" && chosen)
}

// suspendWaiver records at startup that standalone mode waits for the control process to resume it, because
// another node may have taken over in the meantime.
func (l *loader) suspendWaiver() {
	f := l.fences().Read()
	if f == nil || !f.WaivedUntilMajority {
		return
	}
	f.Waiver.IsSuspended = true
	if err := l.fences().Write(*f); err != nil {
		l.log.Warn("cannot record that standalone mode is suspended", "err", err)
	}
}

// togglesStandalone reports whether a reload begins or ends standalone mode on a node with a usable mesh.conf.
func togglesStandalone(m *config.Mesh, running *guardian.Version) bool {
	if m == nil || running == nil || running.Control.Mesh == nil {
		return false
	}
	active := running.Control.Mesh
	return m.Fault == "" && active.Fault == "" && m.Standalone != active.Standalone
}

// staysFenced reports whether a node that knows no agreed policy keeps the recorded policy quorum. Its data_dir
// may be lost or damaged, and the other nodes still rely on it.
func staysFenced(m *config.Mesh, f *configstore.Fence) bool {
	return wasFenced(f) && (!m.NamesPolicy() || lostDataDir(m, f))
}

func wasFenced(f *configstore.Fence) bool { return f != nil && f.Fencing.Policy == config.PolicyQuorum }

// lostDataDir reports whether a valid mesh.conf points away from the data_dir that has the policy
// quorum, as it does after losing some lines.
func lostDataDir(m *config.Mesh, f *configstore.Fence) bool {
	return wasFenced(f) && f.DataDir != m.DataDir
}

// recordFence updates the record for a configuration that is about to run.
func (l *loader) recordFence(m *config.Mesh, v *guardian.Version) {
	if m == nil && l.leavesMeshToOther() {
		return // the record is the member's
	}
	if m != nil && m.Standalone {
		return // the record has the waiver, which only the control process ends
	}
	var err error
	switch {
	case l.opt.MeshFile == "", m != nil && m.Fault != "":
	case m == nil, !v.Control.Fenced && m.Fencing.Policy != config.PolicyQuorum:
		err = l.fences().Remove()
	case m.Fencing.Policy == config.PolicyQuorum && lostDataDir(m, l.fences().Read()) && l.journalPolicy(m) == "":
	default:
		f := configstore.Fence{ClusterName: m.ClusterName, NodeName: m.NodeName, Role: m.Role, DataDir: m.DataDir, Fencing: m.Fencing}
		if old := l.fences().Read(); old != nil {
			f.WaivedUntilMajority, f.Waiver = old.WaivedUntilMajority, old.Waiver // it is suspended, or may have been set during this reload
		}
		err = l.fences().Write(f)
	}
	if err != nil {
		l.log.Warn("cannot record the fencing policy, so this node may forget it if it reboots with a damaged mesh.conf", "err", err)
	}
}

// journalPolicy returns the policy that the cluster has agreed on, or "" if it is unknown.
func (l *loader) journalPolicy(m *config.Mesh) string {
	j, err := configstore.In(m.DataDir).Beside(l.opt.RunDir).Journal()
	if err != nil {
		return "" // the code that needs the journal reports the error
	}
	return j.Policy
}
