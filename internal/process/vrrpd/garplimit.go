package vrrpd

import (
	"net/netip"
	"time"

	"github.com/keepmesh/keepmesh/internal/settings"
	"github.com/keepmesh/keepmesh/vrrp"
	"github.com/keepmesh/keepmesh/vrrp/speaker"
)

// garpLimiters rate-limit announcements. Interfaces without an interval bypass them.
type garpLimiters struct {
	byKey map[limiterKey]*garpLimiter
}

// limiterKey identifies a limiter: by its garp_group, counted from 1, or else by its interface.
type limiterKey struct {
	group int
	dev   string
	six   bool
}

// garpLimiter enforces garp_interval or gna_interval for one interface or one garp_group.
type garpLimiter struct {
	gap   time.Duration
	next  vrrp.Instant // the earliest time for the next announcement
	queue []queued
}

// queued is an announcement that waits for its turn.
type queued struct {
	of  vrrp.InstanceID
	dev string
	vip netip.Addr
}

// gapOf returns the limiter for addresses on dev and its interval, which is 0 if there is no limit.
func gapOf(cfg *settings.VRRP, dev string, six bool) (limiterKey, time.Duration) {
	key := limiterKey{dev: dev, six: six}
	garp, gna := cfg.GARPInterval, cfg.GNAInterval
	for n := range cfg.GARPGroups {
		if g := &cfg.GARPGroups[n]; g.Has(dev) {
			key.group, key.dev = n+1, ""
			garp, gna = g.GARPInterval, g.GNAInterval
			break
		}
	}
	if six {
		return key, gna
	}
	return key, garp
}

// of returns the limiter for dev, which must not be a virtual interface, or nil if there is no
// limit.
func (x *garpLimiters) of(cfg *settings.VRRP, dev string, six bool) *garpLimiter {
	key, gap := gapOf(cfg, dev, six)
	if gap <= 0 {
		return nil
	}
	p := x.byKey[key]
	if p == nil {
		p = &garpLimiter{}
		x.byKey[key] = p
	}
	p.gap = gap
	return p
}

func (p *garpLimiter) add(q queued) {
	if len(p.queue) == 0 {
		p.next = max(p.next, speaker.Now())
	}
	p.queue = append(p.queue, q)
}

// send sends the announcements that are due. One that announce skips does not use up an interval.
func (x *garpLimiters) send(now vrrp.Instant, announce func(queued) (sent bool)) {
	for _, p := range x.byKey {
		for len(p.queue) > 0 && p.next <= now {
			q := p.queue[0]
			p.queue = p.queue[1:]
			if announce(q) {
				p.next = speaker.Now().Add(p.gap)
			}
		}
		if len(p.queue) == 0 {
			p.queue = nil
		}
	}
}

// deadline returns when the next announcement is due, or 0.
func (x *garpLimiters) deadline() (first vrrp.Instant) {
	for _, p := range x.byKey {
		if len(p.queue) > 0 {
			first = sooner(first, p.next)
		}
	}
	return first
}

// AnnouncingUntil implements fencing.Pacer.
func (p *process) AnnouncingUntil(dev string, six bool) vrrp.Instant {
	x := p.limiters.of(&p.cfg, p.virtuals.base(dev), six)
	if x == nil {
		return 0
	}
	return x.next.Add(time.Duration(len(x.queue)) * x.gap)
}

// limiterStatus returns the longer interval of an interface's two limiters, and whether either has
// a queue.
func (p *process) limiterStatus(dev string) (gapMS int64, announcing bool) {
	for _, six := range []bool{false, true} {
		key, gap := gapOf(&p.cfg, dev, six)
		x := p.limiters.byKey[key]
		gapMS = max(gapMS, gap.Milliseconds())
		announcing = announcing || x != nil && len(x.queue) > 0
	}
	return gapMS, announcing
}
