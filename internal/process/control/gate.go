package control

import (
	"log/slog"
	"os"
	"slices"
	"time"

	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/internal/service/host"
	"github.com/keepmesh/keepmesh/internal/util/clock"
	"github.com/keepmesh/keepmesh/internal/util/xslices"
	"github.com/keepmesh/keepmesh/netif"
)

const (
	gateCheckInterval = time.Second // the shortest time between two checks
	gateShare         = 100         // checking takes at most one part in this many of the time
	gateRepeatChecks  = 10          // a lasting fault is sent again after this many checks
)

// gateService is the watchdog of the gate.
type gateService struct {
	loop   host.Loop
	log    *slog.Logger
	places chan netif.GatePlaces // what is to be watched
}

func newGate(loop host.Loop, log *slog.Logger) *gateService {
	return &gateService{loop: loop, log: log, places: make(chan netif.GatePlaces, 1)}
}

func (s *gateService) service() host.Service {
	return host.Service{Name: "gate watchdog", HandOver: host.Rebuilt, Run: s.watch, FromVRRP: s.fromVRRP}
}

func (s *gateService) fromVRRP(m *ipc.Message, _ *os.File) {
	if m.Gate != nil {
		replaceValue(s.places, netif.GatePlaces(*m.Gate))
	}
}

// watch tells the vrrp process when another program removes its gate from the kernel or
// attaches in front of it.
func (s *gateService) watch() {
	var w netif.GateWatch
	var last []netif.GateFault
	places, checks, lastError := <-s.places, 0, ""
	next := time.NewTimer(gateCheckInterval)
	for {
		if len(places.On) == 0 {
			places, last = <-s.places, nil
			next.Reset(gateCheckInterval)
		}
		select {
		case places = <-s.places:
			continue
		case <-next.C:
		}
		var faults []netif.GateFault
		var err error
		cost := clock.ProcessorTime(func() { faults, err = w.Look(places) })
		next.Reset(max(gateCheckInterval, gateShare*cost))
		if err != nil && err.Error() != lastError {
			lastError = err.Error()
			s.log.Warn("cannot check the gate in the kernel", "err", err)
		}
		checks++
		if !slices.Equal(faults, last) || len(faults) > 0 && checks%gateRepeatChecks == 0 {
			last = faults
			report := xslices.Map(faults, func(f netif.GateFault) ipc.GateFault { return ipc.GateFault(f) })
			s.loop.OnLoop(func() { s.loop.SendVRRP(&ipc.Message{Faults: &ipc.Faults{Gate: report}}) })
		}
	}
}
