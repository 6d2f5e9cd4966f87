package meshspeaker

import (
	"net/netip"
	"slices"

	"github.com/keepmesh/keepmesh/vrrp"
	"github.com/keepmesh/keepmesh/vrrp/lanprobe"
	"github.com/keepmesh/keepmesh/vrrp/senders"
	"github.com/keepmesh/keepmesh/vrrp/speaker"
)

// This file connects package lanprobe to the interfaces and the instances, and carries out its actions.

// probeHost implements lanprobe.Host.
type probeHost struct{ s *Speaker }

func (h probeHost) Link(dev string) (lanprobe.Link, bool) {
	l, known := h.s.links[dev]
	return lanprobe.Link{Up: l.Up, NoARP: l.NoARP, Prefixes: l.Prefixes, Base: l.Base, Port: l.Port}, known
}

func (h probeHost) HasMAC(mac [6]byte) bool {
	for _, l := range h.s.links {
		if l.MAC == mac {
			return true
		}
	}
	return false
}

func (h probeHost) Neighbours(dev string) []netip.Addr { return h.s.host.Neighbours(dev) }

func (h probeHost) Gateways(dev string) []netip.Addr { return h.s.host.Gateways(dev) }

func (h probeHost) Send(dev string, source, target netip.Addr) (vrrp.Instant, bool) {
	if err := h.s.host.Probe(dev, source, target); err != nil {
		h.s.log.Debug("cannot probe the LAN", "iface", dev, "err", err)
		return 0, false
	}
	return h.s.loop.Now(), true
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

// configureProbes passes the current instances and their settings to the prober.
func (s *Speaker) configureProbes() {
	var list []*lanprobe.Instance
	for _, in := range s.instances {
		if in == nil {
			continue
		}
		set := in.settings
		in.probes.Config = lanprobe.Config{
			ID: in.ID, Dev: in.dev(), Family: in.family(), Interval: in.Config.AdvertInterval, Mode: set.LANProbe,
			VIPs: set.VIPs, OnLAN: set.OnLAN, Own: set.Own, UDP: set.UDP,
		}
		for _, p := range set.Peers {
			in.probes.Peers = append(in.probes.Peers, p.Addr)
		}
		list = append(list, in.probes)
	}
	s.prober.SetInstances(list)
}

// updateProbedMembers passes the current members to the prober.
func (s *Speaker) updateProbedMembers() {
	var self [16]byte
	var members []*lanprobe.Member
	var binds []netip.Addr
	if s.peerLink != nil {
		self = s.peerLink.Self
		for _, bind := range s.peerLink.Binds {
			binds = append(binds, bind.Addr())
		}
	}
	s.prober.SetBinds(binds)
	for _, p := range s.peers() {
		p.onLAN.Node, p.onLAN.Sources = p.Node, p.Sources
		p.onLAN.Binds = nil
		for _, a := range p.Addrs {
			p.onLAN.Binds = append(p.onLAN.Binds, a.Addr())
		}
		members = append(members, &p.onLAN)
	}
	s.prober.SetMembers(self, members)
}

// MembersOffLAN returns the names of the members that have instances, but none on this instance's LAN.
func (s *Speaker) MembersOffLAN(id vrrp.InstanceID) (names []string) {
	in := s.lookup(id)
	if in.Source.IsValid() { // without an address of its own, this node does not know its subnet
		for _, p := range s.peers() {
			if s.prober.IsOffLAN(in.probes, &p.onLAN) {
				names = append(names, p.Name)
			}
		}
	}
	return names
}

// SetProbeSupport records which probes of a family the LAN of dev carries.
func (s *Speaker) SetProbeSupport(dev string, family uint8, support lanprobe.ProbeSupport) {
	s.prober.SetProbeSupport(dev, family, support)
}

// Port returns the physical port whose budget the probes on dev count against.
func (s *Speaker) Port(dev string) string { return s.prober.Port(dev) }

// HandleNeighbourPacket takes an ARP or ND packet from the LAN.
func (s *Speaker) HandleNeighbourPacket(x lanprobe.Packet) {
	if x.Mine {
		return
	}
	now := s.loop.Now()
	s.prober.Receive(now, &x)
	s.runProber(now)
	s.Settle(now)
}

// runProber carries out the prober's actions. It follows each call that may have caused some.
func (s *Speaker) runProber(now vrrp.Instant) {
	for a := s.prober.Next(); a != nil; a = s.prober.Next() {
		in := s.probed(a.Of())
		if in == nil {
			continue
		}
		switch a := a.(type) {
		case *lanprobe.Report:
			if in.veto != nil {
				s.vetoStep(now, in, a.Event)
			}
		case *lanprobe.Verified:
			s.sendSeen(in, a)
		case *lanprobe.DupChecked:
			s.applyDupCheck(now, in, a)
		}
		s.schedule(in)
	}
}

// probed returns the instance of the prober's, or nil if a reload has removed it.
func (s *Speaker) probed(probes *lanprobe.Instance) *instance {
	if in := s.lookup(probes.ID); in != nil && in.probes == probes {
		return in
	}
	return nil
}

func inside(a netip.Addr, link speaker.Link) bool {
	return slices.ContainsFunc(link.Prefixes, func(p netip.Prefix) bool { return p.Masked().Contains(a) })
}
