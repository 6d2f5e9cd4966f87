package vrrpd

import (
	"slices"

	"github.com/keepmesh/keepmesh/internal/util/backoff"
	"github.com/keepmesh/keepmesh/vrrp"
	"github.com/keepmesh/keepmesh/vrrp/speaker"
)

const (
	// rerunDelay lets a network manager finish, so that one reload runs the MASTER scripts once.
	rerunDelay = sourceGrace
	// maxRerunDelay limits the backoff for a script that causes the next repair itself.
	maxRerunDelay = repairWindow / 2
)

// rerun is the schedule for running a master's scripts again after a repair.
type rerun struct {
	at    vrrp.Instant // 0: none is pending
	last  vrrp.Instant
	count int // since the last pause of repairWindow
}

// schedule asks for a run, unless one is pending.
func (r *rerun) schedule(now vrrp.Instant) {
	if r.at != 0 {
		return
	}
	if now.Sub(r.last) > repairWindow {
		r.count = 0
	}
	r.at = max(now.Add(rerunDelay), r.last.Add(backoff.Delay(rerunDelay, maxRerunDelay, r.count)))
}

// isDue reports, once, that the time for a run has come.
func (r *rerun) isDue(now vrrp.Instant) bool {
	if r.at == 0 || r.at > now {
		return false
	}
	*r = rerun{last: now, count: r.count + 1}
	return true
}

// scheduleRerun makes the scripts and FIFOs of a repaired master, and of its sync group, get MASTER again.
func (p *process) scheduleRerun(repaired *instance) {
	unit := []vrrp.InstanceID{repaired.id}
	if repaired.groupSlot != 0 {
		for _, g := range p.speaker.Groups() {
			if slices.Contains(g.Members, repaired.id) {
				unit = g.Members
			}
		}
	}
	now := speaker.Now()
	for _, id := range unit {
		if i := p.lookup(id); i != nil && i.holding && i.settings.Scripts.Promote {
			i.disruption.rerun.schedule(now)
			p.rerunAt = sooner(p.rerunAt, i.disruption.rerun.at)
		}
	}
}

// rerunScripts starts the runs that are due. A source address that is still missing causes another one.
func (p *process) rerunScripts(now vrrp.Instant) {
	p.rerunAt = 0
	for _, i := range p.instances {
		if i == nil || !i.holding {
			continue
		}
		if i.disruption.rerun.isDue(now) && i.sourceLostAt == 0 {
			p.log.Info("running the MASTER scripts again after a repair", "instance", i.cfg.Name)
			p.Promote(i.id)
		}
		p.rerunAt = sooner(p.rerunAt, i.disruption.rerun.at)
	}
}
