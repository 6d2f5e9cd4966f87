package takeover

import (
	"fmt"
	"math"
	"time"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/internal/util/clock"
)

// startupDelay returns for how long a daemon that starts now ignores adverts, and the keyword that
// causes it. c may be nil.
func startupDelay(c *config.Config, uptime time.Duration) (delay time.Duration, keyword string) {
	if c == nil || len(c.Instances) == 0 {
		return 0, ""
	}
	if afterBoot := c.Global.DelayAfterBoot - uptime; afterBoot > c.Global.StartupDelay {
		return afterBoot, "vrrp_delay_after_boot"
	}
	return c.Global.StartupDelay, "vrrp_startup_delay"
}

// awaitStartupDelay waits until the daemon that has just started can take over, or has exited. The
// operator switches the other host next, and a check that needs the address cannot pass earlier.
func (t takeover) awaitStartupDelay(c *config.Config) {
	delay, keyword := startupDelay(c, clock.SinceBoot())
	if delay <= 0 {
		return
	}
	fmt.Fprintf(t.out, "waiting %.0f s for %s, because this host cannot take over an address until then\n", math.Ceil(delay.Seconds()), keyword)
	for end := time.Now().Add(delay); time.Now().Before(end) && t.active(KeepalivedUnit); {
		time.Sleep(min(observeInterval, time.Until(end)))
	}
}
