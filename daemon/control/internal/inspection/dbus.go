package inspection

import (
	"reflect"
	"time"

	"github.com/keepmesh/keepmesh/daemon/control/dbus"
	"github.com/keepmesh/keepmesh/daemon/control/host"
	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/daemon/settings"
)

// dbusStopTimeout bounds sending the last signals on the bus.
const dbusStopTimeout = 300 * time.Millisecond

// DBus serves keepalived's D-Bus interface.
type DBus struct {
	*sources
	dumps    *Dumps
	bus      *dbus.Service // nil without enable_dbus
	settings settings.DBus
}

// Subscriptions returns the events that the service handles.
func (s *DBus) Subscriptions() host.Service {
	return host.Service{
		Name: "D-Bus", HandOver: host.Rebuilt, Apply: s.apply, Stop: func() { s.bus.Stop(dbusStopTimeout) },
		StateChanged: host.OnTransition(s.transition),
	}
}

func (s *DBus) transition(state *ipc.State) {
	if state.Kind == ipc.Instance && !state.Deleted {
		s.bus.Changed(state.Name, state.To)
	}
}

// apply starts, restarts or stops the D-Bus service. If only the instances have changed, it
// keeps running.
func (s *DBus) apply(*host.Offer) {
	was, now := s.settings, s.proc.Settings().DBus
	s.settings = now
	same := now
	same.Routers = was.Routers
	if s.bus != nil && reflect.DeepEqual(same, was) {
		s.bus.Configure(now.Routers)
		return
	}
	s.bus.Stop(dbusStopTimeout)
	s.bus = nil
	if !now.On {
		return
	}
	dump := func(kind ipc.DumpKind, clear bool) func() {
		return func() { s.dumps.write(&ipc.Dump{Kind: kind, Clear: clear}) }
	}
	s.bus = dbus.Start(now, dbus.Actions{
		PrintData: dump(ipc.DumpData, false), PrintStats: dump(ipc.DumpStats, false), PrintStatsClear: dump(ipc.DumpStats, true),
		Reload: s.proc.QueueReload, SendGarp: s.proc.Announce,
	}, s.log)
}
