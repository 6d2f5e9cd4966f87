package vrrpd

import (
	"time"

	"github.com/keepmesh/keepmesh/netif"
	"github.com/keepmesh/keepmesh/vrrp"
	"github.com/keepmesh/keepmesh/vrrp/speaker"
)

// Virtual interfaces need certain sysctl settings, and the master would go silent if a hardening
// script or `sysctl --system` reset them. The kernel reports only changes of rp_filter, so the
// others are polled, a few interfaces at a time.
const (
	settingsSettle = 50 * time.Millisecond // a script sets many in a row
	settingsEvery  = 10 * time.Second
	settingsBatch  = 8 // interfaces per check
)

// settingsChanged schedules a check soon.
func (x *virtuals) settingsChanged() {
	if len(x.order) > 0 && x.checkAt == 0 {
		x.checkAt = speaker.Now().Add(settingsSettle)
	}
}

// settingsWhenAwake schedules the periodic check if it is overdue. It has no timer of its own, so
// that it never wakes the process.
func (x *virtuals) settingsWhenAwake(now vrrp.Instant) {
	if len(x.order) > 0 && x.nextCheck <= now {
		x.checkAt = now
	}
}

// settingsDue runs the check, unless the process is stopping and restores the settings anyway.
func (p *process) settingsDue(now vrrp.Instant) {
	p.virtuals.checkAt, p.virtuals.nextCheck = 0, now.Add(settingsEvery)
	if !p.stopping {
		p.virtuals.checkSettings()
	}
}

// checkSettings checks the settings of the next few interfaces.
func (x *virtuals) checkSettings() {
	for range min(settingsBatch, len(x.order)) {
		x.checked = (x.checked + 1) % len(x.order)
		x.restoreSettings(x.order[x.checked])
	}
}

// restoreSettings restores the settings of one interface, if another program has changed them.
func (x *virtuals) restoreSettings(name string) {
	v, wanted := x.wanted[name]
	object := "A kernel setting of " + name
	if !wanted || x.planner.Link(name) == nil || x.errors[name] != "" ||
		x.backoff.delays(speaker.Now(), object, func() { x.restoreSettings(name) }) {
		return
	}
	restored := false
	x.kernel.do(func(_ *netif.Kernel, sysctls *netif.Sysctls) {
		before := sysctls.Writes()
		sysctls.Mend(v)
		restored = sysctls.Writes() != before
	})
	if restored {
		x.backoff.record(speaker.Now(), object)
	}
}
