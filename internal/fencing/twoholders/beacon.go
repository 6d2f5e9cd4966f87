package twoholders

import (
	"time"

	"github.com/keepmesh/keepmesh/vrrp"
)

const (
	// minBeaconGap and beaconCost, times the number of instances, bound the rate of extra adverts.
	minBeaconGap, beaconCost = 25 * time.Millisecond, time.Millisecond
	// beaconTime outlasts the reboot of a switch.
	beaconTime = 5 * time.Minute
)

// Beacon times the extra adverts of a successor that is cut off. When the LAN heals, it answers beside the
// real holder until the two meet, and resets each client that it draws. Adverts need no ARP, so they make
// that meeting sooner than the peer link could. The zero value is idle.
type Beacon struct {
	next, until vrrp.Instant
	gap         time.Duration
}

// Set starts the adverts unless they have been started, or stops them. instances is how many the node has.
func (b *Beacon) Set(now vrrp.Instant, on bool, instances int) {
	switch {
	case !on:
		*b = Beacon{}
	case b.until == 0:
		b.gap = max(minBeaconGap, time.Duration(instances)*beaconCost)
		b.next, b.until = now.Add(b.gap), now.Add(beaconTime)
	}
}

// Deadline returns when the next advert is due, or 0.
func (b *Beacon) Deadline() vrrp.Instant { return b.next }

// Sent records that advert.
func (b *Beacon) Sent(now vrrp.Instant) {
	b.next = now.Add(b.gap)
	if now >= b.until {
		b.next = 0
	}
}
