package meshspeaker

import (
	"slices"
	"time"

	"github.com/keepmesh/keepmesh/vrrp"
	"github.com/keepmesh/keepmesh/vrrp/packet"
	"github.com/keepmesh/keepmesh/vrrp/senders"
	"github.com/keepmesh/keepmesh/vrrp/speaker"
	"github.com/keepmesh/keepmesh/vrrp/veto"
	"github.com/keepmesh/keepmesh/vrrp/wire"
)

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
func (s *Speaker) sendUDP(pl *peerLink, in *instance, priority uint8) {
	if !in.CanEncode() {
		return
	}
	if pdu := in.PDU(priority); len(pdu) <= wire.MaxPDU {
		pl.out.Type, pl.out.Tag = wire.TypePacket, in.tag
		pl.out.Packet = wire.Packet{Source: in.Source, PDU: pdu}
	} else {
		pl.prepareAdvert(in, priority)
	}
	var failed error
	before := in.Stats.MeshSent
	for _, p := range pl.peers {
		if err := pl.sendTo(p, in.settings.UDPPort); err != nil {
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
	in.follow(p, pkt.Source, a.Priority)
}

// joining keeps an instance with advert_transport udp from taking over before it could have heard
// anybody. Its mesh tracker stays unknown until the members have replied.
type joining struct {
	waiting bool
	until   vrrp.Instant // when to stop waiting for members that have not replied
	next    vrrp.Instant // when the next query is due; 0 unless waiting
	replied []veto.NodeID
	tracker string // the ID of the tracker that was reported as up; empty before that
}

// joinTimeout is how long a node waits for a first reply before it serves alone. joinRetry is how
// often it asks.
const (
	joinTimeout = 5 * time.Second
	joinRetry   = 100 * time.Millisecond
)

func meshTracker(in *instance) vrrp.TrackerID { return vrrp.TrackerID("mesh:" + in.Config.Name) }

// startJoining begins the wait if it is needed, or faults the instance if the peer link is down.
func (s *Speaker) startJoining(now vrrp.Instant, in *instance) {
	j := &in.join
	id := string(meshTracker(in))
	switch {
	case !in.settings.UDP || !in.Config.AskPermit:
		*j = joining{}
		return
	case s.peerLink == nil || !s.peerLink.serves(in.settings.UDPPort):
		*j = joining{}
		if s.peerLinkErr != nil || s.peerLink != nil {
			s.setMeshTracker(in, vrrp.Down, "the peer link is down, and advert_transport udp needs it")
		}
		return
	case j.tracker == id || j.waiting:
		return
	case j.tracker != "":
		s.joined(in) // a reload has renamed it
		return
	}
	*j = joining{waiting: true, until: now.Add(joinTimeout), next: now}
}

func (s *Speaker) setMeshTracker(in *instance, state vrrp.TrackerState, cause string) {
	s.Enqueue(&vrrp.TrackerChanged{ID: meshTracker(in), State: state, Cause: cause})
}

// joinDue repeats the query, or ends the wait at its timeout.
func (s *Speaker) joinDue(now vrrp.Instant, in *instance) {
	j := &in.join
	if !j.waiting || j.next > now {
		return
	}
	if now >= j.until {
		s.joined(in)
		return
	}
	j.next = min(now.Add(joinRetry), j.until)
	s.peerLink.out.About = veto.NodeID{}
	s.peerLink.broadcast(in, wire.TypeQuery, uint64(now))
}

// joinReplied records a message from a member. The instance starts once all have replied. After the
// first reply, the others get one advert interval, but at least a second.
func (s *Speaker) joinReplied(now vrrp.Instant, in *instance, p *peer) {
	j := &in.join
	if slices.Contains(j.replied, p.Node) {
		return
	}
	j.replied = append(j.replied, p.Node)
	if len(j.replied) >= len(s.peerLink.peers) {
		s.joined(in)
		return
	}
	j.until = min(j.until, now.Add(max(in.Config.AdvertInterval, time.Second)))
	j.next = min(j.next, j.until)
}

func (s *Speaker) joined(in *instance) {
	in.join = joining{tracker: string(meshTracker(in))}
	s.setMeshTracker(in, vrrp.Up, "")
}

// testUDP is testSend for advert_transport udp. It sends a query in place of an advert.
func (s *Speaker) testUDP(in *instance) veto.TestOutcome {
	pl := s.peerLink
	if pl == nil {
		return veto.TestFailed
	}
	for _, p := range pl.peers {
		pl.out.Type, pl.out.Tag = wire.TypeQuery, in.tag
		pl.out.Nonce = uint64(s.loop.Now())
		pl.out.About = veto.NodeID{}
		if pl.sendTo(p, in.settings.UDPPort) == nil {
			return veto.TestPassed
		}
	}
	return veto.TestFailed
}
