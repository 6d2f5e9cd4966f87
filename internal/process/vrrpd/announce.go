package vrrpd

import (
	"fmt"
	"log/slog"
	"net/netip"
	"time"

	"github.com/keepmesh/keepmesh/netif"
	"github.com/keepmesh/keepmesh/reasoncode"
	"github.com/keepmesh/keepmesh/vrrp"
	"github.com/keepmesh/keepmesh/vrrp/speaker"
)

// announceRound collects one round of gratuitous ARP and NA by interface, so that those of many
// instances take one system call. Its memory is reused.
type announceRound struct {
	*netif.Announcer
	log   *slog.Logger
	devs  []string
	byDev map[string]*batch
}

// batch is what one interface announces in a round.
type batch struct {
	of   []*instance // parallel to vips: the instance of each address
	vips []netip.Addr
}

func (r *announceRound) add(i *instance, dev string, vips []netip.Addr) {
	s := r.byDev[dev]
	if s == nil {
		s = &batch{}
		r.byDev[dev] = s
	}
	if len(s.vips) == 0 {
		r.devs = append(r.devs, dev)
	}
	for _, vip := range vips {
		s.of, s.vips = append(s.of, i), append(s.vips, vip)
	}
}

// send sends the collected announcements.
func (r *announceRound) send() {
	for _, dev := range r.devs {
		s := r.byDev[dev]
		r.sendOn(dev, s.of, s.vips)
		s.of, s.vips = s.of[:0], s.vips[:0]
	}
	r.devs = r.devs[:0]
}

// sendOn announces addresses on one interface at once. of is parallel to vips.
func (r *announceRound) sendOn(dev string, of []*instance, vips []netip.Addr) {
	failed, first := 0, 0
	errs := r.GratuitousARP(dev, vips)
	for n, err := range errs {
		if err == nil {
			of[n].garp++
			continue
		}
		failed++
		if failed == 1 {
			first = n
		}
	}
	if failed > 0 {
		r.log.Warn("cannot send gratuitous ARP", "instance", of[first].cfg.Name, "iface", dev, "err", errs[first], "addresses", failed)
	}
}

// Announce implements speaker.Host. It sends one round now, and the repeats when the loop is idle.
func (p *process) Announce(list []vrrp.Announce) {
	for _, a := range p.withinBurst(list) {
		i := p.instances[a.Instance]
		p.collect(i, i.byIf)
		a.Repeat--
		if a.Repeat > 0 {
			p.backlog.repeats = append(p.backlog.repeats, a)
		}
	}
	p.sendRound()
}

// announceInRounds announces the addresses of masters, each Repeat times. Each round covers all of
// them.
func (p *process) announceInRounds(list []vrrp.Announce) {
	for turn, more := 0, len(list) > 0; more; turn++ {
		more = false
		for n := range list {
			if i := p.lookup(list[n].Instance); i != nil && i.holding && turn < list[n].Repeat {
				p.collect(i, i.byIf)
				more = true
			}
		}
		p.sendRound()
	}
}

// announce announces some addresses of one instance, repeat times.
func (p *process) announce(i *instance, at addressesByDev, repeat int) {
	for range repeat {
		p.collect(i, at)
		p.sendRound()
	}
}

// collect adds addresses to the current round, or to a rate limiter's queue if their interface has
// one.
func (p *process) collect(i *instance, at addressesByDev) {
	if p.gates.shut(i) || (i.silenced && i.leaseExpired(speaker.Now())) {
		return
	}
	for _, on := range i.withoutAwaited(p.planner, at) {
		dev, vips := on.dev, on.vips
		below := p.virtuals.base(dev)
		four, six := p.limiters.of(&p.cfg, below, false), p.limiters.of(&p.cfg, below, true)
		if four == nil && six == nil {
			p.announcements.add(i, dev, vips)
			continue
		}
		for n, a := range vips {
			x := four
			if a.Is6() {
				x = six
			}
			if x == nil {
				p.announcements.add(i, dev, vips[n:n+1])
				continue
			}
			x.add(queued{i.id, dev, a})
		}
	}
}

// sendRound sends the collected round, and whatever the rate limiters allow.
func (p *process) sendRound() {
	p.announcements.send()
	p.sendPaced(speaker.Now())
}

// announceAgain schedules the second set of announcements for addresses that a reload has added.
func (p *process) announceAgain(gained []gain) {
	for _, g := range gained {
		if len(g.announce) > 0 {
			p.speaker.Inject(&vrrp.AddressesAdded{Instance: g.of.id})
		}
	}
}

// announceSource announces the source address of a unicast instance that is back from FAULT. A
// master whose ARP cache has lost it retries only once a second, and cannot send it adverts
// meanwhile. The instance would take that for the master's death.
func (p *process) announceSource(i *instance) {
	v, _ := p.speaker.Instance(i.id)
	if !i.cfg.Key.Unicast || i.settings.Base == "" || !v.Source.IsValid() {
		return
	}
	dev := p.virtuals.base(i.cfg.Key.Interface)
	if err := p.announcements.GratuitousARP(dev, []netip.Addr{v.Source})[0]; err != nil {
		p.log.Warn("cannot send gratuitous ARP for the source address", "instance", i.cfg.Name, "iface", dev, "err", err)
	}
}

// sendPaced sends the queued announcements that are due. It drops those for addresses that the
// instance no longer holds, because a late announcement would pull traffic from the new master. It
// also drops those that the gate blocks, which are all announced when it opens.
func (p *process) sendPaced(now vrrp.Instant) {
	p.limiters.send(now, func(q queued) bool {
		i := p.lookup(q.of)
		if i == nil || !i.holding || !i.owns(q.vip) || p.gates.shut(i) {
			return false
		}
		p.announcements.sendOn(q.dev, []*instance{i}, []netip.Addr{q.vip})
		return true
	})
}

// announcement returns the action that announces all addresses, as often as configured.
func (i *instance) announcement() vrrp.Announce {
	return vrrp.Announce{Instance: i.id, Repeat: max(i.cfg.Announce.Repeat, 1)}
}

// announceAfterStall announces the addresses of masters whose backups may have timed out during a
// stall. Addresses that the gate has silenced are announced when it opens. Announcing a thousand
// addresses can itself make timers late, so further stalls within calmTime are handled after it.
func (p *process) announceAfterStall(now vrrp.Instant, late time.Duration) {
	p.lateBy = max(p.lateBy, late)
	if now < p.lateUntil {
		return
	}
	late, p.lateBy = p.lateBy, 0
	var list []vrrp.Announce
	for _, i := range p.instances {
		if i == nil || !i.holding {
			continue
		}
		backupsTimedOut := late >= i.cfg.AdvertInterval*time.Duration(max(i.cfg.DownTimerAdverts, 1))
		if backupsTimedOut || p.gates.shut(i) {
			list = append(list, i.announcement())
		}
	}
	if len(list) == 0 {
		return
	}
	p.lateUntil = now.Add(calmTime)
	p.log.Warn("timers were late: sending gratuitous ARP again", "instances", len(list), "late", late.Round(time.Millisecond))
	of, whose := p.instances[list[0].Instance].cfg.Name, "its addresses"
	if len(list) > 1 {
		of, whose = "", fmt.Sprintf("the addresses of %d instances", len(list))
	}
	p.event(reasoncode.Reannounced, of, fmt.Sprintf("timers were late by %s, sending gratuitous ARP again for %s", late.Round(time.Millisecond), whose))
	p.Announce(list)
}

// announceExtra implements garp_extra_if: a periodic announcement on interfaces that carry no
// adverts, whose MAC addresses switches would otherwise forget. A reload calls it to start the
// timers.
func (p *process) announceExtra(now vrrp.Instant) {
	p.extraAt = 0
	for _, i := range p.instances {
		if i == nil || i.settings.ExtraIf <= 0 {
			continue
		}
		if i.extraAt == 0 {
			i.extraAt = now.Add(i.settings.ExtraIf)
		}
		if i.extraAt <= now {
			i.extraAt = now.Add(i.settings.ExtraIf)
			if i.holding {
				p.announce(i, p.extraInterfaces(i), 1)
			}
		}
		p.extraAt = sooner(p.extraAt, i.extraAt)
	}
}

func (p *process) extraInterfaces(i *instance) (out addressesByDev) {
	for _, x := range i.byIf {
		_, virtual := p.virtuals.wanted[x.dev]
		wanted := x.dev != i.cfg.Key.Interface && (virtual || i.settings.ExtraIfAll)
		if l := p.planner.Link(x.dev); wanted && l != nil && l.Up {
			out = append(out, x)
		}
	}
	return out
}
