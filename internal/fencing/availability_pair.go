package fencing

import (
	"net/netip"
	"slices"
	"time"

	"github.com/keepmesh/keepmesh/internal/fencing/pair"
	"github.com/keepmesh/keepmesh/internal/fencing/silentholder"
	"github.com/keepmesh/keepmesh/internal/fencing/timing"
	"github.com/keepmesh/keepmesh/internal/fencing/veto"
	"github.com/keepmesh/keepmesh/internal/fencing/wire"
	"github.com/keepmesh/keepmesh/vrrp"
)

// This file runs the polls and checks of package pair.

// pairing is an instance's part in them. It is zero unless the instance has a timed speed and no lease.
type pairing struct {
	speed     timing.Speed  // on this node, for its whole sync group
	timed     bool          // the other nodes have a timed speed too, as far as is known
	watch     *pairWatch    // nil if brake is set
	tolerance time.Duration // of the agreed speed; 0 without a watch
	brake     timing.Brake
	slowedBy  string // the other node, if its speed applies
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

// configure assigns the instances to watches, after a change of the configuration, the members or
// their speeds.
func (av *Availability) configure(now vrrp.Instant) {
	for _, w := range av.pairs.watches {
		w.instances, w.checks = nil, nil
		w.preparedAt = 0
	}
	for _, unit := range av.instances.units {
		p := av.pairingOf(unit)
		for _, in := range unit {
			in.pairing = p
		}
		if p.watch != nil {
			p.watch.instances = append(p.watch.instances, unit...)
			p.watch.Start(now)
		}
		for _, in := range unit {
			av.forgetFormerRivals(now, in)
		}
	}
	av.pairs.watches = slices.DeleteFunc(av.pairs.watches, func(w *pairWatch) bool { return len(w.instances) == 0 })
}

// pairingOf agrees on a unit's speed with the other node, and finds or adds its watch.
func (av *Availability) pairingOf(unit []*instance) pairing {
	p := pairing{speed: configuredSpeed(unit)}
	if !av.governs(unit[0]) || !p.speed.IsTimed() {
		return pairing{}
	}
	agreed, other := p.speed, av.slowestPeer(unit)
	if other.Speed.Slower(agreed) {
		agreed, p.slowedBy = other.Speed, other.Node
	}
	lacksVeto := slices.ContainsFunc(unit, func(in *instance) bool { return in.veto == nil })
	othersAgree := !lacksVeto && (agreed.IsTimed() || other.Speed == "")
	p.timed = othersAgree || len(av.link.Routers()) == 0
	p.brake = pair.Setup{Speed: agreed, Peers: len(av.link.Routers()), UsesPeerLink: !lacksVeto}.Brake()
	if p.brake == "" {
		p.watch = av.pairs.watchFor(pair.Timeout(agreed.Time()))
		p.tolerance = agreed.Tolerance()
	}
	return p
}

func (p *pairs) watchFor(timeout time.Duration) *pairWatch {
	for _, w := range p.watches {
		if w.Timeout == timeout {
			return w
		}
	}
	w := &pairWatch{Timeout: timeout}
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

// noteAdvert counts an advert as a sign of life of the holder.
func (av *Availability) noteAdvert(now vrrp.Instant, in *instance) {
	if w := in.pairing.watch; w != nil {
		w.Heard()
		w.Start(now)
	}
}

// runPairs sends the polls and heartbeats that are due.
func (av *Availability) runPairs(now vrrp.Instant) {
	if at := av.pairs.heartbeat.Deadline(); at != 0 && at <= now {
		av.sendToPair(wire.TypeAnswer, av.pairs.tag, av.pairs.heartbeat.Beat(now))
		if av.pairs.heartbeat.LostBackup(now) {
			av.surveyHeldPorts(now)
		}
	}
	for _, w := range av.pairs.watches {
		if at := w.Deadline(); at != 0 && at <= now {
			av.poll(now, w)
		}
	}
}

// sendToPair sends a poll, a reply or a heartbeat on every path to the other node.
func (av *Availability) sendToPair(t wire.Type, tag wire.Tag, nonce pair.Nonce) {
	if len(av.link.Routers()) != 1 {
		return
	}
	p := av.link.Routers()[0]
	if t == wire.TypeQuery {
		_ = av.link.SendQuery(p, 0, tag, uint64(nonce), veto.NodeID{})
	} else {
		_ = av.link.SendAnswer(p, 0, tag, veto.Answer{Nonce: uint64(nonce), AdvertAge: veto.Never, LANHeard: veto.Never})
	}
	av.link.RepeatOnLAN(p)
}

// watchesPeer reports whether the other node holds the instance. It is polled during FAULT too, so that
// its death is known when the fault clears.
func (av *Availability) watchesPeer(in *instance) bool {
	peers := av.link.Routers()
	waits := in.State == vrrp.Backup || in.State == vrrp.Fault
	return waits && len(peers) == 1 && silentholder.AdvertisedLast(in.Senders, peers[0].Node, peers[0].Sources)
}

// followsPeer reports whether the instance is a backup of the other node.
func (av *Availability) followsPeer(in *instance) bool {
	return in.State == vrrp.Backup && av.watchesPeer(in)
}

func (av *Availability) poll(now vrrp.Instant, w *pairWatch) {
	awaitsReplaced := w.takenAt != 0 && now.Sub(w.takenAt) <= notifyFor
	if !awaitsReplaced && !slices.ContainsFunc(w.instances, av.watchesPeer) {
		w.Stop()
		return
	}
	av.sendToPair(wire.TypeQuery, w.instances[0].tag, w.Poll(now))
	if !w.Suspects(now) || !slices.ContainsFunc(w.instances, av.followsPeer) {
		w.checks = nil
	} else if av.checkPorts(now, w) {
		av.replaceHolder(now, w)
		w.Checked(now)
	}
}

// handlePoll takes a poll, a reply or a heartbeat.
func (av *Availability) handlePoll(now vrrp.Instant, p *peer, msg *wire.Message) {
	nonce := pair.Nonce(msg.Nonce)
	switch {
	case msg.Type == wire.TypeQuery:
		p.ListensOnLAN = true
		av.pairs.tag = wire.Tag{Family: msg.Tag.Family, VRID: msg.Tag.VRID}
		av.pairs.heartbeat.Polled(now, nonce)
		if !av.ability.RealTime {
			nonce |= pair.Unscheduled
		}
		av.sendToPair(wire.TypeAnswer, av.pairs.tag, nonce|pair.Agreed)
		av.watchPairLAN(now, p, nonce.Timeout())
	case nonce&pair.Unasked != 0:
		for _, w := range av.pairs.watches {
			w.Heard()
		}
	default:
		p.ListensOnLAN = p.ListensOnLAN || nonce&pair.Agreed != 0
		for _, w := range av.pairs.watches {
			if w.Timeout == nonce.Timeout() {
				w.Replied(now, nonce)
				w.takenAt = 0
				av.prepareChecks(now, w)
			}
		}
		av.watchPairLAN(now, p, nonce.Timeout())
	}
}

// watchPairLAN alerts the veto machines if polls arrive on the mesh network but no longer on a LAN. The
// holder is alive then, and releases the addresses itself if its port is dead.
func (av *Availability) watchPairLAN(now vrrp.Instant, p *peer, timeout time.Duration) {
	silence := timeout - pair.ProbeTime - timeout/8
	p.WatchLANs(now, timeout, silence, func(at netip.Addr) bool {
		for _, in := range av.lan.instancesAt(at) {
			if w := in.pairing.watch; w == nil || w.Timeout > timeout {
				continue
			}
			if in.State == vrrp.Active {
				av.vetoes.step(now, in, &veto.LANSilent{Within: pair.ProbeTime * 3 / 4})
			} else {
				av.vetoes.step(now, in, &veto.LANSilent{Of: p.Node, Within: pair.ProbeTime})
			}
		}
		return true
	})
}
