package control

import (
	"context"
	"os"
	"sync/atomic"
	"time"

	"github.com/keepmesh/keepmesh/daemon/control/host"
	"github.com/keepmesh/keepmesh/daemon/control/internal/director"
	"github.com/keepmesh/keepmesh/daemon/control/notify"
	"github.com/keepmesh/keepmesh/daemon/control/snmp"
	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/daemon/settings"
)

const (
	snmpViewTimeout = 5 * time.Second        // for collecting the state behind one request
	snmpStopTimeout = 500 * time.Millisecond // for sending the last traps
)

// snmpTraps lets load balancing send traps without knowing the SNMP service, which reads its state.
type snmpTraps struct {
	ctx     context.Context               // ends at shutdown
	current atomic.Pointer[snmp.Subagent] // nil while SNMP is off
}

// serverChanged sends the trap for a real or virtual server.
func (s *snmpTraps) serverChanged(server *notify.Server) {
	if server.Real == "" && s.ctx.Err() != nil {
		return // at shutdown, stop sends keepalived's traps for the virtual servers
	}
	s.current.Load().ServerChanged(server)
}

// snmpService is the SNMP subagent and the state that survives its restarts. Any goroutine may use
// traps; the rest belongs to the loop.
type snmpService struct {
	p     *process
	lvs   *director.Service
	dumps *dumpService
	traps *snmpTraps

	history *snmp.History
	serves  settings.SNMP
}

func newSNMP(p *process, traps *snmpTraps, lvs *director.Service, dumps *dumpService) *snmpService {
	return &snmpService{p: p, lvs: lvs, dumps: dumps, traps: traps, history: snmp.NewHistory()}
}

func (s *snmpService) service() host.Service {
	return host.Service{
		Name: "SNMP", HandOver: host.Rebuilt, Apply: s.apply, Stop: s.stop, FromVRRP: s.fromVRRP,
		StateChanged: host.OnTransition(func(state *ipc.State) { s.traps.current.Load().Changed(state) }),
	}
}

func (s *snmpService) fromVRRP(m *ipc.Message, _ *os.File) {
	if m.Refused != nil {
		s.traps.current.Load().Refused(m.Refused)
	}
}

// apply starts, restarts or stops the subagent. A change of enable_traps needs no restart,
// because the subagent reads it from its next view.
func (s *snmpService) apply(*host.Offer) {
	now, was := s.p.cfg.SNMP, s.serves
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
	started, err := snmp.Start(&now, s.history, s.view, s.p.log)
	if err != nil {
		s.p.log.Error("SNMP is off", "err", err)
		return
	}
	s.traps.current.Store(started)
}

func (s *snmpService) stop() {
	agent := s.traps.current.Load()
	agent.ServersStopped()
	agent.Stop(snmpStopTimeout)
}

// view collects the node's state. It returns nil if the loop does not reply in time or has
// stopped.
func (s *snmpService) view() *snmp.View {
	ctx, cancel := context.WithTimeout(s.p.ctx, snmpViewTimeout)
	defer cancel()
	s.p.nodeStatus(ctx)
	snap := s.p.snapshots.Latest()
	v, _ := await(ctx, s.p, func(result chan<- *snmp.View) {
		model := s.p.parsed.get()
		if model == nil {
			result <- nil
			return
		}
		result <- &snmp.View{
			Serves: s.p.cfg.SNMP, Model: model, Snapshot: &snap, Env: s.dumps.env(), Begun: s.p.started, Now: time.Now(), History: s.history, Set: snmpWriter{s.p, s.lvs},
			Version: "Keepalived v2.2.7 (01/16,2022)",
		}
	})
	if b := s.lvs.Balancer(); b != nil && v != nil && v.Serves.Checker {
		v.Servers, v.Counters = b.Counted(ctx)
	}
	return v
}
