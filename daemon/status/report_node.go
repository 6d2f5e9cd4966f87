package status

import (
	"net/netip"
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
	Pace       *Pace       `json:"pace,omitempty"`     // null without a mesh
	Ordinary   string      `json:"ordinary,omitempty"` // why the vrrp process has no real-time scheduling
	// Refused counts, by cause, the rejected packets that belong to no instance. RefusedAt is the
	// time of the last one.
	Refused      []ipc.Refusal       `json:"refused,omitempty"`
	RefusedAt    time.Time           `json:"refused_at,omitzero"`
	Paths        []ipc.WirePath      `json:"paths,omitempty"`    // the paths of its peer link
	Probes       []ipc.ProbePort     `json:"probes,omitempty"`   // its probe_listen ports
	Networks     map[string][]string `json:"networks,omitempty"` // the prefixes of each interface, by its name
	Alarms       []Alarm             `json:"alarms,omitempty"`   // the alarms that the node raises itself
	Flaws        []Flaw              `json:"flaws,omitempty"`
	DefaultFence DefaultFence        `json:"default_fence,omitzero"`
	// StrictGateways are the instances whose traffic vrrp_strict drops, if the node forwards packets.
	StrictGateways []string `json:"strict_gateways,omitempty"`
	// Maintenance and Holds are operators' requests. Their times are by the node's clock, which
	// read Clock when it made the report.
	Maintenance *Maintenance `json:"maintenance,omitempty"`
	Holds       []Hold       `json:"holds,omitempty"`
	Clock       time.Time    `json:"clock,omitzero"`
	// Regressions are the checks that have broken since its last maintenance began.
	Regressions []Regression `json:"regressions,omitempty"`
	// Strangers are duplicate IPs: other machines that answer for the addresses of the node's
	// instances. MACs are the node's own MAC addresses on those LANs, and VirtualMACs the subset
	// that other nodes may share.
	Strangers   []Stranger `json:"strangers,omitempty"`
	MACs        []string   `json:"macs,omitempty"`
	VirtualMACs []string   `json:"virtual_macs,omitempty"`
	// addresses whose holder advertises but does not reply to the node's probes
	Mute    []Stranger `json:"mute,omitempty"`
	Release string     `json:"release,omitempty"` // the version of keepmesh
	KeyIDs  []string   `json:"key_ids,omitempty"` // identify the cluster keys that it accepts, the primary key first
	// Unheard marks a member that gossip has forgotten or not found yet. Only its identity and Signs are set.
	Unheard bool `json:"-"`
	// URL of its web page; empty if other machines cannot reach it
	Page string `json:"page,omitempty"`
	// Voters are the voters on leases as this node sees them. Gateways has the first hop of each path to the
	// nodes without a direct one.
	Voters   []ipc.VoterState        `json:"voters,omitempty"`
	Gateways map[string][]netip.Addr `json:"gateways,omitempty"`
	Director *Director               `json:"director,omitempty"` // null without virtual servers
	// Balanced has the services for which the node has real servers. It is empty without any, and nil if
	// they are unknown.
	Balanced Balanced `json:"balanced,omitzero"`
	// StartupDelayMS is how long after AsOf the node ignores adverts and takes nothing over, because of
	// vrrp_startup_delay or vrrp_delay_after_boot.
	StartupDelayMS int64 `json:"startup_delay_ms,omitempty"`

	// Late means that the node missed the deadline although gossip still hears it. Signs are the
	// results of probing such a node. Lost is when gossip last heard a node that it has given up
	// on.
	Late  bool      `json:"-"`
	Signs Signs     `json:"-"`
	Lost  time.Time `json:"-"`
	Via   string    `json:"-"` // the node that relayed the report, if there is no direct path
}

// CheckResult is the state of one tracked script, process or file on one node.
type CheckResult struct {
	Name      string   `json:"name"`
	Kind      string   `json:"kind"` // script, process or file
	Node      string   `json:"node"`
	Instances []string `json:"instances"` // the node's instances that track it
	State     string   `json:"state"`     // up, down, or unknown before the first result
	// MayFail means that down is a normal state: the check is primary_only, or all instances track
	// it with reverse.
	MayFail bool   `json:"may_fail,omitempty"`
	Cause   string `json:"cause,omitempty"`  // the result, such as "exit 7, 2 of 2"
	Output  string `json:"output,omitempty"` // the last line that a failing script printed
	// Since is when a script began to pass or to fail, by the queried node's clock.
	Since time.Time `json:"since,omitzero"`
	// GraceMS is how much longer a failure is deferred after a takeover or a notify script; 0 if none
	// is. State is up meanwhile.
	GraceMS int64 `json:"grace_ms,omitempty"`
}

// Pace is the failover time that a node's stall history allows under failover_speed auto.
type Pace struct {
	Node    string `json:"node,omitempty"`
	AfterMS int64  `json:"after_ms"`          // the failover time; 0 if VRRP's timers apply
	YoungS  int64  `json:"young_s,omitempty"` // seconds of monitoring left before the history counts
	// the longest stall that VRRP's timers would have tolerated
	Cause *Standstill `json:"cause,omitempty"`
}

// Term returns the lease duration that gives this failover time. It is shorter, because voters keep
// their promise beyond a lease's end (see lease.Promise).
func (p *Pace) Term() time.Duration { return TermOf(time.Duration(p.AfterMS) * time.Millisecond) }

// TermOf returns the lease duration that gives a failover time.
func TermOf(after time.Duration) time.Duration { return after * 5 / 6 }

// Hearing says when Node last heard From on one path.
type Hearing struct {
	Node    string `json:"node"`
	From    string `json:"from"`
	Path    string `json:"path"`     // "VRRP, VI_1" or "mesh, VI_1"
	HeardMS *int64 `json:"heard_ms"` // null: never
	// Late means that From is the holder and at least one of its adverts is overdue.
	Late bool `json:"late,omitempty"`
	// Current means that the last advert is at most two intervals old. An entry that is neither
	// current nor late is left over from an earlier time as the holder.
	Current bool `json:"current,omitempty"`
}

// Probe is the state of a probe_listen port on all nodes that have it.
type Probe struct {
	Listen string   `json:"listen"`
	Open   []string `json:"open"` // the nodes on which it is open
	Closed []string `json:"closed"`
}

// Standstill is a stall: a period in which a node's daemon did not run, because its machine was
// paused or busy. It is measured by late timers, so MS is a lower bound.
type Standstill struct {
	Node string    `json:"node,omitempty"`
	At   time.Time `json:"at"`
	MS   int64     `json:"ms"`
}

// Sign is the result of probing the host of an unreachable node.
type Sign string

// The probe results. Unasked means that no probe was possible, and Unrouted that the probing host
// has no route.
const (
	Unasked  Sign = ""
	Answers  Sign = "answers"
	Refuses  Sign = "refuses"
	Silent   Sign = "silent"
	Unrouted Sign = "unrouted"
	// Unresolved means that the host replies on the LAN, but the probing kernel has not learnt its
	// MAC address.
	Unresolved Sign = "unresolved"
)

// Nothing reports whether the probe got no reply.
func (s Sign) Nothing() bool { return s == Silent || s == Unrouted }

// Signs are the results of probing a node that does not reply to the queried node.
type Signs struct {
	Address string // the address and port of its mesh
	Port    Sign   // TCP to Address
	UDP     Sign   // UDP to Address; only probed if gossip lost the node or its report was relayed
	LAN     Sign   // ARP or neighbour discovery for its own address on a common LAN
	Lossy   bool   // many of those LAN probes were lost

	Untrusted bool   // the handshake failed because of its cluster key or certificate
	DownLink  string // the queried node's interface towards it, if that is down
	LostSize  int    // the size in bytes of packets that are lost while smaller ones pass; 0 if none are known to be
}
