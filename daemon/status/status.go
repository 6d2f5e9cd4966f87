// Package status combines the reports of all nodes into the state of the cluster, and renders it
// for people. Nothing is stored: each node reports on itself, and the node that a client queries
// (the "queried node") combines the reports.
//
// Only current knowledge is shown. An unreachable node appears as UNKNOWN with its last report, and
// counts as a holder only while a reachable node hears its adverts.
//
//	reports ──▶ matchRouters: which instances form one virtual router
//	        ──▶ findHolders: who holds it, by reports and by adverts heard
//	        ──▶ alarms: what an operator should look at, and what to do
//	        ──▶ Write, Explain: the same as text
//
// The package is pure: it does no I/O beyond the writers that it is given.
package status

import (
	"net/netip"
	"slices"
	"time"

	"github.com/keepmesh/keepmesh/daemon/ipc"
)

// Node is one node's report on itself. Nodes exchange it as JSON.
type Node struct {
	Name      string               `json:"name"`
	UUID      string               `json:"uuid,omitempty"`
	AsOf      time.Time            `json:"as_of"`
	Live      bool                 `json:"live"` // the node replied just now; otherwise the data comes from gossip
	Instances []ipc.InstanceStatus `json:"instances"`
	Groups    []ipc.GroupStatus    `json:"groups"`
	Config    Config               `json:"config"`
	// the vrrp process did not reply to the control process
	VRRPSilent bool   `json:"vrrp_silent,omitempty"`
	WireError  string `json:"wire_error,omitempty"`
	// timers that the vrrp process served late since it started
	LateTimers uint64 `json:"late_timers,omitempty"`
	// the longest stall in 100 days; null if there was none
	Standstill *Standstill `json:"standstill,omitempty"`
	Pace       *Pace       `json:"pace,omitempty"`     // null from earlier releases and without a mesh
	Ordinary   string      `json:"ordinary,omitempty"` // why the vrrp process has no real-time scheduling
	// Refused counts, by cause, the rejected packets that belong to no instance. RefusedAt is the
	// time of the last one.
	Refused   []ipc.Refusal       `json:"refused,omitempty"`
	RefusedAt time.Time           `json:"refused_at,omitzero"`
	Paths     []ipc.WirePath      `json:"paths,omitempty"`    // the paths of its peer link
	Probes    []ipc.ProbePort     `json:"probes,omitempty"`   // its probe_listen ports
	Networks  map[string][]string `json:"networks,omitempty"` // the prefixes of each interface, by its name
	Alarms    []Alarm             `json:"alarms,omitempty"`   // the alarms that the node raises itself
	// Maintenance and Holds are operators' requests. Their times are by the node's clock, which
	// read Clock when it made the report.
	Maintenance *Maintenance `json:"maintenance,omitempty"`
	Holds       []Hold       `json:"holds,omitempty"`
	Clock       time.Time    `json:"clock,omitzero"`
	// Strangers are duplicate IPs: other machines that answer for the addresses of the node's
	// instances. MACs are the node's own MAC addresses on those LANs, and VirtualMACs the subset
	// that other nodes may share.
	Strangers   []Stranger `json:"strangers,omitempty"`
	MACs        []string   `json:"macs,omitempty"`
	VirtualMACs []string   `json:"virtual_macs,omitempty"`
	// addresses whose holder advertises but does not reply to the node's probes
	Mute    []Stranger `json:"mute,omitempty"`
	Release string     `json:"release,omitempty"` // the version of keepmesh; empty for earlier releases
	KeyIDs  []string   `json:"key_ids,omitempty"` // identify the cluster keys that it accepts, the primary key first
	// URL of its web page; empty if other machines cannot reach it
	Page string `json:"page,omitempty"`
	// Voters are the voters on leases as this node sees them; empty if it uses no leases or has an
	// earlier release. Gateways has the first hop of each path to the nodes without a direct one.
	Voters   []ipc.VoterState        `json:"voters,omitempty"`
	Gateways map[string][]netip.Addr `json:"gateways,omitempty"`

	// Late means that the node missed the deadline although gossip still hears it. Signs are the
	// results of probing such a node. Lost is when gossip last heard a node that it has given up
	// on.
	Late  bool      `json:"-"`
	Signs Signs     `json:"-"`
	Lost  time.Time `json:"-"`
	Via   string    `json:"-"` // the node that relayed the report, if there is no direct path
}

// trusted reports whether the report's instances are up to date.
func (n *Node) trusted() bool { return n.Live && !n.VRRPSilent }

// vrrpRepliedRecently reports whether the vrrp process is only slightly late, which is normal on a
// busy machine.
func (n *Node) vrrpRepliedRecently() bool {
	return !n.Clock.IsZero() && n.Clock.Sub(n.AsOf) < 2*time.Second
}

// Config identifies the configuration that a node runs.
type Config struct {
	Version uint64   `json:"version"`
	Hash    string   `json:"hash"`
	Trial   bool     `json:"trial,omitempty"`  // the version may still be rolled back
	File    string   `json:"file,omitempty"`   // the file that a daemon without a mesh was started with
	Policy  string   `json:"policy,omitempty"` // the fencing policy of the cluster
	Unmade  []string `json:"unmade,omitempty"` // configured instances that this node could not create
	// the IDs of the @id lines, if none matches this node
	ForOthers []string `json:"for_others,omitempty"`
}

// Member is a node of the mesh as gossip sees it.
type Member struct {
	Name    string   `json:"name"`
	Addr    string   `json:"addr"`
	Role    string   `json:"role"`
	Status  string   `json:"status"` // alive, suspect, left, dead
	UUID    string   `json:"uuid,omitempty"`
	Wire    []string `json:"wire,omitempty"`    // its peer link addresses, one for each path
	Page    string   `json:"page,omitempty"`    // URL of its web page
	Release string   `json:"release,omitempty"` // the version of keepmesh; empty if unknown
	// LastSeen is when an unreachable member was last heard, by the queried node's clock. It is zero
	// for a reachable member, or if the time is unknown.
	LastSeen time.Time `json:"last_seen,omitzero"`
	// ConfigVersion is the pushed version that the member runs; 0 if it runs its own file or is
	// unreachable.
	ConfigVersion uint64 `json:"config_version,omitempty"`
}

// Quorum is the state of the Raft cluster as this node sees it.
type Quorum struct {
	Have             bool   `json:"have"`
	Leader           string `json:"leader"`
	Voters           int    `json:"voters"`
	Alive            int    `json:"alive"`
	FailureTolerance int    `json:"failure_tolerance"`
	Term             uint64 `json:"term"`
	CommitIndex      uint64 `json:"commit_index"`
	AppliedIndex     uint64 `json:"applied_index"`
	State            string `json:"state"` // leader, follower, candidate, none, failed: ...

	Failing string `json:"-"` // names of the voters whose disk is not writable
}

// Fencing describes an instance's right to hold. Under fencing_policy quorum the holder has a
// lease; a later lease has a higher Epoch, and LeaseMS is the time left if it is not renewed.
// Verdict and Text say why the queried node does not take over.
type Fencing struct {
	Policy  string `json:"policy"`
	Epoch   uint64 `json:"epoch"`
	LeaseMS int64  `json:"lease_ms"`
	Verdict string `json:"verdict"`
	Text    string `json:"text,omitempty"`
}

// Peer is another node's view of an instance. If the node is unreachable, State is UNKNOWN and
// Reason gives its last known state.
type Peer struct {
	Node              string     `json:"node"`
	State             string     `json:"state"`
	Priority          int        `json:"priority"`
	EffectivePriority int        `json:"effective_priority"`
	HeardMS           *int64     `json:"heard_ms"`      // since this node heard its adverts on the LAN; null: never
	MeshHeardMS       *int64     `json:"mesh_heard_ms"` // the same on the peer link
	Reason            string     `json:"reason,omitempty"`
	Since             time.Time  `json:"since,omitzero"` // when it entered its state, by the queried node's clock
	Verdict           string     `json:"verdict,omitempty"`
	VerdictText       string     `json:"verdict_text,omitempty"`
	Terms             []ipc.Term `json:"terms,omitempty"`
	DownMS            int64      `json:"down_ms,omitempty"` // its Active_Down_Interval
	// the setting that stops or delays preemption, such as nopreempt
	Patience string    `json:"patience,omitempty"`
	AsOf     time.Time `json:"as_of"`
	Live     bool      `json:"live"`
	Late     bool      `json:"late,omitempty"`     // the node missed the deadline, but gossip still hears it
	NoLease  string    `json:"no_lease,omitempty"` // why the voters would not grant it a lease
	Unfit    string    `json:"unfit,omitempty"`    // why the cloud provider cannot move the addresses to it
	Lacks    []string  `json:"lacks,omitempty"`    // the holder's addresses that its instance does not have
}

// The values of Instance.Held.
const (
	ByOne     = "one"
	ByNobody  = "nobody"  // all nodes with the instance are reachable, and none holds it
	ByUnknown = "unknown" // no holder is known, and a possible holder is unreachable
	ByTwo     = "several"
)

// Instance is one vrrp_instance across all nodes. State, the priorities, Reason and Since are those
// of the queried node; State is empty if that node lacks the instance.
type Instance struct {
	Name      string   `json:"name"`
	Family    string   `json:"family"`
	VRID      int      `json:"vrid"`
	Interface string   `json:"interface"`
	State     string   `json:"state"`
	Owner     string   `json:"owner"`            // the current holder (not RFC 9568's address owner); empty if unknown
	Owners    []string `json:"owners,omitempty"` // set only if there are several holders
	Held      string   `json:"held"`             // ByOne, ByNobody, ByUnknown or ByTwo
	// why the queried node, which claims to hold, may not be the holder that clients see
	Doubt string `json:"doubt,omitempty"`
	// OwnerSince is when the holder took over, by the queried node's clock, and OwnerReason is why.
	OwnerSince        time.Time `json:"owner_since,omitzero"`
	OwnerReason       string    `json:"owner_reason,omitempty"`
	Priority          int       `json:"priority"`
	EffectivePriority int       `json:"effective_priority"`
	VIPs              []string  `json:"vips"` // the holder's or, without a holder, the queried node's
	// configured on some nodes, but missing from VIPs
	OtherVIPs []string `json:"other_vips,omitempty"`
	Lacks     []string `json:"lacks,omitempty"` // the holder's addresses that the queried node's instance does not have
	// move with the VIPs, but are not advertised
	ExcludedVIPs []string `json:"excluded_vips,omitempty"`
	// Place is the queried node's position in the order of succession, starting at 1; 0 if it lacks
	// the instance.
	Place    int       `json:"place,omitempty"`
	Reason   string    `json:"reason"`
	Since    time.Time `json:"since"`
	Master   string    `json:"master_address,omitempty"` // source address of a holder that is not a member
	AdvertMS int64     `json:"advert_ms"`
	DownMS   int64     `json:"down_ms"`
	// the setting that stops or delays preemption, such as nopreempt
	Patience string     `json:"patience,omitempty"`
	Terms    []ipc.Term `json:"terms,omitempty"`
	Fencing  Fencing    `json:"fencing"`
	// Replaced is the failover time if leases decide it. It is null if VRRP's timers do, or if no
	// node would take over.
	Replaced *Replaced `json:"replaced,omitempty"`
	Failover *Failover `json:"failover,omitempty"` // null without exactly one holder
	// why the voters would not grant the queried node a lease
	NoLease   string     `json:"no_lease,omitempty"`
	Unfit     string     `json:"unfit,omitempty"` // why the cloud provider cannot move the addresses to the queried node
	Verified  *Verified  `json:"verified"`        // null if there is no holder, or no member can probe it
	Cloud     *ipc.Cloud `json:"cloud,omitempty"` // the cloud provider's state, as the holder reports it
	Stats     ipc.Stats  `json:"stats"`
	Peers     []Peer     `json:"peers"`               // the other nodes, in the order of succession
	Routers   []Router   `json:"routers"`             // foreign routers
	Strangers []Stranger `json:"strangers,omitempty"` // duplicate IPs
	// unicast peers outside the mesh that no node has heard
	SilentPeers []string `json:"silent_peers,omitempty"`
	// null unless a reachable node has end_connections
	Connections *EndConnections `json:"connections,omitempty"`
	Pool        *PoolUnit       `json:"pool,omitempty"` // null unless it is in a pool
	// Refused counts the rejected adverts by cause. Refuser is the sender of the last one, and
	// RefusedAt its time.
	Refused   []ipc.Refusal `json:"refused"`
	Refuser   string        `json:"refuser,omitempty"`
	RefusedAt time.Time     `json:"refused_at,omitzero"`

	// lastHeld has the last known stretch of each unreachable node that last reported to hold.
	lastHeld []Stretch
}

// Addresses returns all addresses that move with the instance.
func (i *Instance) Addresses() []string { return slices.Concat(i.VIPs, i.ExcludedVIPs) }

// Verified says whether other nodes reach the addresses at their holder.
type Verified struct {
	By string `json:"by"` // the member whose ARP or ND probe reached the holder; empty if none did
	// when; if By is empty, the nodes that could check again are unreachable or in FAULT
	At    time.Time `json:"at,omitzero"`
	Doubt string    `json:"doubt,omitempty"` // what a failed probe found

	broken bool // most probing members have failed for longer than a failover takes
}

// Group is a sync group. State, Members and Since are those of the queried node.
type Group struct {
	Name    string    `json:"name"`
	State   string    `json:"state"`
	Members []string  `json:"members"`
	Since   time.Time `json:"since"`
	// The cluster-wide definition: the instances, the nodes that run all of them, the fencing
	// policy and the holder. These fields are empty without a mesh.
	Instances []string          `json:"instances,omitempty"`
	Nodes     []string          `json:"nodes,omitempty"`
	Policy    string            `json:"policy,omitempty"`
	Holder    string            `json:"holder,omitempty"`
	Differs   []GroupDifference `json:"differs,omitempty"`
}

// Status is the state of the cluster as seen from Node, the queried node. It is the output of status
// --json.
type Status struct {
	Node           string          `json:"node"`
	Cluster        string          `json:"cluster"`
	AsOf           time.Time       `json:"as_of"`
	Quorum         Quorum          `json:"quorum"`
	Voters         []Voter         `json:"voters,omitempty"` // on leases; empty if none is in use
	Config         Config          `json:"config"`
	Members        []Member        `json:"members"`
	Instances      []Instance      `json:"instances"`
	Groups         []Group         `json:"groups"`
	Pools          []Pool          `json:"pools,omitempty"`
	Push           *Push           `json:"push,omitempty"`  // the configuration push in progress
	VirtualServers []VirtualServer `json:"virtual_servers"` // of the queried node
	// Refused counts, by cause, the packets that the queried node rejected and that belong to no
	// instance. RefusedAt is the time of the last one.
	Refused   []ipc.Refusal  `json:"refused"`
	RefusedAt time.Time      `json:"refused_at,omitzero"`
	Paths     []ipc.WirePath `json:"paths"`            // the paths of the queried node's peer link
	Probes    []Probe        `json:"probes,omitempty"` // the probe_listen ports
	Hears     []Hearing      `json:"hears"`            // who hears whom, by path and direction
	// Checks has the result of each tracked script, process and file on each node.
	Checks []CheckResult `json:"checks,omitempty"`
	// Absent names the nodes that belong to the cluster but are missing from Members, because gossip
	// has forgotten them.
	Absent []string `json:"absent,omitempty"`
	// Maintenance and Holds are the current requests of operators.
	Maintenance []Maintenance `json:"maintenance"`
	Holds       []Hold        `json:"holds"`
	Standstills []Standstill  `json:"standstills"` // the longest stall of each reachable node
	Paces       []Pace        `json:"paces"`       // the failover time that each node's stall history allows
	// Alarms are sorted by severity, worst first. Warnings has the same as plain strings.
	Alarms   []Alarm  `json:"alarms"`
	Warnings []string `json:"warnings"`
}

// Input is everything that Assemble needs. Self is the queried node's report, and Others those of
// the other members.
type Input struct {
	Self           Node
	VirtualServers []VirtualServer // of the queried node
	Others         []Node
	Cluster        string
	Groups         []SharedGroup
	Quorum         Quorum
	Voters         []string // names of the Raft voters, for nodes that do not report those on leases
	Members        []Member
	Absent         []Absent
	Push           *Push    // the push in progress, or nil
	Deaf           []string // interfaces on which no host replies to the queried node
	ClosedFor      []string // nodes that reach the queried node's host but cannot connect to its mesh port
	// Leaderless is how long the queried node has not heard a Raft leader; 0 if it is the leader.
	Leaderless time.Duration
	Now        time.Time

	nodesByMAC map[string][]string        // see duplicateMACs
	ballots    map[[2]*Node]*ballot       // see poll
	addresses  func() map[netip.Addr]bool // see ownAddresses
}
