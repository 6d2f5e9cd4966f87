package notify

import (
	"errors"
	"os"
	"syscall"
	"time"

	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/reasoncode"
)

func (s *Service) fromVRRP(m *ipc.Message, file *os.File) {
	if m.States != nil {
		s.attachStates(m.States, file)
	}
	if e := m.Event; e != nil && e.Code == reasoncode.DemotionTimedOut {
		// The event may have waited for this process, so the alarm's lifetime begins now.
		s.set.NoteAlarm(status.NewAlarm(status.OfNotify, e.Text).WithInstance(e.Instance).WithTime(time.Now()))
	}
}

// attachStates opens the state table of a vrrp process.
func (s *Service) attachStates(shared *ipc.SharedStates, file *os.File) {
	if shared.Boot == s.shared.Boot {
		return
	}
	s.vrrpReplaced(shared.Boot)
	if file == nil {
		return // out of descriptors; snapshot asks again
	}
	table, err := ipc.OpenStateTable(file)
	if err != nil {
		s.log.Error("notify scripts for MASTER are delayed", "err", err)
		return
	}
	s.shared = *shared
	s.notifier.Attach(table)
}

// requestStates asks for a state table whose message was lost, at most once a second.
func (s *Service) requestStates() {
	if s.statesRequested {
		return
	}
	s.statesRequested = true
	time.AfterFunc(time.Second, func() {
		s.proc.OnLoop(func() {
			s.statesRequested = false
			s.proc.SendVRRP(&ipc.Message{Hello: &ipc.Hello{}})
		})
	})
}

// vrrpReplaced demotes what the previous vrrp process held, if boot is that of a new one.
func (s *Service) vrrpReplaced(boot uint64) {
	if s.shared.Boot != 0 && s.shared.Boot != boot {
		s.shared = ipc.SharedStates{}
		s.notifier.VRRPEnded()
	}
}

// vrrpCrashed demotes what a crashed vrrp process held. After a stall of this process, the
// guardian's notice can arrive later than the messages of the next vrrp process.
func (s *Service) vrrpCrashed() {
	if s.shared.PID == 0 || errors.Is(syscall.Kill(s.shared.PID, 0), syscall.ESRCH) {
		s.shared = ipc.SharedStates{}
		s.notifier.VRRPEnded()
	}
}
