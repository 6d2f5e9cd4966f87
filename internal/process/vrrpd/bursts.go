package vrrpd

import (
	"slices"
	"time"

	"github.com/keepmesh/keepmesh/vrrp"
	"github.com/keepmesh/keepmesh/vrrp/speaker"
)

// Several reasons to announce can coincide: a holder that resumes after a stall has late timers, a
// gate that opens, and a successor's adverts to reject. Together they would exceed the rate at which
// a switch disables a port (ADR 20). So an instance announces one full set a second, and once more.
// Further sets are merged into one, which follows when the second is over.

const (
	// burstWindow is a second, and a margin for jitter.
	burstWindow = 1020 * time.Millisecond
	// defaultSet is keepalived's garp_master_repeat.
	defaultSet = 5
)

// bursts tracks the recent announcements of the instances.
type bursts struct {
	of   map[vrrp.InstanceID]*burst
	next vrrp.Instant // the first deferred set is due; 0: there is none
}

type burst struct {
	sent     []vrrp.Instant // one for each round within burstWindow
	deferred int            // rounds
}

// admit returns how many of the rounds may be sent now, and defers the others.
func (b *bursts) admit(now vrrp.Instant, id vrrp.InstanceID, cfg *vrrp.AnnounceConfig, rounds int) int {
	if cfg.Refresh > 0 && cfg.Refresh <= burstWindow {
		return rounds // more than a set a second is configured
	}
	x := b.of[id]
	if x == nil {
		if b.of == nil {
			b.of = map[vrrp.InstanceID]*burst{}
		}
		x = &burst{}
		b.of[id] = x
	}
	x.sent = slices.DeleteFunc(x.sent, func(at vrrp.Instant) bool { return now.Sub(at) >= burstWindow })
	limit := max(cfg.Repeat, cfg.LowerPrioRepeat, cfg.RefreshRepeat, defaultSet) + 1
	admitted := min(rounds, max(limit-len(x.sent), 0))
	for range admitted {
		x.sent = append(x.sent, now)
	}
	if admitted < rounds {
		x.deferred = max(x.deferred, rounds-admitted)
		b.next = sooner(b.next, x.dueAt())
	}
	return admitted
}

func (x *burst) dueAt() vrrp.Instant { return x.sent[len(x.sent)-1].Add(burstWindow) }

// due takes the deferred sets whose time has come.
func (b *bursts) due(now vrrp.Instant) (list []vrrp.Announce) {
	b.next = 0
	for id, x := range b.of {
		switch {
		case x.deferred == 0:
		case x.dueAt() <= now:
			list, x.deferred = append(list, vrrp.Announce{Instance: id, Repeat: x.deferred}), 0
		default:
			b.next = sooner(b.next, x.dueAt())
		}
	}
	return list
}

// forget drops released instances, whose next takeover must be announced at once.
func (b *bursts) forget(ids []vrrp.InstanceID) {
	for _, id := range ids {
		delete(b.of, id)
	}
}

// withinBurst returns the announcements that may be sent now. An instance that the gate keeps silent
// is announced when that opens.
func (p *process) withinBurst(list []vrrp.Announce) []vrrp.Announce {
	now, out := speaker.Now(), make([]vrrp.Announce, 0, len(list))
	for _, a := range list {
		i := p.lookup(a.Instance)
		if i == nil || p.gates.shut(i) {
			continue
		}
		a.Repeat = p.bursts.admit(now, a.Instance, &i.cfg.Announce, max(a.Repeat, 1))
		if a.Repeat > 0 {
			out = append(out, a)
		}
	}
	return out
}

func (p *process) announceDeferred(now vrrp.Instant) {
	p.announceInRounds(p.withinBurst(p.bursts.due(now)))
}
