package balance

import (
	"github.com/keepmesh/keepmesh/checks"
	"github.com/keepmesh/keepmesh/internal/notify"
	"github.com/keepmesh/keepmesh/internal/restart"
	"github.com/keepmesh/keepmesh/internal/util/xslices"
)

// HandOver stops the checks and returns the state for a successor, or nil if nothing is balanced.
// The kernel's table, the sync daemons and the firewall marks stay, and no script runs.
func (b *Balancer) HandOver() (saved *restart.Balancer) {
	b.stopped.Do(func() {
		b.do(func() {
			b.quit = true
			b.saver.check(b.saver.save(b))
			if b.started {
				saved = b.save()
			}
		})
		b.prober.Close()
	})
	return saved
}

// Settle returns once the kernel has been updated, and the resulting scripts have been started.
func (b *Balancer) Settle() <-chan struct{} {
	done := make(chan struct{})
	if !b.do(func() { b.table.after(func() { close(done) }) }) {
		return b.ended
	}
	return done
}

func (b *Balancer) save() *restart.Balancer {
	saved := &restart.Balancer{Planner: b.planner.Save()}
	for _, n := range b.plan.checks.Numbers {
		if s, ok := b.machine.State(n); ok && s.HasRun {
			saved.Checkers = append(saved.Checkers, restart.Checker{ID: s.ID, Up: s.Up, WeightMode: s.Weight.Mode, Weight: s.Weight.Value, Reason: s.Reason})
		}
	}
	return saved
}

// inheritResults gives the checkers of the first plan the results of the predecessor.
func (b *Balancer) inheritResults(saved []restart.Checker) {
	byID := make(map[string]*restart.Checker, len(saved))
	for n := range saved {
		byID[saved[n].ID] = &saved[n]
	}
	for _, n := range b.plan.checks.Numbers {
		if c := byID[b.slots[n].id]; c != nil {
			b.machine.Inherit(n, c.Up, checks.Weight{Mode: c.WeightMode, Value: c.Weight}, c.Reason)
		}
	}
}

// Servers returns the states of all real and virtual servers, as notify FIFOs get them.
func (b *Balancer) Servers() (list []notify.Server) {
	b.do(func() {
		if !b.started {
			return
		}
		all := b.planner.Status()
		for i := range all {
			names := &b.plan.made.Virtual[i]
			for r := range xslices.Refs(all[i].Reals) {
				list = append(list, notify.Server{Real: names.RealName(r.Config), Virtual: names.Name, Up: r.Alive})
			}
			list = append(list, notify.Server{Virtual: names.Name, Up: all[i].QuorumUp})
		}
	})
	return list
}
