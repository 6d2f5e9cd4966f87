package control

import (
	"github.com/keepmesh/keepmesh/internal/cluster/valuebackup"
	"github.com/keepmesh/keepmesh/internal/push/configstore"
	"github.com/keepmesh/keepmesh/internal/service/host"
)

// valueBackupService keeps a copy of the values of `keepmesh cluster put` where a backup includes it.
func (p *process) valueBackupService() host.Service {
	run := func(m *meshSession) {
		keeper := valuebackup.Keeper{Store: m.Raft(), Keys: m.Raft().BulkKeys, Path: configstore.In(m.Config().DataDir).ValuesFile(), Log: p.log}
		keeper.Run(m.Context())
	}
	return host.Service{Name: "backup of values", HandOver: host.Rebuilt, MeshStarted: p.inMesh(run)}
}
