package control

import (
	"errors"
	"log/slog"
	"runtime"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/internal/service/host"
	"github.com/keepmesh/keepmesh/internal/util/realtime"
)

// minRTTime is the lowest checker_rlimit_rttime, in microseconds. Parsing a configuration with
// thousands of servers takes seconds of CPU, and keepalived's default of 10 ms would kill the
// process meanwhile.
const minRTTime = 10_000_000

// schedulingService sets the priority, the threads and the name of the process.
type schedulingService struct {
	log       *slog.Logger
	hasChecks func() bool  // real servers are checked
	scheduled config.Sched // the current settings
	name      realtime.Name
}

func (s *schedulingService) service() host.Service {
	return host.Service{Name: "scheduling", HandOver: host.Rebuilt, Apply: s.apply}
}

func (s *schedulingService) apply(o *host.Offer) {
	limitThreads(s.hasChecks())
	s.schedule(&o.Config.Checker)
	if err := s.name.Set(o.Config.ProcessName); err != nil {
		s.log.Warn("checker_process_name has no effect", "err", err)
	}
}

// schedule applies checker_priority and the related settings. New threads inherit them; scripts do
// not.
func (s *schedulingService) schedule(want *config.Sched) {
	had := s.scheduled
	s.scheduled = *want
	var errs []error
	if want.RTPriority != had.RTPriority || want.RTPriority > 0 && want.RLimitRTTime != had.RLimitRTTime {
		if want.RTPriority > 0 && want.RLimitRTTime > 0 {
			errs = append(errs, realtime.LimitTime(max(want.RLimitRTTime, minRTTime)))
		}
		// At priority 0 the limit stays: it only affects real-time threads, and raising it needs
		// privileges.
		errs = append(errs, realtime.SetPriority(want.RTPriority, 0))
	}
	if want.Nice != had.Nice {
		errs = append(errs, realtime.EachThread(func(tid int) error { return unix.Setpriority(unix.PRIO_PROCESS, tid, want.Nice) }))
	}
	if !slices.Equal(want.CPUAffinity, had.CPUAffinity) {
		errs = append(errs, realtime.Pin(want.CPUAffinity))
	}
	switch {
	case want.NoSwap && !had.NoSwap:
		errs = append(errs, realtime.LockUsedMemory())
	case !want.NoSwap && had.NoSwap:
		errs = append(errs, unix.Munlockall())
	}
	if err := errors.Join(errs...); err != nil {
		s.log.Warn("cannot apply checker_priority or related settings; give the service CAP_SYS_NICE, CAP_SYS_RESOURCE and LimitMEMLOCK=infinity", "err", err)
	}
}

// limitThreads gives the process all CPUs and precise timers only if it checks servers. Gossip and
// Raft are many short wake-ups, and with a second CPU the Go runtime looks for work there each
// time, which is a fifth of the cost of an idle member.
func limitThreads(checks bool) {
	if checks {
		runtime.SetDefaultGOMAXPROCS()
		realtime.SetTimerSlack(preciseSlack)
		return
	}
	runtime.GOMAXPROCS(1)
	realtime.SetTimerSlack(relaxedSlack)
}

// Timer slack, in addition to the millisecond of the Go runtime.
const (
	preciseSlack = time.Millisecond
	relaxedSlack = 10 * time.Millisecond
)
