package lanprobe

import (
	"time"

	"github.com/keepmesh/keepmesh/vrrp"
)

// On a LAN that loses single packets, a few unanswered probes mean little. This file recognises such
// a LAN by its lost adverts and lease messages.

// lossyFor is the time within which two lost adverts mark a LAN as lossy. One does so for a quarter
// of it.
const lossyFor = 2 * time.Minute

// NoteAdvert takes an advert from the peer link, and finds out whether the LAN has lost single copies
// of the previous ones. lanGap is the time between the last two copies on the LAN; 0: none is new.
func (m *Machine) NoteAdvert(now vrrp.Instant, in *Instance, interval, lanGap time.Duration) {
	a := &in.address
	steady := now.Sub(a.meshAt) < interval*3/2
	oneOrTwoLost := lanGap > interval*3/2 && lanGap < interval*7/2
	a.meshAt = now
	if steady && oneOrTwoLost {
		m.noteLoss(now, in, interval)
	}
}

// NoteLoss records that the LAN of the instance has lost single lease messages. They are more
// frequent than adverts, and so show sooner that loss has begun.
func (m *Machine) NoteLoss(now vrrp.Instant, in *Instance) { m.noteLoss(now, in, in.Interval) }

// noteLoss counts one loss per interval, because all instances notice the same interruption.
func (m *Machine) noteLoss(now vrrp.Instant, in *Instance, interval time.Duration) {
	if f := m.lanOf(in.Dev).of(in.Family); now.Sub(f.losses[1]) > interval {
		f.losses = [2]vrrp.Instant{f.losses[1], now}
	}
}

// lossy reports whether the LAN of the instance has lately lost single packets, so that a few unanswered
// probes mean little.
func (m *Machine) lossy(now vrrp.Instant, in *Instance) bool {
	losses := m.lanOf(in.Dev).of(in.Family).losses
	return losses[0] != 0 && now.Sub(losses[0]) < lossyFor || losses[1] != 0 && now.Sub(losses[1]) < lossyFor/4
}

// NoteQuery takes the query of a backup that has missed adverts of this holder. If it came over the same
// LAN, that LAN is not dead, and loss is the likely cause.
func (m *Machine) NoteQuery(now vrrp.Instant, in *Instance, overLAN bool) {
	switch f := m.lanOf(in.Dev).of(in.Family); {
	case overLAN:
		f.queried = [2]vrrp.Instant{now, now}
	case now.Sub(f.queried[1]) > 2*in.Interval:
		f.queried = [2]vrrp.Instant{f.queried[1], now}
	}
}

// flaky reports whether backups have missed adverts of this holder although its LAN was not dead.
func (m *Machine) flaky(now vrrp.Instant, in *Instance) bool {
	earlier := m.lanOf(in.Dev).of(in.Family).queried[0]
	return earlier != 0 && now.Sub(earlier) < lossyFor || m.lossy(now, in)
}
