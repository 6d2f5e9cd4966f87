package cluster

import (
	"slices"
	"time"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/consensus"
	"github.com/keepmesh/keepmesh/internal/fencing/lease"
	"github.com/keepmesh/keepmesh/mesh"
)

// voterStartMargin allows for a vrrp process that has got its mesh.conf later than this process.
const voterStartMargin = 500 * time.Millisecond

// NotVoting returns why this node may be unable to grant or to get a lease yet, or "" if it is ready.
func (m *Member) NotVoting() string {
	set, voters := m.voters.set.Load(), m.raft.Status().Voters
	switch {
	case set == nil && m.isBeingSetUp():
		return "" // no node has an address to lose
	case set == nil || m.proc.LastSnapshot().Voters < set.Version:
		return "it does not know the voters yet"
	case len(set.Voters) != voters || voters < min(consensus.VoterCount(m.peers()), minTolerantVoters):
		return "the set of voters is still changing"
	case time.Since(m.began) < lease.Promise(lease.MaxDuration)+voterStartMargin:
		return "it has just started"
	}
	return ""
}

// minTolerantVoters is the smallest number of voters that keeps a majority after a failure.
const minTolerantVoters = 3

// Settling returns what has to happen before this node can stand in for one that stops, or "". With
// spare nodes the set of voters must be free to change, or a stop would have to wait for that too.
func (m *Member) Settling() string {
	if reason := m.raft.Settling(); reason != "" {
		return reason
	}
	set, changeable := m.voters.set.Load(), m.voters.changeable.Load()
	if set == nil || m.raft.Handover() == consensus.HandoverNone {
		return ""
	}
	if len(set.Voters) != m.raft.Status().Voters || changeable == nil || time.Now().Before(*changeable) {
		return "the set of voters is still changing"
	}
	return ""
}

// ExpectsPeerLinkFrom reports whether another node sends to this one on the peer link all the time.
func (m *Member) ExpectsPeerLinkFrom(n *mesh.Node) bool {
	id, _ := nodeID(m.id.UUID())
	set := m.voters.set.Load()
	votes := set != nil && slices.Contains(set.Voters, id)
	// Only a holder does. It sends no adverts to a witness, only the renewals of its leases.
	return slices.ContainsFunc(n.Digest.Instances, func(i mesh.Instance) bool {
		return i.IsMaster() && (m.cfg.Role != config.Witness || (i.Leased && votes))
	})
}
