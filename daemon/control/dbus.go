package control

import (
	"reflect"
	"time"

	"github.com/keepmesh/keepmesh/daemon/control/dbus"
	"github.com/keepmesh/keepmesh/daemon/ipc"
)

// dbusStopTimeout bounds sending the last signals on the bus.
const dbusStopTimeout = 300 * time.Millisecond

// applyDBus starts, restarts or stops the D-Bus service. If only the instances have changed, it
// keeps running.
func (p *process) applyDBus(*offer) {
	was, now := p.dbusSettings, p.cfg.DBus
	p.dbusSettings = now
	same := now
	same.Routers = was.Routers
	if p.dbus != nil && reflect.DeepEqual(same, was) {
		p.dbus.Configure(now.Routers)
		return
	}
	p.dbus.Stop(dbusStopTimeout)
	p.dbus = nil
	if !now.On {
		return
	}
	dump := func(kind ipc.DumpKind, clear bool) func() {
		return func() { p.writeDump(&ipc.Dump{Kind: kind, Clear: clear}) }
	}
	p.dbus = dbus.Start(now, dbus.Actions{
		PrintData: dump(ipc.DumpData, false), PrintStats: dump(ipc.DumpStats, false), PrintStatsClear: dump(ipc.DumpStats, true),
		Reload: func() { p.jobs <- func() { p.requestReload(0) } },
		SendGarp: func(name string) {
			p.jobs <- func() { p.sendVRRP(&ipc.Message{Announce: &ipc.Announce{Instance: name}}) }
		},
	}, p.log)
}
