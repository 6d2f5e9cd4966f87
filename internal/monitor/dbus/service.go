package dbus

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"github.com/godbus/dbus/v5"
	"github.com/godbus/dbus/v5/introspect"

	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/internal/settings"
)

// retry is the pause between two attempts to connect.
const retry = 10 * time.Second

// Service is a daemon's D-Bus service. Its methods are safe for concurrent use, and only Stop waits
// for the bus. They do nothing on a nil Service.
type Service struct {
	do    Actions
	log   *slog.Logger
	queue chan func()
	done  chan struct{}

	objects objects

	// Only the goroutine uses the remaining fields, except states.
	cfg       settings.DBus
	conn      *dbus.Conn
	lastErr   string                     // the last logged connection error
	signalled map[string]ipc.RouterState // the states last signalled, or that would have been

	mu     sync.Mutex
	states map[string]ipc.RouterState // the current state of each instance
}

// Start connects to the system bus in the background and retries until it succeeds.
func Start(cfg settings.DBus, do Actions, log *slog.Logger) *Service {
	s := &Service{do: do, log: log, queue: make(chan func(), 4096), done: make(chan struct{}), objects: objects{at: map[dbus.ObjectPath]object{}}, cfg: cfg, signalled: map[string]ipc.RouterState{}, states: map[string]ipc.RouterState{}}
	go s.run()
	return s
}

func (s *Service) run() {
	again := time.NewTicker(retry)
	defer again.Stop()
	s.connect()
	for {
		select {
		case f := <-s.queue:
			f()
		case <-again.C:
			if s.conn != nil && !s.conn.Connected() {
				s.conn = nil
			}
			s.connect()
		case <-s.done:
			return
		}
	}
}

// later queues a function for the goroutine. It is dropped if the queue is full because the bus
// hangs.
func (s *Service) later(f func()) {
	if s == nil {
		return
	}
	select {
	case s.queue <- f:
	default:
	}
}

// connect connects if necessary, exports the objects and signals the current states.
func (s *Service) connect() {
	if s.conn != nil {
		return
	}
	conn, err := s.open()
	if err != nil {
		if text := err.Error(); text != s.lastErr {
			s.log.Warn("no D-Bus service, will retry", "err", err)
			s.lastErr = text
		}
		return
	}
	s.log.Info("Acquired DBus bus " + s.cfg.Name)
	s.conn, s.lastErr = conn, ""
	s.export(general(&s.do), vrrpPath(&s.cfg), interfaces+".Vrrp", generalNode(), func() map[string]dbus.Variant { return map[string]dbus.Variant{} })
	s.emit(vrrpPath(&s.cfg), interfaces+".Vrrp.VrrpStarted")
	for n := range s.cfg.Routers {
		r := &s.cfg.Routers[n]
		s.add(r)
		if state := s.signalled[r.Name]; state != "" {
			s.signalState(r, state)
		}
	}
}

func (s *Service) open() (*dbus.Conn, error) {
	conn, err := dbus.ConnectSystemBus(dbus.WithHandler(&s.objects))
	if err != nil {
		return nil, fmt.Errorf("reaching the system bus: %w", err)
	}
	reply, err := conn.RequestName(s.cfg.Name, dbus.NameFlagDoNotQueue)
	if err == nil && reply != dbus.RequestNameReplyPrimaryOwner {
		err = errors.New("another program owns the name; choose another with dbus_service_name")
	}
	if err != nil {
		conn.Close()
		return nil, fmt.Errorf("%s: %w", s.cfg.Name, err)
	}
	return conn, nil
}

func (s *Service) export(own calls, path dbus.ObjectPath, name string, node introspect.Introspectable, all func() map[string]dbus.Variant) {
	s.objects.put(path, object{
		name: own, propertiesOf: properties{name, all}.calls(),
		introspectable: {"Introspect": {"", func([]any) ([]any, *dbus.Error) { return []any{string(node)}, nil }}},
	})
}

func (s *Service) add(r *settings.Router) {
	name := r.Name
	own := calls{"SendGarp": plain(func() { s.do.SendGarp(name) })}
	s.export(own, instancePath(&s.cfg, r), interfaces+".Instance", instanceNode(), func() map[string]dbus.Variant {
		return map[string]dbus.Variant{"Name": dbus.MakeVariant(nameValue{name}), "State": dbus.MakeVariant(states[s.state(name)])}
	})
}

func (s *Service) emit(path dbus.ObjectPath, name string, values ...any) {
	if s.conn == nil {
		return
	}
	if err := s.conn.Emit(path, name, values...); err != nil {
		s.log.Debug("D-Bus signal", "name", name, "err", err)
	}
}

func (s *Service) signalState(r *settings.Router, state ipc.RouterState) {
	s.signalled[r.Name] = state
	s.emit(instancePath(&s.cfg, r), interfaces+".Instance.VrrpStatusChange", states[state].Number)
}

func (s *Service) state(instance string) ipc.RouterState {
	s.mu.Lock()
	defer s.mu.Unlock()
	return cmp.Or(s.states[instance], ipc.Init)
}

// Configure applies a reloaded configuration. Unchanged objects are not touched.
func (s *Service) Configure(routers []settings.Router) {
	s.later(func() {
		was := map[dbus.ObjectPath]settings.Router{}
		for _, r := range s.cfg.Routers {
			was[instancePath(&s.cfg, &r)] = r
		}
		s.cfg.Routers = routers
		if s.conn == nil {
			return
		}
		for n := range routers {
			path := instancePath(&s.cfg, &routers[n])
			if was[path].Name != routers[n].Name {
				s.add(&routers[n])
			}
			delete(was, path)
		}
		for path, r := range was {
			last := states[ipc.Fault]
			if r.TellDeleted {
				last = states[ipc.Deleted]
			}
			s.emit(path, interfaces+".Instance.VrrpStatusChange", last.Number)
			s.objects.put(path, nil)
		}
		s.emit(vrrpPath(&s.cfg), interfaces+".Vrrp.VrrpReloaded")
	})
}

// Changed signals an instance's new state. Configure does that for an instance that a reload
// removes.
func (s *Service) Changed(name string, state ipc.RouterState) {
	if s == nil {
		return
	}
	s.mu.Lock()
	s.states[name] = state
	s.mu.Unlock()
	s.later(func() {
		for n := range s.cfg.Routers {
			if r := &s.cfg.Routers[n]; r.Name == name {
				s.signalState(r, state)
			}
		}
	})
}

// Stop signals VrrpStopped and disconnects, within the given time.
func (s *Service) Stop(limit time.Duration) {
	if s == nil {
		return
	}
	ended := make(chan struct{})
	s.later(func() {
		defer close(ended)
		if s.conn != nil {
			s.emit(vrrpPath(&s.cfg), interfaces+".Vrrp.VrrpStopped")
			s.conn.Close()
		}
		close(s.done)
	})
	select {
	case <-ended:
	case <-time.After(limit):
	}
}
