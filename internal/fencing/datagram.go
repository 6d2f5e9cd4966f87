package fencing

import (
	"slices"
	"time"

	"github.com/keepmesh/keepmesh/internal/fencing/election"
	"github.com/keepmesh/keepmesh/internal/fencing/pair"
	"github.com/keepmesh/keepmesh/internal/fencing/twoholders"
	"github.com/keepmesh/keepmesh/internal/fencing/veto"
	"github.com/keepmesh/keepmesh/internal/fencing/wire"
	"github.com/keepmesh/keepmesh/vrrp"
	"github.com/keepmesh/keepmesh/vrrp/senders"
	"github.com/keepmesh/keepmesh/vrrp/speaker"
)

// dispatchDatagram passes a message to the leases, to the pair or to the instance that it names.
func (s *Speaker) dispatchDatagram(now vrrp.Instant, p *peer, msg *wire.Message, port uint16) {
	switch msg.Type {
	case wire.TypeRequest:
		s.Quorum.handleRequest(now, p, &msg.Request)
		return
	case wire.TypePromise:
		s.Quorum.handlePromise(now, p, &msg.Promise)
		return
	case wire.TypeQuery, wire.TypeAnswer:
		if pair.Nonce(msg.Nonce).IsPoll() {
			s.Availability.handlePoll(now, p, msg)
			return
		}
	default:
	}
	in, relation := s.instances.findByTag(&msg.Tag)
	if in == nil || relation == wire.Differs {
		if msg.Type == wire.TypeQuery {
			answer := veto.Answer{Nonce: msg.Nonce, Kind: veto.UnknownKind, AdvertAge: veto.Never, LANHeard: veto.Never}
			if in != nil {
				// The sender may be receiving adverts from this address on its LAN.
				answer.Source = in.Source
			}
			_ = s.link.SendAnswer(p, port, msg.Tag, answer)
		}
		return
	}
	if msg.Type == wire.TypeAnswer && msg.Answer.Standalone {
		in.defence.declaredAt = now
		return
	}
	if in.join.waiting {
		s.Vetoes.joinReplied(now, in, p)
	}
	if in.veto != nil {
		s.handleMessage(now, in, p, msg)
	}
}

// handleMessage dispatches a message about an instance that has a veto machine.
func (s *Speaker) handleMessage(now vrrp.Instant, in *instance, p *peer, msg *wire.Message) {
	isQueryOrAnswer := msg.Type == wire.TypeQuery || msg.Type == wire.TypeAnswer
	if isQueryOrAnswer && twoholders.Notice(msg.Nonce).IsValid() && s.Availability.handleNotice(now, in, p, msg) {
		return
	}
	switch msg.Type {
	case wire.TypeAdvert:
		in.Stats.MeshReceived++
		s.LAN.prober.NoteAdvert(now, in.probes, msg.Advert.Interval, in.LANGap)
		in.LANGap = 0
		if msg.Advert.Priority == 0 {
			s.Quorum.withdrawForElection(now, in.leaseGroup, p)
		}
		in.Record(senders.Advert{Wire: vrrp.Mesh, Source: msg.Advert.Source, Node: p.Node, Priority: msg.Advert.Priority, At: now})
		s.Deliver(now, in.Instance, speaker.Advert{
			Wire: in.peerLinkWire(), Node: p.Node, Source: msg.Advert.Source, Priority: msg.Advert.Priority, Interval: msg.Advert.Interval,
		})
		s.Availability.follow(in, p, msg.Advert.Source, msg.Advert.Priority)
	case wire.TypePacket:
		s.handlePacket(now, in, p, &msg.Packet)
	case wire.TypeVerify:
		s.Announcer.handleVerify(now, in, p, msg.Nonce)
	case wire.TypeVerified:
		if a := msg.Seen.Address; a.IsValid() && !slices.Contains(in.settings.VIPs, a) {
			s.Vetoes.handleOtherHost(now, in, p, msg.Nonce, &msg.Seen)
		} else {
			s.Announcer.handleVerified(now, in, p, msg.Nonce, &msg.Seen)
		}
	case wire.TypeQuery:
		if in.State == vrrp.Active && msg.About == s.link.Self {
			s.LAN.prober.NoteQuery(now, in.probes, s.LAN.carriesVotes(in))
		}
		s.Vetoes.step(now, in, &veto.Query{From: p.Node, Nonce: msg.Nonce, About: msg.About})
	case wire.TypeAnswer:
		msg.Answer.From, msg.Answer.Nonce = p.Node, msg.Nonce
		if election.IsReply(&msg.Answer) {
			s.Elections.handleReply(now, in, &msg.Answer)
		} else {
			s.Vetoes.step(now, in, &msg.Answer)
		}
	case wire.TypeUnheard:
		s.Vetoes.step(now, in, &veto.Unheard{From: p.Node, Nonce: msg.Nonce})
	case wire.TypeYield:
		s.Vetoes.step(now, in, &veto.Yield{From: p.Node, Nonce: msg.Nonce})
	case wire.TypeReleased:
		s.Elections.handleReleased(now, in, p, time.Duration(msg.Nonce))
	case wire.TypeDecline:
		s.Vetoes.step(now, in, &veto.Decline{From: p.Node, Nonce: msg.Nonce})
	default: // dispatchDatagram has dealt with the types that name no instance
	}
}
