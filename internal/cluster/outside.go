package cluster

import (
	"github.com/keepmesh/keepmesh/consensus"
	"github.com/keepmesh/keepmesh/daemon/ipc"
)

// This file is the only place that decides whether a node is outside its cluster. Such a node goes last,
// and yields to any host that answers for its addresses; see package internal/fencing/outdated.

// Position says whether a node is outside its cluster, and how sure it is that the cluster continues
// without it. The values are in that order.
type Position int32

// The positions. All but Inside are outside.
const (
	// Inside is a member, or a node without a cluster.
	Inside Position = iota
	// Disputed is a node of a pair, or one that has never been a member, whose key is refused. Refusal
	// is mutual, so the other node may be outside too.
	Disputed
	// LockedOut is a node of a larger cluster that some of its Raft servers refuse.
	LockedOut
	// Excluded is a node that was removed or replaced, or that a majority refuses.
	Excluded
)

// positionFinding is what a running member knows about the other nodes.
type positionFinding struct {
	hasMajority  bool
	isStandalone bool // an operator has told this node to serve without a majority
	hasState     bool // it has a Raft state
	wasMember    bool // it remembers the members of an earlier session
	// usesOwnCA is set with tls { }, where an expired CA makes all nodes refuse each other.
	usesOwnCA bool

	seedRefuses      bool // any host that it tries to join refuses it
	serverRefuses    bool // one of its own Raft servers does
	voters, refusing int  // its Raft voters, and those of them that refuse it
}

// next returns the position after a finding. Only a majority ends the time outside, because a silent
// node may still have the other key.
func (p Position) next(f positionFinding) Position {
	if f.hasMajority || f.isStandalone {
		return Inside
	}
	return max(p, f.position())
}

// position ignores the seeds of a node with a Raft state, because they may list a retired machine.
func (f positionFinding) position() Position {
	isRefused := f.serverRefuses || (f.seedRefuses && !f.hasState)
	wasReset := f.wasMember && !f.hasState
	majorityRefuses := f.refusing > f.voters/2 && !f.usesOwnCA
	switch {
	case !isRefused:
		return Inside
	case wasReset, majorityRefuses:
		return Excluded
	case f.voters > 2:
		return LockedOut
	}
	return Disputed
}

// updatePosition applies what this session currently knows.
func (m *Member) updatePosition() {
	s := m.raft.Status()
	f := positionFinding{
		// Raft has no quorum during an election, and a node that has just started may hear its leader first.
		hasMajority: s.Quorum || (s.Voters > 0 && s.Alive >= s.Needed), isStandalone: m.LatestConfig().Standalone,
		hasState: s.State != consensus.StateForming, wasMember: m.wasMemberBefore, usesOwnCA: m.cfg.TLS.CA != "",
		seedRefuses: m.mesh.IsRefused(), voters: s.Voters,
	}
	for _, server := range s.Servers {
		if !m.mesh.IsRefusedBy(server.Addr) {
			continue
		}
		f.serverRefuses = true
		if server.Voter {
			f.refusing++
		}
	}
	mgr := m.manager
	was := mgr.Position()
	now := was.next(f)
	if now == was || m.isLeaving.Load() || m.ctx.Err() != nil || !mgr.position.CompareAndSwap(int32(was), int32(now)) {
		return
	}
	if was == Inside {
		m.log.Warn("other nodes refuse this node's key, so it holds an address only if no other host does")
	}
	mgr.proc.OnLoop(mgr.sendStanding)
}

// Position returns whether this node is outside its cluster.
func (c *Current) Position() Position { return Position(c.position.Load()) }

// continueAlone tells the vrrp process that this node has no session any more.
func (mgr *Manager) continueAlone(p Position) {
	mgr.position.Store(int32(p))
	mgr.proc.OnLoop(mgr.resetStanding)
}

func (mgr *Manager) setUnadmitted(isUnadmitted bool) {
	if mgr.unadmitted.Swap(isUnadmitted) != isUnadmitted {
		mgr.proc.OnLoop(mgr.resetStanding)
	}
}

// resetStanding drops what the last session has found. It runs on the loop.
func (mgr *Manager) resetStanding() {
	mgr.proc.SendVRRP(&ipc.Message{ConfigUnconfirmed: &ipc.ConfigUnconfirmed{}})
	mgr.standing = ipc.ConfigStanding{Outdated: mgr.unadmitted.Load()}
	mgr.sendStanding()
}

// SetStanding tells the vrrp process how this node's configuration relates to the cluster's. It ignores
// s.Outside and s.Disputed, and runs on the loop.
func (m *Member) SetStanding(s ipc.ConfigStanding) {
	m.manager.standing = s
	m.manager.sendStanding()
}

// sendStanding runs on the loop.
func (mgr *Manager) sendStanding() {
	s := mgr.standing
	position := mgr.Position()
	s.Outside, s.Disputed = position != Inside, position == Disputed
	mgr.proc.SendVRRP(&ipc.Message{ConfigStanding: &s})
}
