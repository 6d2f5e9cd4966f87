package cluster

import (
	"context"
	"log/slog"
	"slices"
	"time"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/consensus"
	"github.com/keepmesh/keepmesh/internal/service/host"
	"github.com/keepmesh/keepmesh/mesh"
	"github.com/keepmesh/keepmesh/reasoncode"
)

// successorWait is how long the peer must stay away while a successor is there. A peer that the
// successor reaches reappears in gossip in that time, and a successor that votes wins an election.
const successorWait = 4 * RaftHeartbeat

// usesLeases reports whether any member is known to have an address under fencing_policy quorum.
func (m *Member) usesLeases() bool {
	if m.manager.fenced.Load() || m.LatestConfig().Fencing.Policy == config.PolicyQuorum {
		return true
	}
	isLeased := func(i mesh.Instance) bool { return i.Leased }
	return slices.ContainsFunc(m.mesh.View().Nodes, func(n mesh.Node) bool { return slices.ContainsFunc(n.Digest.Instances, isLeased) })
}

// admitSuccessor recovers a pair without leases whose other node has gone, once another node with
// the key is there. No write is lost, because each one needed this node. It belongs to Member.watch.
func (m *Member) admitSuccessor() {
	lost, name := m.pendingSuccession()
	switch {
	case name == "":
		m.successorSince = time.Time{}
		return
	case m.successorSince.IsZero():
		m.successorSince = time.Now()
		time.AfterFunc(successorWait, m.recheck.Ring)
		return
	case time.Since(m.successorSince) < successorWait || m.replies(m.ctx, &lost) || !m.hasNewestLog():
		return
	}
	m.successorSince = time.Time{}
	if err := m.raft.Succeed(lost.UUID); err != nil {
		m.manager.quiet.Log(m.log, slog.LevelError, "successor", "cannot admit the successor, will retry", "node", name, "err", err)
		return
	}
	m.proc.Event(reasoncode.ClusterRecovered, "", name+" replaces "+lost.Name+", which is unreachable; the cluster continues with the state of "+m.cfg.NodeName)
}

// hasNewestLog reports whether every live node with state has replied with a log that is not ahead
// of this node's. One is ahead if this node's disk was restored from a snapshot.
func (m *Member) hasNewestLog() bool {
	ctx, cancel := context.WithTimeout(m.ctx, queryTimeout)
	defer cancel()
	own, _ := m.raft.Last()
	others := slices.DeleteFunc(m.Alive(), func(n mesh.Node) bool { return !n.Consensus.Bootstrapped })
	isNotAhead := host.Parallel(others, func(n mesh.Node) bool {
		theirs, err := host.Get[lastEntry](ctx, m.transport, n.Addr.String(), lastEntryPath)
		return err == nil && theirs.Index > 0 && !theirs.After(own)
	})
	return !slices.Contains(isNotAhead, false)
}

// pendingSuccession returns the lost peer and the name of its successor. The name is empty if there is none.
func (m *Member) pendingSuccession() (lost consensus.Server, name string) {
	if m.raft.Led() || m.raft.Recovering() {
		return lost, ""
	}
	lost, isPair := m.Peer()
	isWitness := consensus.Role(m.cfg.Role) == consensus.Witness // it cannot know whether its peer uses leases
	if !isPair || isWitness || m.usesLeases() {
		return lost, ""
	}
	return lost, successorOf(lost.UUID, m.id.UUID(), m.raft.StoredClusterID(), m.peers())
}

// successorOf returns the name of a live node that can replace a lost voter, or "". There is none
// while a node of another cluster is alive, since the lost voter may have continued there.
func successorOf(lost, self, cluster string, peers []consensus.Peer) (name string) {
	for _, p := range peers {
		isHalfAdmitted := p.Local.Bootstrapped && p.Local.ClusterID == ""
		isOurs := p.Local.ClusterID == consensus.Blank || p.Local.ClusterID == cluster || isHalfAdmitted
		switch {
		case !p.Alive || p.UUID == self:
		case p.UUID == lost || !isOurs:
			return ""
		case p.Role == consensus.Voter && !p.Local.Failing:
			name = p.Name
		}
	}
	return name
}
