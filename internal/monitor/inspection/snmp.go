package inspection

import (
	"context"
	"os"
	"sync/atomic"
	"time"

	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/internal/monitor/snmp"
	"github.com/keepmesh/keepmesh/internal/notify"
	"github.com/keepmesh/keepmesh/internal/service/host"
	"github.com/keepmesh/keepmesh/internal/settings"
)

const (
	snmpViewTimeout = 5 * time.Second        // for collecting the state behind one request
	snmpStopTimeout = 500 * time.Millisecond // for sending the last traps
)

// Traps lets load balancing send traps without knowing the SNMP service, which reads its state.
type Traps struct {
	ctx     context.Context               // ends at shutdown
	current atomic.Pointer[snmp.Subagent] // nil while SNMP is off
}

// NewTraps returns Traps that send nothing until SNMP is on. ctx ends at shutdown.
func NewTraps(ctx context.Context) *Traps { return &Traps{ctx: ctx} }

// ServerChanged sends the trap for a real or virtual server.
func (s *Traps) ServerChanged(server *notify.Server) {
	if server.Real == "" && s.ctx.Err() != nil {
		return // at shutdown, stop sends keepalived's traps for the virtual servers
	}
	s.current.Load().ServerChanged(server)
}

// SNMP is the SNMP subagent and the state that survives its restarts. Any goroutine may use
// traps; the rest belongs to the loop.
type SNMP struct {
	*sources
	traps *Traps

	history *snmp.History
	serves  settings.SNMP
}

// Subscriptions returns the events that the service handles.
func (s *SNMP) Subscriptions() host.Service {
	return host.Service{
		Name: "SNMP", HandOver: host.Rebuilt, Apply: s.apply, Stop: s.stop, FromVRRP: s.fromVRRP,
		StateChanged: host.OnTransition(s.transition),
	}
}

func (s *SNMP) transition(state *ipc.State) {
	if agent := s.traps.current.Load(); agent != nil {
		agent.Changed(state)
	} else {
		s.history.Changed(state) // a reload may turn SNMP on
	}
}

func (s *SNMP) fromVRRP(m *ipc.Message, _ *os.File) {
	if m.Refused != nil {
		s.traps.current.Load().Refused(m.Refused)
	}
}

// apply starts, restarts or stops the subagent. A change of enable_traps needs no restart,
// because the subagent reads it from its next view.
func (s *SNMP) apply(*host.Offer) {
	now, was := s.proc.Settings().SNMP, s.serves
	was.Traps = now.Traps
	running := s.traps.current.Load()
	s.serves = now
	if running != nil && now == was {
		return
	}
	running.Stop(snmpStopTimeout)
	s.traps.current.Store(nil)
	if !now.Wanted() {
		return
	}
	started, err := snmp.Start(&now, s.history, s.view, s.log)
	if err != nil {
		s.log.Error("SNMP is off", "err", err)
		return
	}
	s.traps.current.Store(started)
}

func (s *SNMP) stop() {
	agent := s.traps.current.Load()
	agent.ServersStopped()
	agent.Stop(snmpStopTimeout)
}

// view collects the node's state. It returns nil if the loop does not reply in time or has
// stopped.
func (s *SNMP) view() *snmp.View {
	ctx, cancel := context.WithTimeout(s.ctx, snmpViewTimeout)
	defer cancel()
	s.proc.NodeStatus(ctx)
	snap := s.proc.LastSnapshot()
	v := fromLoop(ctx, s.proc, func() *snmp.View {
		model := s.proc.Model()
		if model == nil {
			return nil
		}
		return &snmp.View{
			Serves: s.proc.Settings().SNMP, Model: model, Snapshot: &snap, Env: s.env(), Begun: s.started, Now: time.Now(), History: s.history,
			Set: snmpWriter{s.sources}, Version: "Keepalived v2.2.7 (01/16,2022)",
		}
	})
	if b := s.lvs.Balancer(); b != nil && v != nil && v.Serves.Checker {
		v.Servers, v.Counters = b.Counted(ctx)
	}
	return v
}
