package control

import (
	"context"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/internal/connsync"
	"github.com/keepmesh/keepmesh/internal/director"
	"github.com/keepmesh/keepmesh/internal/monitor/inspection"
	"github.com/keepmesh/keepmesh/internal/notify"
)

// directorNeeds are the services that load balancing calls.
type directorNeeds struct {
	notifier *notify.Notifier
	mail     *mailService
	traps    *inspection.Traps
	files    director.TrackedFiles
	memory   *memoryService
	copies   *connsync.Service
	movers   director.Movers
}

// newDirector connects load balancing to the process.
func newDirector(p *process, needs *directorNeeds) *director.Service {
	return director.New(hostAdapter{p}, director.Settings{
		Log: p.log, Node: p.node, Exec: p.exec, Alarms: p.alarms, Copies: needs.copies, Movers: needs.movers,
		Notifier: needs.notifier, Mail: needs.mail.Send, SendVRRP: p.sendVRRP, Snapshot: p.snapshots.Latest,
		Files: needs.files, SetLarge: needs.memory.setLongLived,
		ConfigErrors:     func() []string { return errorTexts(p.reloading.currentErrors()) },
		KeepsTableOnStop: func() bool { return p.cfg.LVS.KeepOnStop },
		ServerChanged: func(server notify.Server) {
			needs.notifier.NotifyServer(server)
			needs.traps.ServerChanged(&server)
		},
		Cluster: func() director.Cluster {
			if m := p.cluster.Member(); m != nil {
				return m
			}
			return nil
		},
		Unavailable: func() error {
			if name, _ := p.cluster.Off(); name != "" {
				return p.cluster.Unavailable()
			}
			return nil
		},
	})
}

func newConnectionSync(p *process) *connsync.Service {
	return connsync.New(hostAdapter{p}, connsync.Settings{
		Log: p.log, Node: p.node, OpenIPVS: director.OpenOwnIPVS,
		SendVRRP: func(ctx context.Context, m *ipc.Message) {
			select {
			case p.jobs <- func() { p.sendVRRP(m) }:
			case <-ctx.Done():
			}
		},
	})
}

// PurgeConnectionSync undoes what keep_connections of a dead daemon has changed in the kernel.
func PurgeConnectionSync(ctx context.Context, runDir string) error {
	return connsync.Purge(ctx, director.OpenOwnIPVS, runDir)
}

// PurgeIPVS removes the virtual servers that a dead daemon with this configuration may have left.
func PurgeIPVS(ctx context.Context, model *config.Config, runDir string) (services int, err error) {
	return director.Purge(ctx, model, runDir)
}
