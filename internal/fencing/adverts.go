package fencing

import (
	"github.com/keepmesh/keepmesh/internal/fencing/veto"
	"github.com/keepmesh/keepmesh/internal/fencing/wire"
	"github.com/keepmesh/keepmesh/vrrp"
	"github.com/keepmesh/keepmesh/vrrp/packet"
	"github.com/keepmesh/keepmesh/vrrp/senders"
	"github.com/keepmesh/keepmesh/vrrp/speaker"
)

// sendAdverts sends copies of the LAN's adverts to the members. An advert that the kernel refused
// on the LAN is not copied, so that the backups take over, unless it is a resignation or no member
// can send on the LAN either.
func (s *Speaker) sendAdverts(adverts []*vrrp.SendAdvert) {
	if !s.link.IsOpen() {
		return
	}
	now := s.loop.Now()
	for _, a := range adverts {
		in := s.instances.lookup(a.Instance)
		s.Quorum.declareStandalone(in, a.Priority)
		switch {
		case in.settings.UDP:
			s.sendUDP(in, a.Priority)
			continue
		case in.veto == nil || !in.Source.IsValid():
			continue
		case a.Priority != 0 && !in.SentOnLAN && !in.veto.Vouches():
			continue
		case a.Priority != 0 && (s.meshIsSilent(now, in) || in.veto.Unreached()):
			s.Vetoes.step(now, in, &veto.MeshSilent{})
			if in.veto.Unreached() {
				continue
			}
		}
		for _, p := range s.link.Routers() {
			if s.link.SendAdvert(p, 0, in.tag, in.advert(a.Priority)) == nil {
				in.Stats.MeshSent++
			}
		}
	}
}

// meshIsSilent pings the members if none has been heard lately, and reports whether they do not reply. The
// pings are queries about in, which must be an instance that the peers know.
func (s *Speaker) meshIsSilent(now vrrp.Instant, in *instance) bool {
	silence := s.link.CheckSilence(now)
	if silence.Missed {
		s.Availability.surveyHeldPorts(now)
	}
	if silence.Ping {
		s.sendMessage(in, &veto.Ask{To: s.link.RouterIDs()})
	}
	return silence.Lasts
}

// advert returns the short form of the instance's advert.
func (in *instance) advert(priority uint8) wire.Advert {
	return wire.Advert{Priority: priority, Interval: in.Config.AdvertInterval, Source: in.Source}
}

// An instance with advert_transport udp sends no adverts on the LAN. The Router and the veto
// machine treat the peer link as its LAN.

// peerLinkWire returns the wire that the peer link represents for this instance.
func (in *instance) peerLinkWire() vrrp.Wire {
	if in.settings.UDP {
		return vrrp.LAN
	}
	return vrrp.Mesh
}

// sendUDP sends one advert to every member: the whole VRRP message, or the short form if that is
// too long. It succeeds if any member got it, or if there are no members.
func (s *Speaker) sendUDP(in *instance, priority uint8) {
	if !in.CanEncode() {
		return
	}
	pdu := in.PDU(priority)
	send := func(p *peer) error {
		if len(pdu) > wire.MaxPDU {
			return s.link.SendAdvert(p, in.settings.UDPPort, in.tag, in.advert(priority))
		}
		return s.link.SendPacket(p, in.settings.UDPPort, in.tag, wire.Packet{Source: in.Source, PDU: pdu})
	}
	var failed error
	before := in.Stats.MeshSent
	for _, p := range s.link.Routers() {
		if err := send(p); err != nil {
			failed = err
		} else {
			in.Stats.MeshSent++
		}
	}
	if in.Stats.MeshSent > before {
		failed = nil
	}
	s.SendResult(in.Instance, failed)
}

// handlePacket takes a whole VRRP message. The sender's configuration may differ, so the message is
// validated as it would be on the LAN.
func (s *Speaker) handlePacket(now vrrp.Instant, in *instance, p *peer, pkt *wire.Packet) {
	a, err := packet.Decode(pkt.PDU, in.family())
	if err != nil {
		return
	}
	in.Stats.MeshReceived++
	if in.settings.UDP {
		rx := packet.Received{Source: pkt.Source, Destination: in.settings.Group, Multicast: !in.Config.Key.Unicast, TTL: -1}
		if !s.Validate(in.Instance, &a, &rx) {
			return
		}
	}
	in.Record(senders.Advert{Wire: vrrp.Mesh, Source: pkt.Source, Node: p.Node, Priority: a.Priority, At: now})
	s.Deliver(now, in.Instance, speaker.Advert{
		Wire: in.peerLinkWire(), Node: p.Node, Source: pkt.Source, Priority: a.Priority, Interval: a.Interval,
	})
	s.Availability.follow(in, p, pkt.Source, a.Priority)
}
