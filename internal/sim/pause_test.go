package sim

import (
	"time"

	"github.com/keepmesh/keepmesh/internal/fencing/lease"
)

// pause stalls a whole machine, as a hypervisor does when it migrates it or gives it no CPU.
// Incoming packets are queued. If clock is true, the machine's clocks stop too, so it does not
// notice the pause.
func (n *node) pause(d time.Duration, clock bool) {
	c := n.cluster
	if !n.up || n.paused > c.now {
		return
	}
	c.log("%s stands still for %v", n.Name, d)
	n.paused = c.now + d
	n.stalled, n.lateUntil = max(n.stalled, n.paused), max(n.lateUntil, n.paused+expiryDelay)
	if clock { // it still trusts the rest of its lease
		n.lateUntil += lease.Promise(lease.MaxDuration)
	}
	c.held.changed(n)
	life := n.life
	c.at(n.paused, func() {
		if n.life != life {
			return // it was restarted meanwhile
		}
		if clock {
			n.base -= time.Duration(float64(d) * n.rate)
		}
		c.held.changed(n)
	})
}
