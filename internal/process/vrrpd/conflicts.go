package vrrpd

import (
	"log/slog"
	"net/netip"

	"github.com/keepmesh/keepmesh/netif"
	"github.com/keepmesh/keepmesh/netif/plan"
	"github.com/keepmesh/keepmesh/reasoncode"
	"github.com/keepmesh/keepmesh/vrrp/speaker"
)

// lan identifies an interface and an address family.
type lan struct {
	dev string
	six bool
}

// claims detects address conflicts: it listens for other hosts that announce an address that this
// node holds.
type claims struct {
	log   *slog.Logger
	event func(code reasoncode.Code, instance, text string)
	loop  *speaker.Loop
	heard func(dev string, c netif.Claim)

	pendingUpdate // set when the held addresses or their interfaces change
	open          map[lan]*claimWatch
	lastError     string // the last error that was reported
}

// claimWatch listens on one interface.
type claimWatch struct {
	*netif.ClaimWatch
	index    int
	mac      netif.MAC
	watching bool // at least one address is being watched
}

// update watches exactly the addresses that are held now. A socket that is no longer needed stays
// open, with a filter that drops everything, until its interface disappears.
func (c *claims) update(instances []*instance, planner *plan.Planner) {
	c.pendingUpdate = pendingUpdate{}
	held := map[lan][]netip.Addr{}
	for _, i := range instances {
		if i == nil || !i.holding {
			continue
		}
		for _, x := range i.withoutAwaited(planner, i.byIf) {
			for _, vip := range x.vips {
				key := lan{x.dev, vip.Is6()}
				held[key] = append(held[key], vip)
			}
		}
	}
	for key, w := range c.open {
		l := planner.Link(key.dev)
		if l == nil || l.Index != w.index || l.HardwareAddr != w.mac {
			c.end(key, w)
		} else if w.watching && len(held[key]) == 0 {
			c.listen(key, w, nil)
		}
	}
	for key, vips := range held {
		l := planner.Link(key.dev)
		if l == nil || l.NoARP || l.Loopback {
			continue
		}
		w := c.open[key]
		if w == nil {
			opened, err := netif.NewClaimWatch(key.dev, key.six)
			if err != nil {
				c.reportError(key, err)
				continue
			}
			w = &claimWatch{ClaimWatch: opened, index: l.Index, mac: l.HardwareAddr}
			c.open[key] = w
			c.loop.Watch(w.FD(), func() { c.read(key, w) })
		}
		c.listen(key, w, vips)
	}
}

func (c *claims) listen(key lan, w *claimWatch, vips []netip.Addr) {
	w.watching = len(vips) > 0
	if err := w.Watch(vips); err != nil {
		c.reportError(key, err)
	}
}

// reportError reports that conflicts cannot be detected, once for each cause.
func (c *claims) reportError(key lan, err error) {
	if c.lastError != err.Error() {
		c.lastError = err.Error()
		c.log.Warn("cannot detect address conflicts", "iface", key.dev, "err", err)
		c.event(reasoncode.MonitoringUnavailable, "", "cannot detect address conflicts: "+err.Error())
	}
}

func (c *claims) end(key lan, w *claimWatch) {
	c.loop.Unwatch(w.FD())
	go w.Close()
	delete(c.open, key)
}

func (c *claims) read(key lan, w *claimWatch) {
	if err := w.Drain(func(claim netif.Claim) { c.heard(key.dev, claim) }); err != nil {
		c.end(key, w)
	}
}
