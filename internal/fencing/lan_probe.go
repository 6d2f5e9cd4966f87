package fencing

import (
	"net"
	"net/netip"

	"github.com/keepmesh/keepmesh/internal/fencing/lanprobe"
	"github.com/keepmesh/keepmesh/vrrp"
	"github.com/keepmesh/keepmesh/vrrp/senders"
)

// This file connects package lanprobe to the interfaces and the instances, and carries out its actions.

// probeHost implements lanprobe.Host.
type probeHost struct{ lan *LAN }

func (h probeHost) Link(dev string) (lanprobe.Link, bool) {
	l, known := h.lan.links[dev]
	return lanprobe.Link{Up: l.Up, NoARP: l.NoARP, Prefixes: l.Prefixes, Base: l.Base, Port: l.Port}, known
}

func (h probeHost) HasMAC(mac [6]byte) bool {
	for _, l := range h.lan.links {
		if l.MAC == mac {
			return true
		}
	}
	return false
}

func (h probeHost) Neighbours(dev string) []netip.Addr { return h.lan.host.Neighbours(dev) }

func (h probeHost) Gateways(dev string) []netip.Addr { return h.lan.host.Gateways(dev) }

func (h probeHost) Send(dev string, source, target netip.Addr) (vrrp.Instant, bool) {
	if err := h.lan.host.Probe(dev, source, target); err != nil {
		h.lan.log.Debug("cannot probe the LAN", "iface", dev, "err", err)
		return 0, false
	}
	return h.lan.loop.Now(), true
}

// probedRouter implements lanprobe.Router.
type probedRouter struct{ in *instance }

func (r probedRouter) State() vrrp.State      { return r.in.State }
func (r probedRouter) Source() netip.Addr     { return r.in.Source }
func (r probedRouter) Senders() senders.Table { return r.in.Senders }

func (r probedRouter) Foreign() (sources []netip.Addr) {
	for n := range r.in.foreign {
		sources = append(sources, r.in.foreign[n].Source)
	}
	return sources
}

// configure passes the current instances and their settings to the prober.
func (lan *LAN) configure() {
	var list []*lanprobe.Instance
	for _, in := range lan.instances.all {
		if in == nil {
			continue
		}
		set := in.settings
		in.probes.Config = lanprobe.Config{
			ID: in.ID, Dev: in.dev(), Family: in.family(), Interval: in.Config.AdvertInterval, DownAdverts: in.Config.DownTimerAdverts, Mode: set.LANProbe,
			VIPs: set.VIPs, OnLAN: set.OnLAN, Own: set.Own, UDP: set.UDP,
		}
		for _, p := range set.Peers {
			in.probes.Peers = append(in.probes.Peers, p.Addr)
		}
		list = append(list, in.probes)
	}
	lan.prober.SetInstances(list)
}

// updateMembers passes the current members to the prober.
func (lan *LAN) updateMembers() {
	var members []*lanprobe.Member
	var binds []netip.Addr
	for _, bind := range lan.link.Binds {
		binds = append(binds, bind.Addr())
	}
	lan.prober.SetBinds(binds)
	for _, p := range lan.link.Routers() {
		p.State.onLAN.Node, p.State.onLAN.Sources = p.Node, p.Sources
		p.State.onLAN.Binds = nil
		for _, a := range p.Addrs {
			p.State.onLAN.Binds = append(p.State.onLAN.Binds, a.Addr())
		}
		p.State.onLAN.MACs = nil
		for _, text := range p.MACs {
			if mac, err := net.ParseMAC(text); err == nil && len(mac) == 6 {
				p.State.onLAN.MACs = append(p.State.onLAN.MACs, [6]byte(mac))
			}
		}
		members = append(members, &p.State.onLAN)
	}
	lan.prober.SetMembers(lan.link.Self, members)
}

// MembersOffLAN returns the names of the members that have instances, but none on this instance's LAN.
func (lan *LAN) MembersOffLAN(id vrrp.InstanceID) (names []string) {
	in := lan.instances.lookup(id)
	if in.Source.IsValid() { // without an address of its own, this node does not know its subnet
		for _, p := range lan.link.Routers() {
			if lan.prober.IsOffLAN(in.probes, &p.State.onLAN) {
				names = append(names, p.Name)
			}
		}
	}
	return names
}

// SetProbeSupport records which probes of a family the LAN of dev carries.
func (lan *LAN) SetProbeSupport(dev string, family uint8, support lanprobe.ProbeSupport) {
	lan.prober.SetProbeSupport(dev, family, support)
}

// Port returns the physical port whose budget the probes on dev count against.
func (lan *LAN) Port(dev string) string { return lan.prober.Port(dev) }

// HandleNeighbourPacket takes an ARP or ND packet from the LAN.
func (lan *LAN) HandleNeighbourPacket(x lanprobe.Packet) {
	if x.Mine {
		return
	}
	now := lan.loop.Now()
	lan.prober.Receive(now, &x)
	lan.runProber(now)
	lan.router.Settle(now)
}

// runProber passes the prober's results on. It follows each call that may have caused some.
func (lan *LAN) runProber(now vrrp.Instant) {
	for a := lan.prober.Next(); a != nil; a = lan.prober.Next() {
		if in := lan.probed(a.Of()); in != nil {
			lan.listener.probed(now, in, a)
			lan.timers.schedule(in)
		}
	}
}

// probed returns the instance of the prober's, or nil if a reload has removed it.
func (lan *LAN) probed(probes *lanprobe.Instance) *instance {
	if in := lan.instances.lookup(probes.ID); in != nil && in.probes == probes {
		return in
	}
	return nil
}
