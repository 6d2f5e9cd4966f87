package vrrpd

import (
	"time"

	"github.com/keepmesh/keepmesh/internal/util/realtime"
	"github.com/keepmesh/keepmesh/netif/plan"
	"github.com/keepmesh/keepmesh/vrrp"
	"github.com/keepmesh/keepmesh/vrrp/speaker"
)

// holdRetry is how long an instance waits before it retries after the kernel refused all its
// addresses.
const holdRetry = 10 * time.Second

// Hold implements speaker.Host. It adds the addresses of all instances in as few system calls as
// possible, then the routes, then the rules. It reports the instances that got no address at all.
func (p *process) Hold(ids []vrrp.InstanceID, failed func(vrrp.HoldFailed)) {
	p.tasks.Inline(func() { p.hold(ids, failed) })
}

func (p *process) hold(ids []vrrp.InstanceID, failed func(vrrp.HoldFailed)) {
	owners := p.owners[:0]
	now := speaker.Now()
	for _, id := range ids {
		i := p.instances[id]
		i.holding, i.awaits, i.overlapEnd = true, nil, 0
		i.defence.TookOver(now)
		i.disruption = disruption{}
		p.firewall.block(i)
		if !i.continues { // otherwise its lease may not cover all addresses, and gain adds the others
			owners = append(owners, plan.ID(id))
		}
	}
	p.owners = owners
	p.claims.stale, p.ports.stale = true, true
	for _, id := range ids {
		p.gates.open(p.instances[id])
	}
	c := p.planner.Hold(owners...)
	for _, r := range p.apply(c) {
		i, asked := p.instances[r.of], 0
		for _, of := range c.AddOf {
			if of == r.of {
				asked++
			}
		}
		switch {
		case r.addresses > 0 && r.addresses == asked:
			failed(vrrp.HoldFailed{Instance: i.id, Reason: "no address could be added: " + r.first.Error(), Retry: holdRetry})
		case r.lacks != nil:
			i.lacks = "the kernel lacks a feature that the configuration needs: " + r.lacks.Error()
			failed(vrrp.HoldFailed{Instance: i.id, Reason: i.lacks, Retry: holdRetry})
			p.reportKernel(i)
		}
	}
}

// Release implements speaker.Host. It removes rules, then routes, then addresses, as keepalived
// does.
func (p *process) Release(ids []vrrp.InstanceID) { p.tasks.Inline(func() { p.release(ids) }) }

func (p *process) release(ids []vrrp.InstanceID) {
	p.backlog.forget(ids)
	p.bursts.forget(ids)
	owners := p.owners[:0]
	now := speaker.Now()
	released := make([]*instance, 0, len(ids))
	for _, id := range ids {
		i := p.instances[id]
		if !i.holding && i.sparesAddresses() {
			continue
		}
		p.noteSilence(now, i)
		i.silenced = false
		i.holding, i.awaits, i.overlapEnd = false, nil, 0
		i.defence.Released()
		p.stopHearingOwner(i)
		if p.resigned && p.cfg.KeepOnStop && !i.settings.Leases() {
			continue
		}
		owners = append(owners, plan.ID(id))
		released = append(released, i)
	}
	p.owners = owners
	p.claims.stale = true
	p.ports.released()
	p.apply(p.planner.Release(owners...))
	for _, i := range released {
		p.firewall.unblock(i)
	}
	p.gates.unguard(released...)
}

// reportKernel sets the tracker that says whether the kernel supports the instance's routes and
// rules. It is up until an attempt fails. It then stays down until the next reload, because each
// attempt would take the addresses from a node that works.
func (p *process) reportKernel(i *instance) {
	if len(i.settings.Routes)+len(i.settings.Rules) == 0 {
		return
	}
	p.track("kernel:"+i.cfg.Name, i.lacks)
}

// track sets a tracker: down with the given reason, or up if that is empty.
func (p *process) track(id, reason string) { p.speaker.Inject(trackerOf(id, reason)) }

func trackerOf(id, reason string) *vrrp.TrackerChanged {
	ev := &vrrp.TrackerChanged{ID: vrrp.TrackerID(id), State: vrrp.Up, Cause: reason}
	if reason != "" {
		ev.State = vrrp.Down
	}
	return ev
}

// Boost implements speaker.Host.
func (p *process) Boost() (done func()) {
	p.heap.dueAt = speaker.Now().Add(calmTime)
	return realtime.BoostTakeover()
}
