package meshspeaker

import (
	"errors"
	"time"

	"github.com/keepmesh/keepmesh/vrrp"
	"github.com/keepmesh/keepmesh/vrrp/dispute"
	"github.com/keepmesh/keepmesh/vrrp/pair"
	"github.com/keepmesh/keepmesh/vrrp/senders"
	"github.com/keepmesh/keepmesh/vrrp/speaker"
	"github.com/keepmesh/keepmesh/vrrp/veto"
	"github.com/keepmesh/keepmesh/vrrp/wire"
)

// handleDatagram authenticates one datagram, and passes it to the leases or to the instance that it
// names.
func (s *Speaker) handleDatagram(pl *peerLink, path *udpPath, b []byte) {
	sender, ok := wire.Peek(b)
	if !ok {
		s.rejected.count(s.loop.Now(), wire.ErrFormat)
		return
	}
	p := pl.peerByPrefix(sender)
	if p == nil {
		s.rejected.count(s.loop.Now(), errNoMember) // or gossip has not introduced it yet
		return
	}
	now := s.loop.Now()
	err := p.sealer.Open(b, &pl.msg)
	if errors.Is(err, wire.ErrBrief) {
		return // this process has just started, and will soon get the full header
	}
	if err == nil || errors.Is(err, wire.ErrReplay) {
		s.notePath(now, pl, p, path)
	}
	if err != nil {
		if errors.Is(err, wire.ErrReplay) && (p.twoPaths(pl) || p.listensOnLAN) {
			return // a duplicate that took the other path
		}
		if pl.rejected == 0 || errors.Is(err, wire.ErrMAC) && pl.rejected%1000 == 0 {
			s.log.Warn("dropped a datagram on the peer link", "node", p.Name, "err", err, "count", pl.rejected+1)
		}
		pl.rejected++
		s.rejected.count(s.loop.Now(), err)
		return
	}
	s.absences.observeClock(now, p.Node, &pl.msg.Header)
	s.leases.noteBoot(now, p, pl.msg.Boot)
	p.lastSent = vrrp.Instant(pl.msg.Sent)
	s.dispatchDatagram(now, pl, path, p)
	s.remind(now, p)
}

// dispatchDatagram handles the authenticated message in pl.msg.
func (s *Speaker) dispatchDatagram(now vrrp.Instant, pl *peerLink, path *udpPath, p *peer) {
	switch pl.msg.Type {
	case wire.TypeRequest:
		s.leases.handleRequest(now, pl, p, &pl.msg.Request)
		return
	case wire.TypePromise:
		s.leases.handlePromise(now, p, &pl.msg.Promise)
		return
	case wire.TypeQuery, wire.TypeAnswer:
		if pair.Nonce(pl.msg.Nonce).IsPoll() {
			s.handlePoll(now, p, &pl.msg)
			return
		}
	default:
	}
	in, relation := s.findByTag(&pl.msg.Tag)
	if in == nil || relation == wire.Differs {
		if pl.msg.Type == wire.TypeQuery {
			pl.out.Type, pl.out.Nonce, pl.out.Tag = wire.TypeAnswer, pl.msg.Nonce, pl.msg.Tag
			pl.out.Answer = veto.Answer{Kind: veto.UnknownKind, AdvertAge: veto.Never, LANHeard: veto.Never}
			if in != nil {
				// The sender may be receiving adverts from this address on its LAN.
				pl.out.Answer.Source = in.Source
			}
			_ = pl.sendTo(p, path.extra)
		}
		return
	}
	if in.join.waiting {
		s.joinReplied(now, in, p)
	}
	if in.veto != nil {
		s.handleMessage(now, in, p, &pl.msg)
	}
}

// handleMessage dispatches a message about an instance that has a veto machine.
func (s *Speaker) handleMessage(now vrrp.Instant, in *instance, p *peer, msg *wire.Message) {
	isQueryOrAnswer := msg.Type == wire.TypeQuery || msg.Type == wire.TypeAnswer
	if isQueryOrAnswer && dispute.Notice(msg.Nonce).IsValid() && s.handleNotice(now, in, p, msg) {
		return
	}
	switch msg.Type {
	case wire.TypeAdvert:
		in.Stats.MeshReceived++
		s.prober.NoteAdvert(now, in.probes, msg.Advert.Interval, in.LANGap)
		in.LANGap = 0
		if msg.Advert.Priority == 0 {
			s.leases.withdrawForElection(now, in.leaseGroup, p)
		}
		in.Record(senders.Advert{Wire: vrrp.Mesh, Source: msg.Advert.Source, Node: p.Node, Priority: msg.Advert.Priority, At: now})
		s.Deliver(now, in.Instance, speaker.Advert{
			Wire: in.peerLinkWire(), Node: p.Node, Source: msg.Advert.Source, Priority: msg.Advert.Priority, Interval: msg.Advert.Interval,
		})
		in.follow(p, msg.Advert.Source, msg.Advert.Priority)
	case wire.TypePacket:
		s.handlePacket(now, in, p, &msg.Packet)
	case wire.TypeVerify:
		s.handleVerify(now, in, p, msg.Nonce)
	case wire.TypeVerified:
		s.handleVerified(now, in, p, msg.Nonce, &msg.Seen)
	case wire.TypeQuery:
		if in.State == vrrp.Active && msg.About == s.peerLink.Self {
			s.prober.NoteQuery(now, in.probes, s.votersAreOn(s.links[in.dev()]))
		}
		s.vetoStep(now, in, &veto.Query{From: p.Node, Nonce: msg.Nonce, About: msg.About})
	case wire.TypeAnswer:
		msg.Answer.From, msg.Answer.Nonce = p.Node, msg.Nonce
		s.handleAnswer(now, in, &msg.Answer)
	case wire.TypeUnheard:
		s.vetoStep(now, in, &veto.Unheard{From: p.Node, Nonce: msg.Nonce})
	case wire.TypeYield:
		s.vetoStep(now, in, &veto.Yield{From: p.Node, Nonce: msg.Nonce})
	case wire.TypeReleased:
		s.handleReleased(now, in, p, time.Duration(msg.Nonce))
	case wire.TypeDecline:
		s.vetoStep(now, in, &veto.Decline{From: p.Node, Nonce: msg.Nonce})
	default: // handleDatagram has dealt with the types that name no instance
	}
}

// rejectedDatagrams counts the datagrams that were dropped.
type rejectedDatagrams struct {
	byCause [len(rejectionCauses)]uint64
	// last is the time of the last one that is worth reporting.
	last vrrp.Instant
	// firstUnknown and lastUnknown bound the current series of datagrams from unknown nodes.
	firstUnknown, lastUnknown vrrp.Instant
}

// rejectionCauses are the reasons for dropping a datagram. The last one stands for all others.
var rejectionCauses = [...]error{wire.ErrMAC, wire.ErrReplay, wire.ErrOldBoot, errNoMember, wire.ErrFormat}

var errNoMember = errors.New("not from a member of the cluster")

func (r *rejectedDatagrams) count(now vrrp.Instant, err error) {
	if !errors.Is(err, errNoMember) || r.persists(now) {
		r.last = now
	}
	for n, cause := range rejectionCauses {
		if n == len(rejectionCauses)-1 || errors.Is(err, cause) {
			r.byCause[n]++
			return
		}
	}
}

// introductionTime is how long gossip may take to introduce a member after either node has started.
const introductionTime = 5 * time.Second

// persists records a datagram from an unknown node, and reports whether such datagrams have been
// arriving for longer than an introduction takes.
func (r *rejectedDatagrams) persists(now vrrp.Instant) bool {
	if r.lastUnknown == 0 || now.Sub(r.lastUnknown) > introductionTime {
		r.firstUnknown = now
	}
	r.lastUnknown = now
	return now.Sub(r.firstUnknown) > introductionTime
}

// Refused is like speaker.Speaker.Refused, but includes the datagrams of the peer link.
func (s *Speaker) Refused() (out []speaker.Refusal, last vrrp.Instant) {
	out, last = s.Speaker.Refused()
	for n, count := range s.rejected.byCause {
		if count > 0 {
			// The cause is a JSON value, and keeps the peer link's name from the first release.
			out = append(out, speaker.Refusal{Cause: "second wire: " + rejectionCauses[n].Error(), Count: count})
		}
	}
	return out, max(last, s.rejected.last)
}
