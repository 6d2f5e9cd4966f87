package cloud

import (
	"cmp"
	"slices"
	"time"

	"github.com/keepmesh/keepmesh/mesh"
)

// pairPing tracks the pings that the holder of an unfenced pair sends to its peer. Gossip and Raft
// need up to 2.5 s to notice a partition, but the peer may take the addresses after 2 s. The holder
// has to see its clients before that.
type pairPing struct {
	isRunning       bool
	unansweredSince time.Duration // when the oldest unanswered ping was sent; 0 if there is none
}

// pingPeer sends the next ping if this node is the holder of an unfenced pair, and reports whether
// the reply is overdue. The caller holds the mutex.
func (s *Service) pingPeer(members []mesh.Node) (isOverdue bool) {
	holdsUnfenced := slices.ContainsFunc(s.units, func(u *unit) bool { return u.holds && !u.isLeased() })
	// After maxSuspicion, a peer that gossip still lists is reachable by other means than UDP.
	isPair := len(members) == 1 && unheardFor(&members[0]) < maxSuspicion
	if !holdsUnfenced || !isPair || s.set.Ping == nil {
		s.ping.unansweredSince = 0
		return false
	}
	now := s.now()
	s.ping.unansweredSince = cmp.Or(s.ping.unansweredSince, now)
	if !s.ping.isRunning {
		s.ping.isRunning = true
		s.busy.Go(func() { s.sendPing(&members[0]) })
	}
	return now-s.ping.unansweredSince >= minSilence
}

func (s *Service) sendPing(peer *mesh.Node) {
	replies := s.set.Ping(peer)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.ping.isRunning = false
	if replies {
		s.ping.unansweredSince = 0
	}
}
