package consensus

import (
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/raft"
)

// MaxVoters is the maximum number of voters. More would slow every write, and would only tolerate
// numbers of simultaneous failures that do not occur in practice.
const MaxVoters = 7

type verb string

const (
	admit   verb = "admit"   // add a non-voter
	promote verb = "promote" // make a non-voter a voter
	demote  verb = "demote"  // make a voter a non-voter
	move    verb = "move"    // update a server's address
	drop    verb = "remove"  // drop a server that was removed from the cluster
	replace verb = "replace" // remove a server whose name and address a new node has taken
)

type change struct {
	verb verb
	id   raft.ServerID
	addr raft.ServerAddress
	name string
}

// planInput is the input from which the next configuration change is planned.
type planInput struct {
	now          raft.Configuration
	state        State
	peers        []Peer
	leaseVoters  []string                 // the servers that grant leases; empty if none does yet
	away         map[string]time.Duration // servers that are unable to vote, and for how long
	replaceAfter time.Duration            // how long a voter may be away before a standby replaces it
}

// next returns the next single change, and the nodes that are left out because they have the state
// of another cluster.
//
// A new node starts as a non-voter and is promoted when it has caught up. The cluster has two
// voters or an odd number up to MaxVoters, and never reduces that number by itself. A dead voter is
// demoted before its standby is promoted. That keeps the failure tolerance in between, whereas four
// voters including a dead one would need all three others.
func (p *planInput) next() (next *change, foreign []Peer) {
	for _, srv := range p.now.Servers {
		if p.state.Removed[string(srv.ID)] {
			return &change{verb: drop, id: srv.ID, name: string(srv.ID)}, nil
		}
	}
	var ours []Peer
	for _, peer := range p.peers {
		switch {
		case !peer.Alive || p.state.Removed[peer.UUID]:
		case peer.Local.Bootstrapped && peer.Local.ClusterID != "" && peer.Local.ClusterID != p.state.Cluster.ID:
			foreign = append(foreign, peer)
		default:
			ours = append(ours, peer)
		}
	}
	for _, step := range []func([]Peer) *change{p.admitAndUpdate, p.demoteAbsent, p.grow} {
		if c := step(ours); c != nil {
			return c, foreign
		}
	}
	return nil, foreign
}

func (p *planInput) at(uuid string) int {
	return slices.IndexFunc(p.now.Servers, func(srv raft.Server) bool { return string(srv.ID) == uuid })
}

// admitAndUpdate admits new nodes and updates addresses and roles.
func (p *planInput) admitAndUpdate(ours []Peer) *change {
	for _, peer := range ours {
		c := change{id: raft.ServerID(peer.UUID), addr: serverAddress(peer.UUID, peer.Addr), name: peer.Name}
		at := p.at(peer.UUID)
		switch {
		case at < 0 && !peer.Local.said():
			continue // it has not reported its state yet
		case p.namesake(&peer) != "":
			// Check admitted nodes too: one may have been admitted before gossip declared its
			// predecessor dead.
			return &change{verb: replace, id: raft.ServerID(p.namesake(&peer)), name: peer.Name}
		case at < 0:
			c.verb = admit
		case p.now.Servers[at].Address != c.addr:
			c.verb = move
		case !peer.Role.votes() && p.now.Servers[at].Suffrage == raft.Voter && len(p.voters()) > 1:
			c.verb = demote
		default:
			continue
		}
		return &c
	}
	return nil
}

// namesake returns the server that a new node replaces, which is one that is down and has the same
// name and address. No other node can have both while that server lives. The name alone is not
// enough, or a partitioned node could lose its vote.
func (p *planInput) namesake(peer *Peer) string {
	for _, srv := range p.now.Servers {
		uuid, addr := splitAddress(srv.Address)
		if uuid == peer.UUID || addr != peer.Addr || p.state.Nodes[uuid].Name != peer.Name {
			continue
		}
		if !slices.ContainsFunc(p.peers, func(o Peer) bool { return o.UUID == uuid && o.Alive }) {
			return uuid
		}
	}
	return ""
}

// standbys returns the non-voters that could be promoted now. Witnesses come first, since voting is
// their only purpose.
func (p *planInput) standbys(ours []Peer) []Peer {
	var out []Peer
	for _, peer := range ours {
		at := p.at(peer.UUID)
		if at < 0 || p.now.Servers[at].Suffrage == raft.Voter || !peer.Role.votes() || peer.Local.Failing {
			continue
		}
		if peer.Local.Ready || peer.Local.Protocol == 0 {
			out = append(out, peer)
		}
	}
	slices.SortFunc(out, func(a, b Peer) int {
		if a.Role != b.Role && (a.Role == Witness || b.Role == Witness) {
			return strings.Compare(string(b.Role), string(a.Role))
		}
		return strings.Compare(a.Name+a.UUID, b.Name+b.UUID)
	})
	return out
}

func (p *planInput) voters() []string {
	var out []string
	for _, srv := range p.now.Servers {
		if srv.Suffrage == raft.Voter {
			out = append(out, string(srv.ID))
		}
	}
	return out
}

// settled reports whether the lease voters equal the Raft voters. Further changes wait for that,
// because a voter that grants no leases yet adds no failure tolerance.
func (p *planInput) settled(voters []string) bool {
	grantsNone := func(uuid string) bool { return !slices.Contains(p.leaseVoters, uuid) }
	return len(p.leaseVoters) == 0 || len(p.leaseVoters) == len(voters) && !slices.ContainsFunc(voters, grantsNone)
}

// demoteAbsent demotes a voter that has been away too long, if a standby can replace it.
func (p *planInput) demoteAbsent(ours []Peer) *change {
	voters := p.voters()
	if len(voters) < 3 || len(p.standbys(ours)) == 0 || !p.settled(voters) {
		return nil
	}
	for _, uuid := range voters {
		if p.away[uuid] >= p.replaceAfter {
			return &change{verb: demote, id: raft.ServerID(uuid), name: p.state.Nodes[uuid].Name}
		}
	}
	return nil
}

// grow promotes the next standby while there are fewer voters than the cluster size allows. Two
// voters tolerate no failure anyway, so the third is promoted at once, unless a previous voter
// still grants leases.
func (p *planInput) grow(ours []Peer) *change {
	voters, ready := p.voters(), p.standbys(ours)
	previous := func(uuid string) bool { return !slices.Contains(voters, uuid) }
	waits := !p.settled(voters) && (len(voters) > 2 || slices.ContainsFunc(p.leaseVoters, previous))
	if len(ready) == 0 || len(voters) >= size(len(voters)+len(ready)) || waits {
		return nil
	}
	n := ready[0]
	return &change{verb: promote, id: raft.ServerID(n.UUID), addr: serverAddress(n.UUID, n.Addr), name: n.Name}
}

// VoterCount returns how many voters a cluster of these peers has once all promotions are done.
func VoterCount(peers []Peer) int {
	candidates := 0
	for n := range peers {
		if peers[n].Alive && peers[n].Role.votes() {
			candidates++
		}
	}
	return size(candidates)
}

// size returns the number of voters for a cluster of n nodes.
func size(n int) int {
	switch {
	case n <= 2:
		return n
	case n >= MaxVoters:
		return MaxVoters
	}
	return n - 1 + n%2
}
