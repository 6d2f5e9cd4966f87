package settings

import (
	"net/netip"
	"slices"
	"time"

	"github.com/keepmesh/keepmesh/checks/grace"
	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/daemon/versions"
	"github.com/keepmesh/keepmesh/internal/fencing/timing"
	"github.com/keepmesh/keepmesh/internal/settings/facts"
	"github.com/keepmesh/keepmesh/netif"
	"github.com/keepmesh/keepmesh/reasoncode"
	"github.com/keepmesh/keepmesh/vrrp"
	"github.com/keepmesh/keepmesh/vrrp/speaker"
)

// VRRP is one generation of the vrrp process's settings.
type VRRP struct {
	KeepsConnections bool // as in LVS
	Gen              int
	Router           vrrp.Config
	// Instances is parallel to Router.Instances. The elements are immutable, and an instance that a
	// reload does not change keeps its pointer.
	Instances []*Instance
	// Same and Base are set by Since. For each instance, Same holds its index plus one in
	// generation Base, or 0 if the instance is included. Same is nil if all are included.
	Same   []int
	Base   int
	BFD    []BFD // the sessions of both VRRP and the checkers
	Static Static
	Delays []LinkDelay // interface_up_down_delays
	// Polled maps the interfaces whose carrier is polled (linkbeat_interfaces) to the method. An
	// empty method means the first that works.
	Polled map[string]string

	Promoted   []string // the interfaces with promote_secondaries
	SilentIGMP bool     // disable_local_igmp

	RTPriority   int    // vrrp_rt_priority; 0 if unset
	RTTimeMicros uint   // vrrp_rlimit_rttime
	NoSwap       bool   // vrrp_no_swap
	Nice         int    // vrrp_priority
	CPUs         []int  // vrrp_cpu_affinity
	ProcessName  string // empty to keep the name
	// NoRealTimeReason is the reason why the process does not request real-time scheduling by default. It
	// is empty if it does.
	NoRealTimeReason string

	// MaxAutoPriority is the highest priority to which the process raises itself when a timer is
	// later than AutoPriorityDelay. 0 disables this.
	MaxAutoPriority   int
	AutoPriorityDelay time.Duration

	// CommandBuffer and MonitorBuffer are the netlink receive buffer sizes in bytes
	// (vrrp_netlink_cmd_rcv_bufs and related keywords), or 0 for the default.
	CommandBuffer, MonitorBuffer int

	// DelayAfterBoot extends the Router's StartupDelay until this long after boot
	// (vrrp_delay_after_boot).
	DelayAfterBoot time.Duration

	Firewall netif.Tables
	// GARPInterval and GNAInterval are the minimum gaps between announcements on an interface that
	// is in no group.
	GARPInterval, GNAInterval time.Duration
	GARPGroups                []GARPGroup
	Mesh                      bool   // the process will be given a peer link
	LogUnknown                bool   // log_unknown_vrids
	ReportRefused             bool   // report rejected adverts to SNMP
	GateID                    uint16 // distinguishes the daemons of one network namespace
	Ungated                   bool   // gate_on_stall off
	IsPushed                  bool   // the configuration is a pushed version, and not the node's own file
	KeepOnStop                bool   // leave addresses in place on exit (-V)
	// GateInterfaces limits the gate to the configured interfaces and those that match one of
	// these patterns; empty means no limit.
	GateInterfaces []string
	// VotesFile is the memory-backed file in which the process keeps its promises to other nodes
	// across restarts.
	VotesFile    string
	BFDFile      string      // the record of the BFD sessions that their neighbours have shut down
	KeepUnleased bool        // on_mesh_loss hold
	Standalone   bool        // the operator has lifted the policy quorum; see config.Mesh
	Probes       []ProbePort // the ports for load balancers
}

// ProbePort is a port that is open while this node holds all instances in Of, which are indexes
// into VRRP.Instances. If Fault is set, it is the reason why the port always stays closed.
type ProbePort struct {
	Listen netip.AddrPort
	Of     []int
	Fault  string
}

// Static holds the objects that exist regardless of any instance's state. Missing ones are added
// again unless they are in Loose (no_track).
type Static struct {
	Addresses []netif.Address
	Routes    []netif.Route
	Rules     []netif.Rule
	Loose     Places
	Groups    []StaticGroup
}

// StaticGroup is a track_group. Its tracker "static:" + Name is down while one of its objects
// cannot be added or one of their interfaces is down.
type StaticGroup struct {
	Name string
	Of   Places
	Devs []string
}

// Places holds indexes into lists of addresses, routes and rules.
type Places struct{ Addresses, Routes, Rules []int }

// LinkDelay is how long an interface must stay down, or up, before the change counts.
type LinkDelay struct {
	Dev      string
	Down, Up time.Duration
}

// GARPGroup is a garp_group, whose interfaces share the gaps between announcements.
type GARPGroup struct {
	GARPInterval, GNAInterval time.Duration
	Interfaces                []string
}

// Has reports whether the interface belongs to the group.
func (g *GARPGroup) Has(dev string) bool { return slices.Contains(g.Interfaces, dev) }

// Instance holds the packet and kernel settings of an instance, which the protocol state machine
// does not need.
type Instance struct {
	Fault string // why the instance must stay in FAULT; empty if it may run

	speaker.PacketSettings
	HMAC *HMAC // auth_hmac

	VIPs     []netif.Address // advertised, in order
	Excluded []netif.Address
	Routes   []netif.Route
	Rules    []netif.Rule

	// Base is the configured interface, or empty if adverts are routed. The interface in the
	// Router's key is the one that sends the adverts, which with use_vmac is a virtual one.
	Base          string
	ExtraIf       time.Duration // garp_extra_if; 0 if disabled
	ExtraIfAll    bool
	NoAccept      bool            // drop packets sent to the addresses (no_accept, strict)
	Virtuals      []netif.Virtual // the interfaces that are created for the instance
	VirtualSource netip.Prefix    // the address that use_ipvlan puts on its interface
	WatchLinks    []string        // the interfaces behind "link:" trackers
	// objects that others may delete (no_track), as indexes into Addresses, Routes and Rules
	Loose Places
	// YieldLost makes the instance go to BACKUP when another program deletes one of its objects, as
	// keepalived does. Otherwise the object is added again.
	YieldLost bool
	// TrackSrc requires the configured source address to exist on this host. It is set with
	// track_src_ip and when peers send to that address.
	TrackSrc bool
	LANProbe config.Toggle
	Policy   string // availability or quorum
	Speed    string // auto, quick or vrrp
	Scripts  timing.Scripts
	// Delivered is set if a cloud decides which node receives the traffic of the addresses, and the
	// cloud or its agent may configure them on every node. The gate is then shut for them wherever
	// the instance does not hold, except for a host's only address. They are not probed by ARP, and
	// complaints that they are silent are ignored. See translate.delivered.
	Delivered bool
	Cloud     bool // the control process has a provider move the addresses (cloud_address)
	// CloudSpeed is the configured failover_speed of an instance that moves with a cloud_address. It
	// differs from Speed if cloud_address overrides it, and is empty for other instances.
	CloudSpeed string
	Pool       Pool
}

// Pool is an instance's place in a pool (spread). It is zero without the keyword or without a mesh.
// The vrrp process reports it with the instance, so that it always matches the running priority.
type Pool struct {
	Name   string
	Unit   string        // the name of the sync group, or of the instance
	Weight int           // this node's spread_weight
	Delay  time.Duration // preempt_delay
	Manual bool          // nopreempt
}

// BFD is a bfd_instance. Its state is the tracker "bfd:" + Name.
type BFD struct {
	Name                 string
	Neighbor, Source     netip.Addr // without a Source, the kernel chooses one
	MinRx, MinTx, IdleTx time.Duration
	Multiplier           int
	Passive, Multihop    bool
	TTL                  int
	MinTTL               int // of received packets; 0 if not checked
}

// Addresses returns all addresses of the instance, the advertised ones first. The caller must not
// modify the result.
func (i *Instance) Addresses() []netif.Address {
	if len(i.Excluded) == 0 {
		return slices.Clip(i.VIPs)
	}
	return append(append([]netif.Address(nil), i.VIPs...), i.Excluded...)
}

// Effective returns the running configuration, which is Altered if set and Bundle otherwise.
func (c *Control) Effective() *config.Bundle {
	if len(c.Altered.Files) > 0 {
		return &c.Altered
	}
	return &c.Bundle
}

// Defect is an error that keeps part of the configuration from running as written.
type Defect struct {
	Text      string
	File      string // the file with the error, if known
	Interface string // if set, the defect lasts only while this interface is missing
	// Flaw is set for a defect that the verdict in status counts.
	Flaw   *Flaw
	Origin Origin
}

// Origin says where an error in the configuration has to be fixed. It is empty for the node's own file.
type Origin string

// The origins of an error in a pushed version.
const (
	PushedText   Origin = "pushed_text"    // every host has the error
	PushedOnHost Origin = "pushed_on_host" // this host may lack something, such as a script
)

// Flaw says how a Defect keeps instances from doing their job.
type Flaw struct {
	Reason    reasoncode.Code // reasoncode.TrafficDropped or reasoncode.CheckIneffective
	Instances []string
	Check     string // the name of the ineffective check
	// Runs means that the configuration runs as written, so that the defect does not fail a deployment.
	Runs bool
	// MayBeGateway means that nothing suggests a service on the addresses. Dropping their traffic is
	// then harmless on a host that forwards.
	MayBeGateway bool
}

// NewErrors are the errors of a pushed version for which this node would have refused its push. The
// node has fetched that version afterwards, or its host has changed since.
type NewErrors struct {
	Keys      []string // config.Problem.Key of each
	Instances []string // those that do not run as written
}

// Control is one generation of the control process's settings.
type Control struct {
	Gen    int
	Bundle config.Bundle
	// Altered is the running configuration if it differs from the text, because an error in the
	// text would have removed something that works. It has no files if the text runs as written.
	Altered   config.Bundle
	Unmade    []string // configured instances that this node cannot create
	Defects   []Defect // status shows them until a reload removes them
	NewErrors NewErrors
	ForOthers []string // the IDs of the @id lines, if none of them matches this node
	OwnName   bool     // see config.Options
	NodeID    string   // the ID that @id lines were matched against
	// NodeName replaces NodeID as soon as a configuration mentions it. The two differ after a
	// change of node_name.
	NodeName string
	InForce  versions.Mark // identifies the running configuration
	OwnFile  string        // the keepalived.conf that this node was started with
	Host     string        // the host name, as it was at startup
	Names    facts.Record  // iproute2's name files, as the guardian has read them
	// Interfaces has the interface that each subnet stands for; see config.Options.Chosen.
	Interfaces map[string]string

	RunDir                  string
	ProcessName             string   // empty to keep the name
	Scripts                 []Script // tracked ones only
	Files                   []File
	Processes               []Process
	ProcessBuffer           int              // process_monitor_rcv_bufs
	Graces                  []grace.Instance // the instances with checks whose failure may be deferred
	Hooks                   []Hooks
	FIFOs                   []FIFO
	SaveDir                 string // config_save_dir
	MaskedDumps             bool   // dumps show no passwords
	StatesOnReload          bool   // fifo_write_vrrp_states_on_reload
	Mail                    Mail
	NotifyAlarm             *Command // nil if there is none
	AlarmNeeds              string   // on a witness that skips notify_alarm, the value of pushed_commands that allows it
	ScriptUser, ScriptGroup string
	ScriptAllGroups         bool          // set_supplementary_groups
	ScriptKeepLinks         bool          // use_symlink_paths
	Umask                   uint32        // for scripts and created files
	StopTime                time.Duration // how long notify scripts may run at shutdown (child_wait_time)
	ScriptSecurity          bool          // do not run scripts that users other than root can modify

	Clouds      []Cloud
	Connections Connections
	SNMP        SNMP
	Metrics     netip.AddrPort // the metrics_listen that applies to this node; invalid if there is none
	DBus        DBus
	LVS         LVS
	Checker     config.Sched // checker_priority and related keywords
	Mesh        *config.Mesh
	OwnPolicy   string // the fencing policy of mesh.conf; Mesh has that of the cluster
	Policies    Policies
	Fenced      bool         // some instance of this node needs a lease
	Floating    []netip.Addr // the virtual addresses, if bind names an interface or a subnet
	MeshFile    string       // the path of mesh.conf, whether it exists or not; empty if there is none

	// The control process runs the shutdown_script and removes the pid files if a signal ends the
	// guardian in the middle of a restart.
	Shutdown *Once
	PIDFiles []string
}

// Command is a script as configured; the executor resolves its user.
type Command struct {
	Args  []string `json:"Args"`
	Line  string   `json:"Line"`
	User  string   `json:"User"`
	Group string   `json:"Group"`
}

// Once is a startup_script or a shutdown_script.
type Once struct {
	Command Command
	Timeout time.Duration
}

// Script is a tracked vrrp_script.
type Script struct {
	ID       string        `json:"ID"` // the tracker's id
	Name     string        `json:"Name"`
	Command  Command       `json:"Command"`
	Interval time.Duration `json:"Interval"`
	Timeout  time.Duration `json:"Timeout"`
	Rise     int           `json:"Rise"`
	Fall     int           `json:"Fall"`
	InitFail bool          `json:"InitFail"`

	PrimaryOnly bool `json:"PrimaryOnly,omitempty"` // meant to pass on exactly one node
	StopsDaemon bool `json:"StopsDaemon,omitempty"` // see config.Script

	Check config.URLCheck `json:"Check,omitzero"` // replaces Command if it has a URL
}

// File is a tracked file.
type File struct {
	ID, Path string
}

// Process is a vrrp_track_process block.
type Process struct {
	ID                        string
	Args                      []string
	Full                      bool
	Match                     config.ParamMatch
	Quorum                    int
	Max                       int // MaxInt when unlimited
	ForkDelay, TerminateDelay time.Duration
}

// Hooks are the notify scripts of one instance or group; nil means none.
type Hooks struct {
	Kind                             string // INSTANCE or GROUP
	Name                             string
	Priority                         int // the configured priority of an instance
	Master, Backup, Fault, Stop, Any *Command
	MasterRxLowerPri, Deleted        *Command
	DeletedBare                      bool // notify_deleted without a script
	Mail                             bool // smtp_alert
	NotifyPriority                   bool // notify_priority_changes
	Leased                           bool // it uses fencing_policy quorum
}

// Mail configures alert mails. None are sent without a Server and recipients.
type Mail struct {
	Server   string // host:port
	Timeout  time.Duration
	Helo     string // empty for the host name
	From     string // empty for the daemon's user at the host
	To       []string
	RouterID string   // empty for the host name
	NoFaults bool     // no_email_faults
	Alarms   bool     // smtp_alert is set anywhere, so alarms are mailed too
	Muted    []string // the instances with smtp_alert off
}

// FIFO is a notify FIFO and the script that reads it.
type FIFO struct {
	Path              string
	VRRPOnly, LVSOnly bool // vrrp_notify_fifo and lvs_notify_fifo
	User, Group       string
	Script            *Command
}

// Policies says where a node's instances get their fencing policy from.
type Policies struct {
	HasUnnamed  bool // an instance follows the policy of the cluster
	NamesQuorum bool // an instance needs a lease whatever that is
}
