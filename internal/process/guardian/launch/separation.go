package launch

import (
	"fmt"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/internal/cluster"
	"github.com/keepmesh/keepmesh/internal/process/guardian"
	"github.com/keepmesh/keepmesh/internal/settings"
)

// withoutSeparation returns the running settings instead of a mesh.conf that would cut this member off from
// its Raft state. The rest of the reload continues, because pushes, rollbacks and standalone mode need it.
func (l *loader) withoutSeparation(edited *config.Mesh, running *guardian.Version) *config.Mesh {
	if running == nil {
		return edited
	}
	l.separation = cluster.SeparationByReload(running.Control.Mesh, edited)
	if l.separation == nil {
		return edited
	}
	kept := *running.Control.Mesh // the other edits may belong to the new name, like a new key
	kept.Fencing.Policy = running.Control.OwnPolicy
	return &kept
}

// reportSeparation adds the refused edit to a version. It also reports a node that has started without
// its state, which only the record of the fencing policy can tell.
func (l *loader) reportSeparation(m *config.Mesh, v *guardian.Version) {
	if l.separation != nil {
		text := fmt.Sprintf("%s is refused, and its previous settings stay active: %s", l.opt.MeshFile, l.separation)
		v.Mistakes = append(v.Mistakes, ipc.ConfigError{Text: text, Key: ipc.KeyRefusedMesh})
	}
	if m == nil || m.Fault != "" {
		return
	}
	f := l.fences().Read()
	if !lostDataDir(m, f) || cluster.SeparationFrom(f.DataDir, m) == nil {
		return
	}
	text := fmt.Sprintf("data_dir is %s, but this node's state is in %s, so it has started as a new node. Set data_dir back to %[2]s and reload, "+
		"or delete that directory and reload if it is no longer needed", m.DataDir, f.DataDir)
	l.log.Warn(text)
	v.Control.Defects = append(v.Control.Defects, settings.Defect{Text: text})
}
