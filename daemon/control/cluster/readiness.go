package cluster

import (
	"time"

	"github.com/keepmesh/keepmesh/consensus"
	"github.com/keepmesh/keepmesh/vrrp/lease"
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
