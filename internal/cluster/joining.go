package cluster

import (
	"fmt"
	"slices"
	"time"

	"github.com/keepmesh/keepmesh/consensus"
	"github.com/keepmesh/keepmesh/mesh"
)

// arrivalTime is how long a host that an invitation has admitted is expected to appear.
const arrivalTime = time.Minute

// AwaitedVoter says which voter a cluster that is too small to survive a failure is still waiting for,
// or returns "". isLeased is set if an address needs a majority.
func (m *Member) AwaitedVoter(isLeased bool) string {
	raft := m.raft.Status()
	if raft.Voters == 0 || raft.Voters >= minTolerantVoters {
		return ""
	}
	votes := map[string]bool{}
	for _, s := range raft.Servers {
		votes[s.UUID] = s.Voter
	}
	voterNames := map[string]bool{}
	for _, n := range m.mesh.View().Nodes {
		if n.Status == mesh.Alive && n.Role != mesh.Observer && !votes[n.UUID] {
			return n.Name + " is still becoming a voter"
		}
		voterNames[n.Name] = voterNames[n.Name] || votes[n.UUID]
	}
	for _, name := range m.invitations.recentGuests() {
		if !voterNames[name] {
			return name + " has used an invitation, but has not joined yet"
		}
	}
	if !isLeased {
		return ""
	}
	return unintendedPair(raft.Voters, m.statedSize())
}

// unintendedPair describes a cluster that has two voters although its stated size is larger, or returns "".
// A single voter is the result of a recovery, which needs no other node to be complete.
func unintendedPair(voters, size int) string {
	if voters != 2 || size <= voters {
		return ""
	}
	return fmt.Sprintf("the cluster has only 2 voters, but bootstrap_expect is %d; add a node, or lower it in each mesh.conf", size)
}

// hasJoined reports whether a live node of this name is listed in the store.
func (m *Member) hasJoined(name string) bool {
	state := m.raft.State()
	return slices.ContainsFunc(m.peers(), func(p consensus.Peer) bool { return p.Name == name && p.Alive && state.Nodes[p.UUID].UUID != "" })
}
