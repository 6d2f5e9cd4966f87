package meshspeaker

import (
	"time"

	"github.com/keepmesh/keepmesh/vrrp"
	"github.com/keepmesh/keepmesh/vrrp/veto"
	"github.com/keepmesh/keepmesh/vrrp/wire"
)

// sendAdverts sends copies of the LAN's adverts to the members. An advert that the kernel refused
// on the LAN is not copied, so that the backups take over, unless it is a resignation or no member
// can send on the LAN either.
func (s *Speaker) sendAdverts(adverts []*vrrp.SendAdvert) {
	pl := s.peerLink
	if pl == nil {
		return
	}
	now := s.loop.Now()
	for _, a := range adverts {
		in := s.lookup(a.Instance)
		switch {
		case in.settings.UDP:
			s.sendUDP(pl, in, a.Priority)
			continue
		case in.veto == nil || !in.Source.IsValid():
			continue
		case a.Priority != 0 && !in.SentOnLAN && !in.veto.Vouches():
			continue
		case a.Priority != 0 && (s.meshIsSilent(now, in) || in.veto.Unreached()):
			s.vetoStep(now, in, &veto.MeshSilent{})
			if in.veto.Unreached() {
				continue
			}
		}
		pl.prepareAdvert(in, a.Priority)
		for _, p := range pl.peers {
			if pl.sendTo(p, 0) == nil {
				in.Stats.MeshSent++
			}
		}
	}
}

// Backups send nothing while all is well. After meshQuiet without a datagram a master pings its
// peers, and the mesh counts as silent once maxPings in a row have had no reply.
const (
	meshQuiet = 3 * time.Second
	maxPings  = 3
)

// meshIsSilent sends those pings, and reports whether they have gone unanswered. The pings are
// queries about in, which must be an instance that the peers know.
func (s *Speaker) meshIsSilent(now vrrp.Instant, in *instance) bool {
	pl := s.peerLink
	if now.Sub(pl.heardAt) < meshQuiet {
		pl.unanswered = 0
		return false
	}
	if now.Sub(pl.pingedAt) >= meshQuiet/maxPings {
		if pl.unanswered < maxPings {
			pl.unanswered++
			if missedAPing := pl.unanswered > 1; missedAPing {
				s.surveyHeldPorts(now)
			}
		}
		pl.pingedAt = now
		s.sendVetoMessage(in, &veto.Ask{To: pl.peerIDs()})
	}
	return pl.unanswered == maxPings
}

// prepareAdvert puts the short form of an advert into pl.out.
func (pl *peerLink) prepareAdvert(in *instance, priority uint8) {
	pl.out.Type, pl.out.Tag = wire.TypeAdvert, in.tag
	pl.out.Advert = wire.Advert{Priority: priority, Interval: in.Config.AdvertInterval, Source: in.Source}
}

// sendVetoMessage sends the message that an action of the veto machine asks for.
func (s *Speaker) sendVetoMessage(in *instance, action veto.Action) {
	pl := s.peerLink
	if pl == nil {
		return
	}
	pl.out.Tag = in.tag
	send := func(to veto.NodeID, t wire.Type, nonce uint64) {
		if p := pl.peer(to); p != nil {
			pl.out.Type, pl.out.Nonce = t, nonce
			_ = pl.sendTo(p, in.settings.UDPPort)
		}
	}
	switch a := action.(type) {
	case *veto.Ask:
		pl.out.About = a.About
		for _, to := range a.To {
			send(to, wire.TypeQuery, a.Nonce)
		}
	case *veto.SendAnswer:
		pl.out.Answer = a.Answer
		send(a.To, wire.TypeAnswer, a.Nonce)
	case *veto.SendUnheard:
		for _, host := range a.Reaches {
			pl.out.Seen = wire.Seen{Outcome: veto.Answered, Address: host}
			send(a.To, wire.TypeVerified, a.Nonce)
		}
		send(a.To, wire.TypeUnheard, a.Nonce)
	case *veto.SendYield:
		send(a.To, wire.TypeYield, a.Nonce)
	case *veto.SendDecline:
		send(a.To, wire.TypeDecline, a.Nonce)
	case *veto.SendApart:
		pl.out.Seen = wire.Seen{Outcome: veto.Silent, Address: a.Host}
		send(a.To, wire.TypeVerified, a.Nonce)
	}
}

// sendReleased tells the members that this node has removed the instance's addresses. If this node
// was cut off, a new master learns from it that ARP caches may point to the wrong host. The nonce
// is the time since this node ran its MASTER scripts.
func (s *Speaker) sendReleased(in *instance) {
	if s.peerLink != nil && in.veto != nil {
		s.peerLink.broadcast(in, wire.TypeReleased, uint64(in.release.Age(s.loop.Now())))
	}
}

func (pl *peerLink) broadcast(in *instance, t wire.Type, nonce uint64) {
	pl.out.Type, pl.out.Tag, pl.out.Nonce = t, in.tag, nonce
	for _, p := range pl.peers {
		_ = pl.sendTo(p, in.settings.UDPPort)
	}
}
