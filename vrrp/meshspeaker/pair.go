package meshspeaker

import (
	"slices"
	"time"

	"github.com/keepmesh/keepmesh/vrrp"
	"github.com/keepmesh/keepmesh/vrrp/heir"
	"github.com/keepmesh/keepmesh/vrrp/pair"
	"github.com/keepmesh/keepmesh/vrrp/timing"
	"github.com/keepmesh/keepmesh/vrrp/veto"
	"github.com/keepmesh/keepmesh/vrrp/wire"
)

// This file runs the polls and checks of package pair.

// pairing is an instance's part in them. It is zero unless the instance has a timed speed and no lease.
type pairing struct {
	speed    timing.Speed // on this node, for its whole sync group
	timed    bool         // the other nodes have a timed speed too, as far as is known
	watch    *pairWatch   // nil if brake is set
	brake    timing.Brake
	slowedBy string // the other node, if its speed applies
}

// pairWatch watches the other node for all instances with the same timeout.
type pairWatch struct {
	pair.Watch
	instances  []*instance
	checks     []*portCheck  // nil unless the holder is suspected
	probed     [][]*instance // the result of probedByPort at preparedAt
	preparedAt vrrp.Instant
	// takenAt is when instances were last taken over, until the replaced holder replies again.
	takenAt vrrp.Instant
}

// pairs is the state of both sides.
type pairs struct {
	watches   []*pairWatch
	heartbeat pair.Heartbeat
	tag       wire.Tag // of the last poll, without addresses
}

const (
	// prepareInterval is how often a backup may send a probe to prepare its checks.
	prepareInterval = 1100 * time.Millisecond
	// notifyFor is how long after a takeover the previous holder is still polled, so that its return shows at once.
	notifyFor = 10 * time.Second
)

// configurePairs assigns the instances to watches, after a change of the configuration, the members or
// their speeds.
func (s *Speaker) configurePairs(now vrrp.Instant) {
	for _, w := range s.pairs.watches {
		w.instances, w.checks = nil, nil
		w.preparedAt = 0
	}
	for _, unit := range s.units() {
		p := s.pairingOf(unit)
		for _, in := range unit {
			in.unit, in.pairing = unit, p
		}
		if p.watch != nil {
			p.watch.instances = append(p.watch.instances, unit...)
			p.watch.Start(now)
		}
		for _, in := range unit {
			s.forgetFormerRivals(now, in)
		}
	}
	s.pairs.watches = slices.DeleteFunc(s.pairs.watches, func(w *pairWatch) bool { return len(w.instances) == 0 })
}

// units returns the instances by sync group. Each instance without one is a unit of its own.
func (s *Speaker) units() (out [][]*instance) {
	index := map[vrrp.GroupID]int{}
	for _, in := range s.instances {
		if in == nil {
			continue
		}
		v, _ := s.Instance(in.ID)
		if at, known := index[v.Group]; known && v.Group != vrrp.NoGroup {
			out[at] = append(out[at], in)
			continue
		}
		index[v.Group] = len(out)
		out = append(out, []*instance{in})
	}
	return out
}

// pairingOf agrees on a unit's speed with the other node, and finds or adds its watch.
func (s *Speaker) pairingOf(unit []*instance) pairing {
	p := pairing{speed: configuredSpeed(unit)}
	if unit[0].leased || !p.speed.IsTimed() {
		return pairing{}
	}
	agreed, other := p.speed, s.slowestPeer(unit)
	if other.Speed.Slower(agreed) {
		agreed, p.slowedBy = other.Speed, other.Node
	}
	lacksVeto := slices.ContainsFunc(unit, func(in *instance) bool { return in.veto == nil })
	othersAgree := !lacksVeto && (agreed.IsTimed() || other.Speed == "")
	p.timed = othersAgree || len(s.peers()) == 0
	p.brake = pair.Setup{Speed: agreed, Peers: len(s.peers()), UsesPeerLink: !lacksVeto}.Brake()
	if p.brake == "" {
		p.watch = s.pairs.watchFor(pair.Timeout(agreed.Time()))
	}
	return p
}

func (p *pairs) watchFor(timeout time.Duration) *pairWatch {
	for _, w := range p.watches {
		if w.Timeout == timeout {
			return w
		}
	}
	w := &pairWatch{Watch: pair.Watch{Timeout: timeout}}
	p.watches = append(p.watches, w)
	return w
}

func (p *pairs) deadline() vrrp.Instant {
	at := p.heartbeat.Deadline()
	for _, w := range p.watches {
		at = vrrp.Earliest(at, w.Deadline())
	}
	return at
}

// runPairs sends the polls and heartbeats that are due.
func (s *Speaker) runPairs(now vrrp.Instant) {
	if at := s.pairs.heartbeat.Deadline(); at != 0 && at <= now {
		s.sendToPair(wire.TypeAnswer, s.pairs.tag, s.pairs.heartbeat.Beat(now))
		if s.pairs.heartbeat.LostBackup(now) {
			s.surveyHeldPorts(now)
		}
	}
	for _, w := range s.pairs.watches {
		if at := w.Deadline(); at != 0 && at <= now {
			s.poll(now, w)
		}
	}
}

// sendToPair sends a poll, a reply or a heartbeat on every path to the other node.
func (s *Speaker) sendToPair(t wire.Type, tag wire.Tag, nonce pair.Nonce) {
	if len(s.peers()) != 1 {
		return
	}
	pl, p := s.peerLink, s.peers()[0]
	pl.out.Type, pl.out.Nonce = t, uint64(nonce)
	pl.out.Tag = tag
	pl.out.About = veto.NodeID{}
	pl.out.Answer = veto.Answer{AdvertAge: veto.Never, LANHeard: veto.Never}
	_ = pl.sendTo(p, 0)
	pl.repeatOnLAN(p)
}

// watchesPeer reports whether the other node holds the instance. It is polled during FAULT too, so that
// its death is known when the fault clears.
func (s *Speaker) watchesPeer(in *instance) bool {
	peers := s.peers()
	waits := in.State == vrrp.Backup || in.State == vrrp.Fault
	return waits && len(peers) == 1 && heir.AdvertisedLast(in.Senders, peers[0].Node, peers[0].Sources)
}

// followsPeer reports whether the instance is a backup of the other node.
func (s *Speaker) followsPeer(in *instance) bool { return in.State == vrrp.Backup && s.watchesPeer(in) }

func (s *Speaker) poll(now vrrp.Instant, w *pairWatch) {
	awaitsReplaced := w.takenAt != 0 && now.Sub(w.takenAt) <= notifyFor
	if !awaitsReplaced && !slices.ContainsFunc(w.instances, s.watchesPeer) {
		w.Stop()
		return
	}
	s.sendToPair(wire.TypeQuery, w.instances[0].tag, w.Poll(now))
	if !w.Suspects(now) || !slices.ContainsFunc(w.instances, s.followsPeer) {
		w.checks = nil
	} else if s.checkPorts(now, w) {
		s.replaceHolder(now, w)
		w.Checked(now)
	}
}

// handlePoll takes a poll, a reply or a heartbeat.
func (s *Speaker) handlePoll(now vrrp.Instant, p *peer, msg *wire.Message) {
	nonce := pair.Nonce(msg.Nonce)
	switch {
	case s.leases == nil:
	case msg.Type == wire.TypeQuery:
		p.listensOnLAN = true
		s.pairs.tag = wire.Tag{Family: msg.Tag.Family, VRID: msg.Tag.VRID}
		s.pairs.heartbeat.Polled(now, nonce)
		if !s.leases.ability.RealTime {
			nonce |= pair.Unscheduled
		}
		s.sendToPair(wire.TypeAnswer, s.pairs.tag, nonce|pair.Agreed)
		s.watchPairLAN(now, p, nonce.Timeout())
	case nonce&pair.Unasked != 0:
		for _, w := range s.pairs.watches {
			w.Heard()
		}
	default:
		p.listensOnLAN = p.listensOnLAN || nonce&pair.Agreed != 0
		for _, w := range s.pairs.watches {
			if w.Timeout == nonce.Timeout() {
				w.Replied(now, nonce)
				w.takenAt = 0
				s.prepareChecks(now, w)
			}
		}
		s.watchPairLAN(now, p, nonce.Timeout())
	}
}

// watchPairLAN alerts the veto machines if polls arrive on the mesh network but no longer on a LAN. The
// holder is alive then, and releases the addresses itself if its port is dead.
func (s *Speaker) watchPairLAN(now vrrp.Instant, p *peer, timeout time.Duration) {
	silence := timeout - pair.ProbeTime - timeout/8
	for n := range p.lanMonitors {
		m := &p.lanMonitors[n]
		m.observe(now, timeout)
		if m.reported || !m.isSilent(now, silence) {
			continue
		}
		m.reported = true
		for _, in := range s.instancesAt(m.at) {
			switch w := in.pairing.watch; {
			case w == nil || w.Timeout > timeout:
			case in.State == vrrp.Active:
				s.vetoStep(now, in, &veto.LANSilent{Within: pair.ProbeTime * 3 / 4})
			default:
				s.vetoStep(now, in, &veto.LANSilent{Of: p.Node, Within: pair.ProbeTime})
			}
		}
	}
}
