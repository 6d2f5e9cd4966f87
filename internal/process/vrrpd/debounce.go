package vrrpd

import (
	"log/slog"
	"time"

	"github.com/keepmesh/keepmesh/internal/restart"
	"github.com/keepmesh/keepmesh/netif"
	"github.com/keepmesh/keepmesh/vrrp"
	"github.com/keepmesh/keepmesh/vrrp/speaker"
)

// debounce implements interface_up_down_delays: a change of link state counts only once it has
// lasted. An interface that comes up for the first time, or is deleted, counts at once.
type debounce struct {
	log     *slog.Logger
	seenUp  map[int]bool
	pending map[int]pendingLink
}

// pendingLink is a state that has not lasted long enough yet.
type pendingLink struct {
	up, adminUp bool
	at          vrrp.Instant // when it counts
}

func newDebounce(log *slog.Logger) *debounce {
	return &debounce{log: log, seenUp: map[int]bool{}, pending: map[int]pendingLink{}}
}

// hold keeps the old state in l while a change has not yet lasted for delay.
func (d *debounce) hold(old, l *netif.Link, delay time.Duration) {
	switch {
	case old.Up == l.Up:
		if _, waits := d.pending[l.Index]; waits {
			delete(d.pending, l.Index)
			d.log.Info("interface flap shorter than its delay, ignored", "iface", l.Name, "up", l.Up)
		}
	case delay > 0 && d.seenUp[l.Index]:
		x, waits := d.pending[l.Index]
		if !waits {
			x.at = speaker.Now().Add(delay)
			d.log.Info("interface state changed, waiting for its delay", "iface", l.Name, "up", l.Up, "delay", delay)
		}
		x.up, x.adminUp = l.Up, l.AdminUp
		d.pending[l.Index] = x
		l.Up, l.AdminUp = old.Up, old.AdminUp
	default:
		delete(d.pending, l.Index)
	}
	d.seenUp[l.Index] = d.seenUp[l.Index] || l.Up
}

// forget drops the state of a deleted interface.
func (d *debounce) forget(index int) {
	delete(d.seenUp, index)
	delete(d.pending, index)
}

func (d *debounce) deadline() (first vrrp.Instant) {
	for _, x := range d.pending {
		first = sooner(first, x.at)
	}
	return first
}

// delaysDue applies the link changes that have lasted long enough.
func (p *process) delaysDue(now vrrp.Instant) {
	changed := false
	for index, x := range p.debounce.pending {
		if x.at > now {
			continue
		}
		delete(p.debounce.pending, index)
		l := p.links[index]
		if l == nil {
			continue
		}
		l.Up, l.AdminUp = x.up, x.adminUp
		p.debounce.seenUp[index] = p.debounce.seenUp[index] || x.up
		p.logLinkState(l.Name, l.Up)
		if l.Up {
			p.linksUp = append(p.linksUp, l.Name)
		}
		changed = true
	}
	if changed {
		p.repair()
		p.publishLinks()
	}
}

// hasDelays reports whether a change of an interface has to last before it counts.
func (p *process) hasDelays(dev string) bool {
	return p.delayOf(dev, false) > 0 || p.delayOf(dev, true) > 0
}

// saveDelays returns the states that count for the interfaces with delays, for a successor.
func (p *process) saveDelays() (saved []restart.Link) {
	for index, l := range p.links {
		if p.hasDelays(l.Name) {
			saved = append(saved, restart.Link{
				Index: index, Up: l.Up, AdminUp: l.AdminUp, SeenUp: p.debounce.seenUp[index], ChangeAt: p.debounce.pending[index].at,
			})
		}
	}
	return saved
}

// inheritDelays continues the running delays of a predecessor, and starts one for each interface that
// has changed since.
func (p *process) inheritDelays(state *restart.VRRP) {
	for _, was := range state.Links {
		l := p.links[was.Index]
		if l == nil {
			continue
		}
		p.debounce.seenUp[l.Index] = was.SeenUp
		if was.ChangeAt != 0 {
			p.debounce.pending[l.Index] = pendingLink{at: was.ChangeAt}
		}
		p.debounce.hold(&netif.Link{Up: was.Up, AdminUp: was.AdminUp}, l, p.delayOf(l.Name, l.Up))
	}
}
