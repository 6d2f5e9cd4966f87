package vrrpd

import (
	"fmt"
	"slices"

	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/internal/settings"
	"github.com/keepmesh/keepmesh/reasoncode"
	"github.com/keepmesh/keepmesh/vrrp"
)

// override changes the base priority and preemption of an instance until the next reload.
func (p *process) override(a *ipc.Override) {
	if !p.started || p.prepared != nil {
		return // a configuration is about to replace it
	}
	router := p.cfg.Router
	router.Instances = slices.Clone(router.Instances)
	for n := range router.Instances {
		i := &router.Instances[n]
		x, ok := p.overridden[i.Name]
		if i.Name == a.Instance {
			previous := int(i.Priority)
			if ok {
				previous = x.Priority
			}
			x, ok = *a, true
			if x.Priority == vrrp.Owner {
				x.Priority = previous // an override cannot make an instance the address owner
			}
			p.overridden[i.Name] = x
		}
		if ok {
			i.Priority, i.NoPreempt = uint8(x.Priority), x.NoPreempt
		}
	}
	plan, err := p.speaker.Prepare(router, p.packets)
	if err != nil {
		p.log.Error("cannot change the priority", "instance", a.Instance, "err", err)
		return
	}
	p.speaker.Commit(plan)
	p.log.Info(fmt.Sprintf("(%s) base priority %d, preemption %t: overridden until the next reload", a.Instance, a.Priority, !a.NoPreempt))
	p.event(reasoncode.PrioritySetBySNMP, a.Instance, fmt.Sprintf("base priority %d, preemption %t: set by SNMP, until the next reload", a.Priority, !a.NoPreempt))
}

// adjust applies priority overrides and handovers. All priorities change first, so that a node that
// hears one instance of a group resign does not hear old priorities for the others. The reply
// follows the resulting state changes.
func (p *process) adjust(a *ipc.Adjust) {
	for _, x := range a.Of {
		if i := p.named(x.Instance); i != nil {
			ev := &vrrp.Adjusted{Instance: i.id, Amount: x.Amount, Barred: x.Barred, Cause: x.Cause}
			if x.Spread {
				ev.Tracker = vrrp.SpreadTracker
			}
			i.changesLevel = (x.Spread || x.Amount == 0) && i.settings.Pool.Name != "" && !p.hasOperatorOverride(i)
			p.speaker.Inject(ev)
			i.changesLevel = false
		}
	}
	for _, name := range a.Leave {
		if i := p.named(name); i != nil {
			p.speaker.Inject(&vrrp.Revoke{Instance: i.id, Code: reasoncode.Handover, Reason: a.Cause})
		}
	}
	if a.Seq != 0 {
		p.send(&ipc.Message{Adjusted: &ipc.Adjusted{Seq: a.Seq}})
	}
}

// awaitConnections defers preemption while this node has no copy of the holder's connections.
func (p *process) awaitConnections(isWaiting bool) {
	if isWaiting {
		p.speaker.Vetoes.DeferPreemption(settings.PreemptionDeferral)
	} else {
		p.speaker.Vetoes.DeferPreemption(0)
	}
}

func (p *process) hasOperatorOverride(i *instance) bool {
	view, _ := p.speaker.Instance(i.id)
	return slices.ContainsFunc(view.Contributions, func(c vrrp.Contribution) bool { return c.ID == vrrp.OperatorTracker })
}

func (p *process) named(name string) *instance {
	for _, i := range p.instances {
		if i != nil && i.cfg.Name == name {
			return i
		}
	}
	return nil
}
