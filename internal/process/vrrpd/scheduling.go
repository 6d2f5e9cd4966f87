package vrrpd

import (
	"cmp"
	"context"
	"log/slog"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"github.com/keepmesh/keepmesh/internal/fencing/timing"
	"github.com/keepmesh/keepmesh/internal/settings"
	"github.com/keepmesh/keepmesh/internal/util/realtime"
)

// scheduling manages the process's scheduling policy, CPU affinity and memory locks. See package
// realtime for how the policy reaches all threads.
type scheduling struct {
	log    *slog.Logger
	name   realtime.Name
	cpus   []int
	raised int  // the real-time priority that late timers have raised it to; 0: none
	given  bool // it was started with a real-time policy
	budget realtime.Budget
	// ordinary is why the process does not take real-time scheduling by itself.
	ordinary string
	// lockedUsed and lockedProgram say what lockMemory has tried to lock. Nothing is unlocked again.
	lockedUsed, lockedProgram bool
}

// update applies the scheduling settings of a configuration.
func (s *scheduling) update(cfg *settings.VRRP) {
	if err := s.name.Set(cfg.ProcessName); err != nil {
		s.log.Warn("vrrp_process_name has no effect", "err", err)
	}
	s.realTime(cfg)
	s.lockMemory(cfg)
	if slices.Equal(cfg.CPUs, s.cpus) {
		return
	}
	if err := realtime.Pin(cfg.CPUs); err != nil {
		s.log.Warn("vrrp_cpu_affinity has no effect", "err", err)
		return
	}
	s.cpus = cfg.CPUs
}

// lockMemory keeps the loop from waiting for a disk in a page fault. The pages in use are always
// locked, which costs no memory. With short leases the whole program is, because one slow read
// would cost a healthy holder its address. The work is done beside the loop.
func (s *scheduling) lockMemory(cfg *settings.VRRP) {
	shortLeases := slices.ContainsFunc(cfg.Instances, func(i *settings.Instance) bool {
		return i.Leases() && timing.Speed(i.Speed) != timing.SpeedVRRP || timing.Speed(i.Speed).IsTimed()
	})
	if s.lockedUsed && (s.lockedProgram || !shortLeases) {
		return
	}
	s.lockedUsed, s.lockedProgram = true, shortLeases
	go func() {
		err, level := realtime.LockUsedMemory(), slog.LevelDebug
		if shortLeases {
			err, level = cmp.Or(err, realtime.LockProgram()), slog.LevelWarn
		}
		if err != nil {
			s.log.Log(context.Background(), level, "cannot lock memory, so memory pressure can stall this node and cause a failover", "err", err)
		}
	}()
}

// realTime turns automatic real-time scheduling on or off, as the configuration allows.
func (s *scheduling) realTime(cfg *settings.VRRP) {
	if s.raised > 0 {
		return
	}
	s.ordinary = cfg.NoRealTimeReason
	if s.ordinary != "" || cfg.RTPriority > 0 {
		if err := s.budget.End(); err != nil {
			s.log.Warn("cannot turn real-time scheduling off", "err", err)
		}
	}
	if s.budget.Begun() {
		return
	}
	// The guardian applies vrrp_rt_priority before the process starts, and a service manager may
	// set a policy too.
	attr, err := unix.SchedGetAttr(0, 0)
	s.given = err == nil && (attr.Policy == unix.SCHED_RR || attr.Policy == unix.SCHED_FIFO)
	if s.given || s.ordinary != "" {
		return
	}
	s.budget.OnChange = s.changed
	if err := s.budget.Begin(cfg.RTTimeMicros); err != nil {
		s.ordinary = err.Error()
		s.log.Info("no real-time scheduling, so high load may delay adverts", "err", err)
	}
}

// changed logs a change of the policy. It is called from another goroutine.
func (s *scheduling) changed(on bool) {
	if on {
		s.log.Info("real-time scheduling restored")
	} else {
		s.log.Warn(overspent + ": using normal scheduling until the load drops")
	}
}

const overspent = "the vrrp process needed more than a quarter of a processor"

// isRealTime reports whether the process has real-time scheduling, so that other programs cannot
// delay it, or else the reason.
func (s *scheduling) isRealTime() (yes bool, reason string) {
	if s.given || s.raised > 0 || s.budget.Now() {
		return true, ""
	}
	return false, cmp.Or(s.ordinary, overspent)
}

// raise raises the process by one real-time priority when a timer was served
// late by more than min_auto_priority_delay, up to max_auto_priority.
func (s *scheduling) raise(late time.Duration, cfg *settings.VRRP) {
	next := max(s.raised, cfg.RTPriority) + 1
	if next > cfg.MaxAutoPriority || late <= cfg.AutoPriorityDelay {
		return
	}
	if err := s.budget.End(); err != nil {
		s.log.Warn("cannot turn real-time scheduling off", "err", err)
	}
	s.raised = next
	if err := realtime.SetPriority(next, cfg.RTTimeMicros); err != nil {
		s.log.Warn("timers are late, and the real-time priority cannot be raised", "late", late, "priority", next, "err", err)
		s.raised = cfg.MaxAutoPriority // do not try again
		return
	}
	s.log.Info("timers were late: real-time priority raised", "late", late, "priority", next)
}
