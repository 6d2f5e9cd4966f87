package status

import (
	"slices"
	"time"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/daemon/ipc"
)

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
	// the interface that each `interface SUBNET` stands for on this node, by subnet
	Interfaces map[string]string `json:"interfaces,omitempty"`
}

// The values of Member.Status.
const (
	MemberAlive   = "alive"
	MemberSuspect = "suspect" // it does not reply to this node
	MemberLeft    = "left"    // it announced its departure
	MemberDead    = "dead"    // the failure detector gave up on it
)

// The values of Member.Role.
const (
	RoleVoter    = string(config.Voter)
	RoleObserver = string(config.Observer)
	RoleWitness  = string(config.Witness)
)

// QuorumLeader is the Quorum.State of the Raft leader.
const QuorumLeader = "leader"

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
	// Capability numbers what the member's release can do; see package mesh/capability.
	Capability int `json:"capability,omitempty"`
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
	// Expected is bootstrap_expect while the cluster has not formed, and 0 afterwards.
	Expected int `json:"expected,omitempty"`
	// Settling says what has to happen before this node can stand in for one that stops.
	Settling string `json:"settling,omitempty"`
	// Awaited says which second or third voter is still missing. Unlike Settling, it does not delay a push.
	Awaited string `json:"awaited,omitempty"`
	// Unwritable counts the voters among Alive whose disk is not writable. It is 0 while Have is set.
	Unwritable int `json:"unwritable,omitempty"`
	// VotersChanging is set while leases are in use, and their set of voters cannot drop a node at once.
	VotersChanging bool `json:"voters_changing,omitempty"`

	Failing string `json:"-"` // names of the voters whose disk is not writable
}

// Status is the state of the cluster as seen from Node, the queried node. It is the output of status
// --json.
type Status struct {
	Node           string          `json:"node"`
	Cluster        string          `json:"cluster"`
	AsOf           time.Time       `json:"as_of"`
	Service        Service         `json:"service"` // the verdict on the worst instance
	Quorum         Quorum          `json:"quorum"`
	Voters         []Voter         `json:"voters,omitempty"` // on leases; empty if none is in use
	DefaultFence   DefaultFence    `json:"default_fence,omitzero"`
	Config         Config          `json:"config"`
	Members        []Member        `json:"members"`
	Instances      []Instance      `json:"instances"`
	Groups         []Group         `json:"groups"`
	Pools          []Pool          `json:"pools,omitempty"`
	Push           *Push           `json:"push,omitempty"`      // the configuration push in progress
	VirtualServers []VirtualServer `json:"virtual_servers"`     // of the queried node
	Directors      []string        `json:"directors,omitempty"` // the reachable nodes that have virtual servers
	// Refused counts, by cause, the packets that the queried node rejected and that belong to no
	// instance. RefusedAt is the time of the last one.
	Refused   []ipc.Refusal  `json:"refused"`
	RefusedAt time.Time      `json:"refused_at,omitzero"`
	Paths     []ipc.WirePath `json:"paths"`            // the paths of the queried node's peer link
	Probes    []Probe        `json:"probes,omitempty"` // the probe_listen ports
	Hears     []Hearing      `json:"hears"`            // who hears whom, by path and direction
	// Checks has the result of each tracked script, process and file on each node.
	Checks []CheckResult `json:"checks,omitempty"`
	// Regressions are the checks that have broken on a node since its last maintenance began.
	Regressions []Regression `json:"regressions,omitempty"`
	// Absent names the nodes that belong to the cluster but are missing from Members, because gossip
	// has forgotten them.
	Absent []string `json:"absent,omitempty"`
	// AbsentMembers describes the same nodes, as far as the cluster has stored them.
	AbsentMembers []Member `json:"absent_members,omitempty"`
	// Reinstalled names the members that may vote, and whose former identity is still in the cluster.
	Reinstalled []string `json:"reinstalled,omitempty"`
	// Maintenance and Holds are the current requests of operators.
	Maintenance []Maintenance `json:"maintenance"`
	Holds       []Hold        `json:"holds"`
	Standstills []Standstill  `json:"standstills"` // the longest stall of each reachable node
	Paces       []Pace        `json:"paces"`       // the failover time that each node's stall history allows
	// Alarms are sorted by severity, worst first. Warnings has the same as plain strings.
	Alarms   []Alarm  `json:"alarms"`
	Warnings []string `json:"warnings"`
}

// Maintenance describes a node that leaves its addresses to others at an operator's request.
type Maintenance struct {
	Node   string    `json:"node"`
	Since  time.Time `json:"since"`
	Until  time.Time `json:"until,omitzero"` // when it expires; zero if it lasts until it is ended
	Reason string    `json:"reason,omitempty"`
	By     string    `json:"by,omitempty"`
	Strict bool      `json:"strict,omitempty"` // the node holds nothing even if it is the last one
	// the node's addresses whose real servers were drained as well
	Drained []string `json:"drained,omitempty"`
}

// Regression is a tracked check that passed on a node when its last maintenance began, and now fails there
// or has no result. It is never primary_only.
type Regression struct {
	Node      string   `json:"node"`
	Tracker   string   `json:"tracker"`   // the check's kind and name, as in "script:chk_web"
	Instances []string `json:"instances"` // the affected instances, as that node names them
}

// Hold keeps an instance on the node to which an operator moved it, by adding Amount to its
// priority there.
type Hold struct {
	Node     string    `json:"node"`
	Instance string    `json:"instance"`
	Amount   int       `json:"amount"`
	Since    time.Time `json:"since"`
	Until    time.Time `json:"until"`
	By       string    `json:"by,omitempty"`
}

// AllMembers returns Members, followed by AbsentMembers.
func (s *Status) AllMembers() []Member { return append(slices.Clip(s.Members), s.AbsentMembers...) }

// Maintained returns a node's maintenance, or nil.
func (s *Status) Maintained(node string) *Maintenance {
	for n := range s.Maintenance {
		if s.Maintenance[n].Node == node {
			return &s.Maintenance[n]
		}
	}
	return nil
}

// Push is a configuration push in progress.
type Push struct {
	Version uint64    `json:"version"`
	From    string    `json:"from"` // the node that leads the push
	Who     string    `json:"who"`
	Since   time.Time `json:"since"`
	State   string    `json:"state"` // trying, confirming or undoing
	Why     string    `json:"why,omitempty"`
	// Nodes lists the nodes that take part, and Runs those that run the version already.
	Nodes []string `json:"nodes"`
	Runs  []string `json:"runs"`
}

// Answers reports whether another node replied to this query.
func (s *Status) Answers(node string) bool {
	return slices.ContainsFunc(s.Instances, func(i Instance) bool {
		return slices.ContainsFunc(i.Peers, func(p Peer) bool { return p.Node == node && p.Live })
	})
}
