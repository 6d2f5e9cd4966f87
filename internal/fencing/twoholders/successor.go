package twoholders

import (
	"net/netip"
	"slices"
	"time"

	"github.com/keepmesh/keepmesh/internal/fencing/pair"
	"github.com/keepmesh/keepmesh/internal/fencing/veto"
	"github.com/keepmesh/keepmesh/internal/util/backoff"
	"github.com/keepmesh/keepmesh/vrrp"
)

const (
	// noticeRetry is the time between two notices to a rival whose advert is being ignored.
	noticeRetry = 20 * time.Millisecond
	// contestTime is how long such adverts are ignored without an answer.
	//
	// Invariant: no notice is sent in its last noticeLifetime, so all have expired when it ends.
	contestTime = 300 * time.Millisecond
	// maxReorder is how long after its concession an earlier advert of a rival may still arrive.
	maxReorder = 200 * time.Millisecond
	// The pause between two attempts to get a proof doubles between these bounds.
	minProbePause, maxProbePause = 500 * time.Millisecond, 8 * time.Second
)

// Advert is an advert that a member has sent on the peer link.
type Advert struct {
	Node     veto.NodeID
	Source   netip.Addr
	Priority uint8        // not 0
	Sent     vrrp.Instant // on the sender's clock
}

// rival is a member that has held the addresses, and is not known to have released them.
type rival struct {
	Advert // the last one before this node took over

	provenAt    vrrp.Instant // when it was last sent a notice with proof; 0: never
	contestedAt vrrp.Instant // when its advert was first ignored; 0: none is being ignored
	retryAt     vrrp.Instant // when the contest continues
	stays       bool         // it has not conceded, so the priorities decide
}

// Successor is one instance's record of the holders that it may have replaced. The zero value is a
// backup that knows none.
type Successor struct {
	rivals []rival
	holds  bool
	proof  Proof
	cutOff bool // the last probes suggest that clients do not reach this node

	probeAt    vrrp.Instant // when the LAN is probed next; 0: never
	probePause time.Duration

	conceded     netip.Addr // the source of the last rival that has conceded
	concededAt   vrrp.Instant
	concededSent vrrp.Instant // the same moment on its own clock
}

func (s *Successor) find(node veto.NodeID) *rival {
	for n := range s.rivals {
		if s.rivals[n].Node == node {
			return &s.rivals[n]
		}
	}
	return nil
}

// Followed records a member's advert. It has no effect while this node is MASTER.
func (s *Successor) Followed(a Advert) {
	switch r := s.find(a.Node); {
	case s.holds:
	case r == nil:
		s.rivals = append(s.rivals, rival{Advert: a})
	default:
		r.Advert = a
	}
}

// HeardUntil records when a rival sent its last datagram before a silence. That dates the silence better
// than its last advert, after which others may have been lost.
func (s *Successor) HeardUntil(node veto.NodeID, sent vrrp.Instant) {
	if r := s.find(node); r != nil && !s.holds {
		r.Sent = sent
	}
}

// Forget drops the rivals for which gone is true.
func (s *Successor) Forget(gone func(Advert) bool) {
	s.rivals = slices.DeleteFunc(s.rivals, func(r rival) bool { return gone(r.Advert) })
}

// Released records that a member does not hold the addresses, as of sent on its own clock. It reports
// whether that ends a time in which both nodes may have held them.
func (s *Successor) Released(now vrrp.Instant, node veto.NodeID, sent vrrp.Instant) (won bool) {
	r := s.find(node)
	if r == nil {
		return false
	}
	if r.provenAt != 0 && now.Sub(r.provenAt) < contestTime {
		s.conceded, s.concededAt = r.Source, now
		s.concededSent = sent
	}
	s.Forget(func(a Advert) bool { return a.Node == node })
	return s.holds
}

// Advertised takes the sender's time of an advert. One from after a concession is a preemption, as by a
// node that has rebooted, and must not be mistaken for a late one.
func (s *Successor) Advertised(source netip.Addr, sent vrrp.Instant) {
	if source == s.conceded && sent > s.concededSent {
		s.conceded = netip.Addr{}
	}
}

// TookOver starts a term as MASTER, whose first probes are due at probeAt. cutOff says that the gateway
// has lately been silent.
func (s *Successor) TookOver(probeAt vrrp.Instant, cutOff bool) {
	s.Left()
	s.holds, s.cutOff = true, cutOff
	s.probeAt = probeAt
}

// Left ends the term. The rivals remain, because this node may take over again before they return.
func (s *Successor) Left() {
	for n := range s.rivals {
		s.rivals[n] = rival{Advert: s.rivals[n].Advert}
	}
	*s = Successor{rivals: s.rivals}
}

// IsOpen reports whether this node is MASTER, and another may be too.
func (s *Successor) IsOpen() bool { return s.holds && len(s.rivals) > 0 }

// Knows reports whether a member has held the addresses, and is not known to have released them.
func (s *Successor) Knows(node veto.NodeID) bool { return s.find(node) != nil }

// HasReplaced reports whether this node is MASTER, and has taken over from the router with this address.
func (s *Successor) HasReplaced(source netip.Addr) bool {
	return s.holds && slices.ContainsFunc(s.rivals, func(r rival) bool { return r.Source == source })
}

// ProbeAt returns when the LAN has to be probed, or 0.
func (s *Successor) ProbeAt() vrrp.Instant {
	if !s.IsOpen() {
		return 0
	}
	return s.probeAt
}

// Probing records that those probes have been requested.
func (s *Successor) Probing() { s.probeAt = 0 }

// Probed takes the result of the probes. It reports whether this node has to announce the addresses
// again, because it reaches the clients only now.
func (s *Successor) Probed(now vrrp.Instant, found pair.Finding) (announce bool) {
	wasCutOff := s.cutOff
	s.probeAt = 0
	switch found {
	case pair.Gone, pair.GoneLocally:
		s.proof, s.cutOff = ByProbes, false
	case pair.Unknown:
		s.proof, s.cutOff = Unprobed, false
	case pair.Isolated, pair.GatewayLost, pair.Alive, pair.Pending:
		s.cutOff = s.cutOff || found.IsCutOff()
		s.probePause = backoff.Next(s.probePause, minProbePause, maxProbePause)
		s.probeAt = now.Add(s.probePause)
	}
	return wasCutOff && found.IsGone()
}

// Assigned records that a cloud provider sends the clients to this node, which replaces the probes.
func (s *Successor) Assigned() {
	s.proof, s.cutOff = ByProvider, false
	s.probeAt = 0
}

// Withdraw drops the proof, because clients may no longer reach this node.
func (s *Successor) Withdraw() { s.proof = NoProof }

// IsCutOff reports whether this node is MASTER, and a rival may be serving clients that do not reach it.
func (s *Successor) IsCutOff() bool { return s.IsOpen() && s.cutOff }

// MustLose reports whether this node has to use the lowest priority, because a rival that may be serving
// the clients would yield to its usual one.
func (s *Successor) MustLose(priority uint8, source netip.Addr) bool {
	return s.holds && s.cutOff && slices.ContainsFunc(s.rivals, func(r rival) bool {
		return veto.Outranks(priority, source, r.Priority, r.Source)
	})
}

// Notice returns the notice for a member that has shown a sign of life, or false if none is due.
// lastSent is when that member sent its last datagram, on its own clock. A node that is not healthy
// serves nobody, whatever its probes have found.
func (s *Successor) Notice(now vrrp.Instant, node veto.NodeID, lastSent vrrp.Instant, healthy bool) (Notice, bool) {
	r := s.find(node)
	if !s.holds || r == nil || r.stays {
		return 0, false
	}
	if endsSoon := r.contestedAt != 0 && now.Sub(r.contestedAt) >= contestTime-noticeLifetime; endsSoon {
		return 0, false
	}
	if s.proof == NoProof || !healthy {
		return newNotice(NoProof, r.Sent, lastSent), true
	}
	r.provenAt = now
	return newNotice(s.proof, r.Sent, lastSent), true
}

// Refused takes a rival's answer that it stays MASTER. After a notice with proof that is final.
func (s *Successor) Refused(node veto.NodeID, answered Notice) {
	if r := s.find(node); s.holds && r != nil && answered.proof() != NoProof {
		r.stays = true
	}
}

// Ignores reports whether a MASTER ignores an advert to which VRRP would yield. The first one starts a
// contest, in which Due names the rival.
func (s *Successor) Ignores(now vrrp.Instant, source netip.Addr, interval time.Duration, healthy bool) bool {
	if source == s.conceded && now.Sub(s.concededAt) < min(maxReorder, interval) {
		return true
	}
	at := slices.IndexFunc(s.rivals, func(r rival) bool { return r.Source == source })
	if !s.holds || at < 0 || s.rivals[at].stays {
		return false
	}
	r := &s.rivals[at]
	mayConcede := r.provenAt != 0 && now.Sub(r.provenAt) < noticeLifetime
	if r.contestedAt == 0 && (mayConcede || s.proof != NoProof && healthy) {
		r.contestedAt, r.retryAt = now, now
	}
	return r.contestedAt != 0
}

// Deadline returns when Due must be called, or 0.
func (s *Successor) Deadline() (at vrrp.Instant) {
	for n := range s.rivals {
		if r := &s.rivals[n]; r.contestedAt != 0 && !r.stays {
			at = vrrp.Earliest(at, r.retryAt)
		}
	}
	return at
}

// Due continues the contests. It returns the rivals that get another Notice, and reports whether one has
// not answered in time, which leaves the decision to the priorities.
func (s *Successor) Due(now vrrp.Instant) (notify []veto.NodeID, unanswered bool) {
	for n := range s.rivals {
		switch r := &s.rivals[n]; {
		case r.contestedAt == 0 || r.stays || r.retryAt > now:
		case now.Sub(r.contestedAt) >= contestTime:
			r.stays, unanswered = true, true
		default:
			r.retryAt = now.Add(noticeRetry)
			notify = append(notify, r.Node)
		}
	}
	return notify, unanswered
}
