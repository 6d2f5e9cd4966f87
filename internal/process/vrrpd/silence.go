package vrrpd

import (
	"fmt"
	"log/slog"
	"time"

	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/reasoncode"
	"github.com/keepmesh/keepmesh/vrrp"
	"github.com/keepmesh/keepmesh/vrrp/speaker"
)

// The gate closes without this process, which may be frozen then. This file reports afterwards when
// a master's addresses went silent, and when they answer again. It decides nothing.

// maxSilenceEvents is how many instances get an event each. More share one, so that the report of a
// stall cannot cause the next.
const maxSilenceEvents = 32

// silentFor returns for how long the gate has silenced a master, or 0. A damaged gate proves nothing.
func (g *gates) silentFor(now vrrp.Instant, i *instance) time.Duration {
	if !i.holding || g.failed != "" || len(g.faults) > 0 {
		return 0
	}
	return g.deadlines().SilentFor(now, g.holder(i))
}

// noteSilence reports a silence of the instance that is still unreported. Call it before its deadline
// in the gate changes.
func (p *process) noteSilence(now vrrp.Instant, i *instance) {
	if !i.silenced && p.gates.silentFor(now, i) > 0 {
		p.reviewSilences()
	}
}

// reviewSilences reports the masters that went silent or answer again, and schedules the next review.
func (p *process) reviewSilences() {
	now, wall := speaker.Now(), time.Now()
	var silenced, resumed []ipc.Event
	p.silenceCheckAt = 0
	for _, i := range p.instances {
		if i == nil || !i.holding {
			continue
		}
		silence := p.gates.silentFor(now, i)
		switch {
		case silence > 0 && !i.silenced:
			silenced = append(silenced, i.silenceEvent(now, wall.Add(-silence)))
		case silence == 0 && i.silenced:
			resumed = append(resumed, ipc.Event{At: wall, Code: reasoncode.AddressesResumed, Instance: i.cfg.Name, Text: "its addresses answer again"})
		}
		i.silenced = silence > 0
		if i.silenced {
			p.silenceCheckAt = now
		} else if i.leases {
			p.silenceCheckAt = sooner(p.silenceCheckAt, i.leased)
		}
	}
	p.reportSilences(slog.LevelWarn, silenced)
	p.reportSilences(slog.LevelInfo, resumed)
}

func (i *instance) silenceEvent(now vrrp.Instant, since time.Time) ipc.Event {
	text := "its addresses went silent, because this node sent no advert in time"
	if i.leaseExpired(now) {
		text = "fenced; its addresses went silent when its lease expired"
	}
	return ipc.Event{At: since, Code: reasoncode.AddressesSilenced, Instance: i.cfg.Name, Text: text}
}

func (i *instance) leaseExpired(now vrrp.Instant) bool {
	return i.leases && i.leased != 0 && i.leased <= now
}

func (p *process) reportSilences(level slog.Level, list []ipc.Event) {
	if len(list) > maxSilenceEvents {
		list[0].Text += fmt.Sprintf(" (likewise for %d more instances)", len(list)-1)
		list = list[:1]
	}
	for _, e := range list {
		p.log.Log(p.ctx, level, e.Text, "instance", e.Instance, "at", e.At.Format("2006-01-02T15:04:05.000Z07:00"))
		p.send(&ipc.Message{Event: &e})
	}
}
