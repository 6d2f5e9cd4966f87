package vrrpd

import (
	"time"

	"github.com/keepmesh/keepmesh/netif"
	"github.com/keepmesh/keepmesh/vrrp"
	"github.com/keepmesh/keepmesh/vrrp/speaker"
)

// beatInterval is how often keepalived polls the carrier.
const beatInterval = time.Second

// linkbeat polls drivers for their carrier (linkbeat_interfaces), for cards whose driver does not
// report its loss. The kernel's own notifications still count, and at once.
type linkbeat struct {
	ask    func(dev string, m netif.CarrierMethod) (bool, netif.CarrierMethod, error)
	method map[string]netif.CarrierMethod // by interface: the method that has worked
	silent map[string]bool                // interfaces whose driver has no carrier
	next   vrrp.Instant                   // the next poll; 0: no interface is polled
}

func newLinkbeat(ask func(string, netif.CarrierMethod) (bool, netif.CarrierMethod, error)) *linkbeat {
	return &linkbeat{ask: ask, method: map[string]netif.CarrierMethod{}, silent: map[string]bool{}}
}

// configure starts polling the interfaces of a configuration.
func (b *linkbeat) configure(polled map[string]string) {
	clear(b.method)
	clear(b.silent)
	b.next = 0
	for dev, m := range polled {
		b.method[dev] = netif.CarrierMethod(m)
		b.next = speaker.Now()
	}
}

// poll polls each interface, and returns those whose carrier has changed.
func (b *linkbeat) poll(now vrrp.Instant) (changed []string) {
	b.next = now.Add(beatInterval)
	for dev, m := range b.method {
		up, used, err := b.ask(dev, m)
		if err != nil {
			up = true // the interface is missing, which the link tracker reports
		} else {
			b.method[dev] = used
		}
		if b.silent[dev] == up {
			b.silent[dev] = !up
			changed = append(changed, dev)
		}
	}
	return changed
}

// pollCarriers polls the drivers and applies the changes.
func (p *process) pollCarriers(now vrrp.Instant) {
	changed := p.linkbeat.poll(now)
	for _, dev := range changed {
		p.log.Info("the driver reports a carrier change", "iface", dev, "up", !p.linkbeat.silent[dev], "method", p.linkbeat.method[dev])
		if !p.linkbeat.silent[dev] {
			p.linksUp = append(p.linksUp, dev)
		}
	}
	if len(changed) > 0 {
		p.repair()
		p.publishLinks()
	}
}
