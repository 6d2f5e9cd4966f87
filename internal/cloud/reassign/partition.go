package reassign

import (
	"slices"
	"time"

	"github.com/keepmesh/keepmesh/internal/util/backoff"
)

// This file decides about an address that the provider has at an unreachable node. That node may hold
// too, and serve the clients. The address only comes back on evidence that at most one side has:
//
//   - this node belongs to the quorum, and gossip has given up on the other, or
//   - this node is the established holder, and clients reached it until it lost the address.
//
// An address that this node's own aborted move has sent there needs no evidence.

const (
	// established is how long an address must have been here, if the term began after the silence. The
	// node that it was taken from decides sooner.
	established = time.Minute
	// trafficSlack is how long before the last read that showed the addresses here a client's packet
	// still counts.
	trafficSlack = 2 * time.Second
	// readTime lets the other node read that its move was carried out. It would otherwise repeat it.
	readTime = 3 * time.Second
	// Further attempts back off between these bounds, in case both sides do have evidence.
	minSilentPause, maxSilentPause = 2 * time.Minute, 32 * time.Minute
)

// Standing is this node's position in its cluster.
type Standing int

// The values of Standing.
const (
	Standalone Standing = iota // it expects no other node
	InQuorum                   // it belongs to a majority of the voters
	Apart                      // it does not, so an unknown machine may be a member that it has not identified
)

// Standing sets this node's position in its cluster.
func (m *Machine) Standing(now time.Duration, s Standing) {
	if s != m.standing {
		m.standing, m.standingSince = s, now
	}
}

// Confirms sets whether the provider reports every accepted move that it does not carry out.
func (m *Machine) Confirms(on bool) { m.confirms = on }

// NeedsTraffic reports whether the caller should look for client traffic, and pass it to Served.
func (m *Machine) NeedsTraffic() bool { return m.standing == Apart && m.HasAddress() }

// HasAddress reports whether this node holds, and the provider last showed an address here.
func (m *Machine) HasAddress() bool { return m.holds && slices.ContainsFunc(m.addresses, m.isHere) }

// Served records that a client has reached this node.
func (m *Machine) Served(now time.Duration) { m.servedAt = now }

func (o Member) isSilent() bool { return o.SilentSince != 0 }

func (m *Machine) isHere(s addressState) bool { return s.place.Known && s.place.At == m.self }

// reclaimAt returns when to take an address from an unreachable member, or never. other is nil for an
// unknown machine.
func (m *Machine) reclaimAt(now time.Duration, s *addressState, other *Member) time.Duration {
	pause := time.Duration(0)
	if n := m.earlierLosses(s, silent, now-lossAge); n > 0 {
		pause = backoff.Delay(minSilentPause, maxSilentPause, n-1)
	}
	at := never
	switch {
	case other != nil && !other.Heard && m.standing == InQuorum:
		at = s.lost + pause
	case m.servedBetter(s, other) && m.confirms:
		at = s.lost + pause
	case m.servedBetter(s, other):
		at = s.lost + max(pause, readTime)
	}
	if !m.seen && !m.confirms { // the provider accepted the move, and may not have carried it out
		at = min(at, max(m.wrote+m.cfg.Switch, s.lost))
	}
	return at
}

// servedBetter reports whether clients have reached this node while the other could not. Of two nodes that
// clients reach, only the established holder has this evidence.
func (m *Machine) servedBetter(s *addressState, other *Member) bool {
	apartSince := m.standingSince
	if other != nil {
		apartSince = other.SilentSince
	}
	isEstablished := m.since < apartSince || s.hereUntil-s.hereSince >= established
	return s.hereUntil != 0 && isEstablished && m.servedAt > max(apartSince, s.hereUntil-trafficSlack)
}

// Assignment is what a holder knows about the node to which the provider sends the clients.
type Assignment int

// The values of Assignment.
const (
	Undecided Assignment = iota
	Here                 // this node, or it is moving the addresses here
	Elsewhere            // probably another node, which may hold too
)

// Assignment returns which of two holders should stay when they meet.
func (m *Machine) Assignment(now time.Duration) Assignment {
	isAway := func(s addressState) bool { return s.place.Known && s.place.At != m.self }
	isConfirmed := m.seen || m.confirms || now >= m.quiet
	isArriving := m.misses == 0 && (m.write != nil || m.had && (m.read <= m.wrote || !isConfirmed))
	hasFailed := m.misses > 0 && !m.isConfirmedHere()
	mayMeet := m.standing == Apart || slices.ContainsFunc(m.members, func(o Member) bool { return o.Holds || o.isSilent() })
	switch {
	case !m.holds || m.handover != nil:
		return Undecided
	case isArriving || slices.ContainsFunc(m.addresses, m.isHere):
		return Here
	case mayMeet && (hasFailed || slices.ContainsFunc(m.addresses, isAway)):
		return Elsewhere
	}
	return Undecided
}
