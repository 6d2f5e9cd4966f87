package control

import (
	"os"

	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/internal/service/host"
	"github.com/keepmesh/keepmesh/internal/stall"
)

// stallService records the stalls of the vrrp process, and derives the failover time from them.
type stallService struct {
	*stall.Recorder
	p *process
}

func newStalls(p *process) *stallService {
	s := &stallService{p: p}
	s.Recorder = stall.NewRecorder(p.log, func() { go hostAdapter{p}.OnLoop(s.sendFailoverTime) })
	return s
}

func (s *stallService) service() host.Service {
	const name = "stall history"
	return host.Service{
		Name: name, HandOver: s.p.ends(name, s.Close), Stop: s.Close, StopInBackground: true,
		FromVRRP: s.fromVRRP, VRRPReady: s.vrrpReady, Report: s.Report,
	}
}

func (s *stallService) fromVRRP(m *ipc.Message, _ *os.File) {
	if m.Stall != nil {
		s.Add(m.Stall)
	}
}

func (s *stallService) vrrpReady(_ uint64, isNew bool) {
	if isNew {
		s.sendFailoverTime()
	}
}

// sendFailoverTime tells the vrrp process how soon this node may be replaced under failover_speed
// auto. Only the loop may call it.
func (s *stallService) sendFailoverTime() {
	s.p.sendVRRP(&ipc.Message{AutoLease: &ipc.AutoLease{Duration: status.TermOf(s.FailoverTime())}})
}
