package relay

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/keepmesh/keepmesh/lvs"
	"github.com/keepmesh/keepmesh/lvs/ipvs"
)

// reportSize is the room for entries in a datagram of the master daemon: eight of IPv4, or four of
// IPv6. A datagram costs far more than an entry, but a larger one needs more markers to fill it.
const reportSize, reportHeader = 288, 8

var (
	master = lvs.SyncDaemon{Role: lvs.SyncMaster, Sync: lvs.Sync{Interface: "lo", Group: group, Port: tapPort, MaxLen: reportHeader + reportSize}}
	backup = lvs.SyncDaemon{Role: lvs.SyncBackup, Sync: lvs.Sync{Interface: "lo", Group: group, Port: feedPort, MaxLen: 16 << 10}}
)

func isOurs(d lvs.SyncDaemon) bool {
	return d.Sync.Interface == "lo" && (d.Sync.Port == tapPort || d.Sync.Port == feedPort)
}

// startDaemons starts the daemons that do not run. The kernel has only one in each role, so it
// replaces others.
func (r *Relay) startDaemons(ctx context.Context) (started bool, err error) {
	running, err := r.opt.IPVS.Daemons(ctx)
	if err != nil {
		return false, err
	}
	if r.restartedAt.IsZero() {
		r.restartedAt = time.Now()
	}
	for _, want := range []lvs.SyncDaemon{backup, master} {
		at := slices.IndexFunc(running, func(d lvs.SyncDaemon) bool { return d.Role == want.Role })
		if at >= 0 && isOurs(running[at]) && running[at].Sync.MaxLen == want.Sync.MaxLen {
			continue
		}
		if at >= 0 && !isOurs(running[at]) {
			r.opt.Log.Warn("keep_connections replaces a connection sync daemon", "role", want.Role.String(), "iface", running[at].Sync.Interface)
		}
		if at >= 0 {
			if err := r.opt.IPVS.StopSync(ctx, running[at]); err != nil {
				return started, err
			}
		}
		if err := r.opt.IPVS.StartSync(ctx, want); err != nil {
			return started, err
		}
		started, r.restartedAt = true, time.Now()
	}
	return started, nil
}

func stopDaemons(ctx context.Context, k ipvs.Kernel) error {
	running, err := k.Daemons(ctx)
	if ipvs.IsUnavailable(err) {
		return nil
	}
	for _, d := range running {
		if isOurs(d) {
			err = errors.Join(err, k.StopSync(ctx, d))
		}
	}
	return err
}
