package vrrpd

import (
	"math"

	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/netif/plan"
	"github.com/keepmesh/keepmesh/vrrp"
	"github.com/keepmesh/keepmesh/vrrp/speaker"
)

// overlap makes a backup accept traffic for an instance's addresses while a cloud provider moves
// them here. The provider delivers each packet to one node, so the holder can do the same. Nothing
// is advertised, announced or notified, and the gate shuts by itself if this process stalls.
func (p *process) overlap(o *ipc.Overlap) {
	i := p.named(o.Instance)
	if i == nil || i.holding || p.resigned || !i.settings.Cloud || i.settings.Leases() {
		return
	}
	renewal := i.overlapEnd != 0
	i.overlapEnd = speaker.Now().Add(o.For)
	p.overlapEnd = sooner(p.overlapEnd, i.overlapEnd)
	p.gates.deadlines().OpenUntil(i.overlapEnd, p.gates.holder(i))
	if renewal {
		return
	}
	p.log.Info("accepting traffic as a backup while the cloud provider moves the addresses here", "instance", i.cfg.Name)
	p.tasks.Inline(func() {
		p.firewall.block(i)
		p.apply(p.planner.Hold(plan.ID(i.id)))
	})
}

// overlapsDue ends the overlaps that were neither renewed nor followed by a takeover.
func (p *process) overlapsDue(now vrrp.Instant) {
	p.overlapEnd = 0
	var ended []vrrp.InstanceID
	for _, i := range p.instances {
		switch {
		case i == nil || i.overlapEnd == 0:
		case i.overlapEnd <= now:
			ended = append(ended, i.id)
		default:
			p.overlapEnd = sooner(p.overlapEnd, i.overlapEnd)
		}
	}
	if len(ended) > 0 {
		p.Release(ended)
	}
}

// endOverlaps ends all overlaps, before a reload or a stop.
func (p *process) endOverlaps() {
	if p.overlapEnd != 0 {
		p.overlapsDue(math.MaxInt64)
	}
}
