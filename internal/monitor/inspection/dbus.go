package inspection

import (
	"reflect"
	"time"

	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/internal/monitor/dbus"
	"github.com/keepmesh/keepmesh/internal/service/host"
	"github.com/keepmesh/keepmesh/internal/settings"
	"github.com/keepmesh/keepmesh/internal/util/xslices"
)

// dbusStopTimeout bounds sending the last signals on the bus.
const dbusStopTimeout = 300 * time.Millisecond

// DBus serves keepalived's D-Bus interface.
type DBus struct {
	*sources
	dumps    *Dumps
	bus      *dbus.Service // nil without enable_dbus
	settings settings.DBus
	// states has the current state of each instance that has left INIT, also while bus is nil.
	states map[string]ipc.RouterState
}

// Subscriptions returns the events that the service handles.
func (s *DBus) Subscriptions() host.Service {
	return host.Service{
		Name: "D-Bus", HandOver: host.Rebuilt, Apply: s.apply, Stop: func() { s.bus.Stop(dbusStopTimeout) },
		StateChanged: host.OnTransition(s.transition), Snapshot: s.observe,
	}
}

func (s *DBus) transition(state *ipc.State) {
	switch {
	case state.Kind != ipc.Instance:
	case state.Deleted:
		delete(s.states, state.Name)
	default:
		s.setState(state.Name, state.To)
	}
}

// observe adopts the states that instances entered before this process started, as after a restart.
func (s *DBus) observe(snap *ipc.Snapshot) {
	for i := range xslices.Refs(snap.Instances) {
		if s.states[i.Name] == "" && i.RouterState() != ipc.Init {
			s.setState(i.Name, i.RouterState())
		}
	}
}

func (s *DBus) setState(instance string, state ipc.RouterState) {
	s.states[instance] = state
	s.bus.Changed(instance, state)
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
	for instance, state := range s.states {
		s.bus.Changed(instance, state)
	}
}
