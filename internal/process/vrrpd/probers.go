package vrrpd

import (
	"log/slog"
	"net/netip"
	"time"

	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/internal/fencing/lanprobe"
	"github.com/keepmesh/keepmesh/netif"
	"github.com/keepmesh/keepmesh/vrrp"
	"github.com/keepmesh/keepmesh/vrrp/speaker"
)

// proberIdle is how long a probe socket stays open after its last probe. Closing it keeps the
// process from waking for every ARP packet of a healthy LAN.
const proberIdle = 30 * time.Second

// prober is an open probe socket for one interface and family.
type prober struct {
	*netif.Prober
	used vrrp.Instant
}

// probers send ARP and ND probes, and receive the replies.
type probers struct {
	log  *slog.Logger
	loop *speaker.Loop
	seen func(dev string, seen *netif.Seen)
	open map[lan]*prober
}

// Probe implements fencing.Host. For a virtual interface its parent sends the probe, because
// only a master may use the virtual MAC address.
func (p *process) Probe(dev string, source, target netip.Addr) error {
	pr, err := p.probers.on(lan{p.virtuals.base(dev), target.Is6()})
	if err != nil {
		return err
	}
	pr.used = speaker.Now()
	return pr.ProbeFrom(source, target)
}

func (x *probers) on(key lan) (*prober, error) {
	if pr := x.open[key]; pr != nil {
		return pr, nil
	}
	opened, err := netif.NewRealTimeProber(key.dev, key.six)
	if err != nil {
		return nil, err
	}
	pr := &prober{Prober: opened}
	x.open[key] = pr
	x.loop.Watch(pr.FD(), func() { x.read(key, pr) })
	return pr, nil
}

func (x *probers) read(key lan, pr *prober) {
	if err := pr.Drain(func(seen netif.Seen) { x.seen(key.dev, &seen) }); err != nil {
		x.log.Debug("cannot read probe replies", "iface", key.dev, "err", err)
	}
	if speaker.Now().Sub(pr.used) > proberIdle {
		x.loop.Unwatch(pr.FD())
		go pr.Close() // closing blocks for a while
		delete(x.open, key)
	}
}

// neighbourPacket passes a packet to the instances on dev and on its virtual interfaces.
func (p *process) neighbourPacket(dev string, seen *netif.Seen) {
	x := lanprobe.Packet{Dev: dev, Address: seen.Sender, MAC: seen.MAC, ToMe: seen.ToMe && seen.IsReply, Mine: seen.IsMine}
	p.speaker.LAN.HandleNeighbourPacket(x)
	for name, v := range p.virtuals.wanted {
		if v.Parent == dev {
			x.Dev = name
			p.speaker.LAN.HandleNeighbourPacket(x)
		}
	}
}

func (p *process) setProbing(m *ipc.Probing) {
	family, support := uint8(4), lanprobe.ProbesWork
	if m.Six {
		family = 6
	}
	if m.AllDropped {
		support = lanprobe.AllProbesDropped
	} else if m.ZeroDropped {
		support = lanprobe.ZeroProbesDropped
	}
	p.speaker.SetProbeSupport(m.Dev, family, support)
}
