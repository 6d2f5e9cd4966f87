package diagnose

import (
	"net/netip"
	"time"

	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/internal/diagnose/history"
)

// isTrusted reports whether the report's instances are up to date.
func isTrusted(n *status.Node) bool { return n.Live && !n.VRRPSilent }

// vrrpRepliedRecently reports whether the vrrp process is only slightly late, which is normal on a
// busy machine.
func vrrpRepliedRecently(n *status.Node) bool {
	return !n.Clock.IsZero() && n.Clock.Sub(n.AsOf) < 2*time.Second
}

// Input is everything that Assemble needs. Self is the queried node's report, and Others those of
// the other members.
type Input struct {
	Self           status.Node
	VirtualServers []status.VirtualServer // of the queried node
	Others         []status.Node
	Cluster        string
	Groups         []SharedGroup
	Quorum         status.Quorum
	Voters         []string // names of the Raft voters, for nodes that do not report those on leases
	Members        []status.Member
	UnicastAddrs   []netip.Addr // the IPv6 addresses by which unicast_peer lists the members
	Absent         []Absent
	Push           *status.Push // the push in progress, or nil
	Deaf           []string     // interfaces on which no host replies to the queried node
	ClosedFor      []string     // nodes that reach the queried node's host but cannot connect to its mesh port
	// Moves has the latest moves of each instance, from the queried node's copy of the history.
	Moves history.Recent
	// LostBind is the queried node's bind address, if no interface has it any more.
	LostBind netip.Addr
	// OtherClusters names the nodes that belong to another Raft cluster of the same name.
	OtherClusters []string
	// Reinstalled is copied to the status.
	Reinstalled []string
	// Returned names the members that gossip has found again within RejoinTime.
	Returned []string
	// Leaderless is how long the queried node has not heard a Raft leader; 0 if it is the leader.
	Leaderless time.Duration
	// JustStarted means that the queried node has not had time to find the other members.
	JustStarted bool
	// IsOutside means that the queried node was removed, or that other nodes refuse its key.
	IsOutside bool
	Now       time.Time

	nodesByMAC  map[string][]string                // see duplicateMACs
	fence       status.DefaultFence                // see defaultFence
	ballots     map[[2]*status.Node]*ballot        // see poll
	groupTimers map[*status.Node]map[string]timers // see slowestTimers
	addresses   func() map[netip.Addr]bool         // see ownAddresses
}
