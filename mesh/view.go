package mesh

import (
	"net/netip"
	"slices"
	"time"

	"github.com/keepmesh/keepmesh/mesh/capability"
)

// Status is a member's health according to gossip.
type Status string

// The statuses of a member. Left means that it announced its departure, Dead that the failure
// detector gave up on it.
const (
	Alive   Status = "alive"
	Suspect Status = "suspect" // no reply to this node for several probe rounds
	Left    Status = "left"
	Dead    Status = "dead"
)

// Role says whether a node votes and whether it may hold addresses.
type Role string

// The roles. A Voter votes and holds addresses, an Observer only holds, and a Witness only votes.
const (
	Voter    Role = "voter"
	Observer Role = "observer"
	Witness  Role = "witness"
)

// Node is one member of the mesh as this node sees it.
type Node struct {
	UUID   string         `json:"UUID"`
	Name   string         `json:"Name"`
	Addr   netip.AddrPort `json:"Addr"` // gossip, Raft and API
	Role   Role           `json:"Role"`
	Status Status         `json:"Status"`
	Boot   uint64         `json:"Boot"`
	// Term is the generation of the node's identity (see package clonecheck), not a Raft term.
	Term      uint64    `json:"Term"`
	Consensus Consensus `json:"Consensus"`
	PublicKey []byte    `json:"PublicKey"` // uncompressed P-256 point, for link.Identity.PairKey
	// Capability is what its release can do.
	Capability capability.Version `json:"Capability,omitempty"`
	// time since its last reply to a direct probe; negative if none
	Contact time.Duration    `json:"Contact"`
	RTT     time.Duration    `json:"RTT"` // round-trip time of that probe
	Digest  Digest           `json:"Digest"`
	AsOf    time.Time        `json:"AsOf"`  // when it last published, on its clock; zero if unknown
	Heard   time.Time        `json:"Heard"` // when that arrived, on this node's clock
	Found   map[uint8][]byte `json:"Found"` // parts from its PublishFound calls since it started
	// Unheard marks a dead member that a caller has added from its own records, because gossip does not
	// know it. Only its identity, address and role are set.
	Unheard bool `json:"-"`
}

// SeedStatus is the outcome of the latest attempt to join one seed.
type SeedStatus struct {
	Seed  string
	OK    bool
	Err   string    // last failure, empty if none
	Since time.Time // when OK last changed
	// Unreachable reports that the last attempt failed before a connection was established. Err then
	// omits the local port, so it is the same for every attempt and on every node.
	Unreachable bool
	// Conflicts reports that the seed claims to belong to this cluster but was rejected, as with another
	// key or a copied identity.
	Conflicts bool
}

// View is a snapshot of everything this node knows about the mesh. Its digests are shared with
// other Views and must not be modified.
type View struct {
	Self  string // this node's UUID
	Nodes []Node // sorted by name, then UUID; includes this node
	Seeds []SeedStatus
}

// Find returns the node with the given UUID.
func (v View) Find(uuid string) (Node, bool) {
	at := slices.IndexFunc(v.Nodes, func(n Node) bool { return n.UUID == uuid })
	if at < 0 {
		return Node{}, false
	}
	return v.Nodes[at], true
}
