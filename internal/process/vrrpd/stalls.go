package vrrpd

import (
	"cmp"
	"slices"
	"time"

	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/internal/fencing/timing"
	"github.com/keepmesh/keepmesh/internal/settings"
	"github.com/keepmesh/keepmesh/vrrp"
)

// minStall is the shortest delay that counts as a stall. Shorter ones are common on busy machines.
const minStall = 100 * time.Millisecond

// stallCheckInterval is how often the process wakes to detect stalls. A process that sleeps for a
// second would miss a pause of almost that length.
const stallCheckInterval = 200 * time.Millisecond

// stallWatch detects stalls of the process, for the stall history that decides how soon the node
// may be replaced.
type stallWatch struct {
	send func(*ipc.Message)
	next vrrp.Instant  // the next wake-up; 0: it does not wake the process
	over time.Duration // the stall after which VRRP's timers would replace this node
	// tolerated is the longest stall that the fastest timed failover_speed rides out; 0: there is none.
	tolerated time.Duration
	// excused is until when stalls are ignored, because a drill has caused them.
	excused vrrp.Instant
}

// update applies a configuration. Without leases it relies on late adverts alone, because the
// wake-ups would double the cost of an idle node.
func (w *stallWatch) update(now vrrp.Instant, cfg *settings.VRRP) {
	w.over, w.tolerated = 0, 0
	for _, i := range cfg.Instances {
		if t := timing.Speed(i.Speed).Tolerance(); t > 0 {
			w.tolerated = min(cmp.Or(w.tolerated, t), t)
		}
	}
	switch {
	case !slices.ContainsFunc(cfg.Instances, (*settings.Instance).Leases):
		w.next = 0
	case w.next == 0: // keep a running timer, so that a slow reload counts as a stall
		w.next = now.Add(stallCheckInterval)
	}
	for n := range cfg.Router.Instances {
		i := &cfg.Router.Instances[n]
		if silence := i.AdvertInterval * time.Duration(i.DownTimerAdverts); w.over == 0 || silence < w.over {
			w.over = silence
		}
	}
	if w.over == 0 { // a witness
		w.over = 3 * time.Second
	}
}

// observe is called whenever timers are served, with how late they were.
func (w *stallWatch) observe(now vrrp.Instant, late time.Duration) {
	if w.next != 0 && now >= w.next {
		late = max(late, now.Sub(w.next))
		w.next = now.Add(stallCheckInterval)
	}
	w.report(now, late)
}

func (w *stallWatch) report(now vrrp.Instant, lasted time.Duration) {
	if lasted < min(cmp.Or(w.tolerated, minStall), minStall) || now < w.excused {
		return
	}
	w.send(&ipc.Message{Stall: &ipc.Stall{At: time.Now().Add(-lasted), For: lasted, Over: lasted >= w.over}})
}

// excuse is called at the end of a drill's stall.
func (w *stallWatch) excuse(now vrrp.Instant) { w.excused = now.Add(time.Second) }
