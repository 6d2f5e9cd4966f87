package restart

import (
	"net/netip"

	"github.com/keepmesh/keepmesh/checks/bfd"
	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/daemon/versions"
	"github.com/keepmesh/keepmesh/internal/fencing"
	"github.com/keepmesh/keepmesh/mesh/capability"
	"github.com/keepmesh/keepmesh/netif"
	"github.com/keepmesh/keepmesh/vrrp"
)

// Format is the version of the state that this release writes, and the highest that it reads.
// Raise it only if the previous release cannot read the state, because a downgrade then moves the addresses.
const Format = 2

// Variable is the environment variable that tells a new guardian the descriptor of its Daemon.
const Variable = "KEEPMESH_HANDOVER"

// SignalsVariable lists, by number and with commas, the signals that the previous guardian has
// received but not handled.
const SignalsVariable = "KEEPMESH_SIGNALS"

// TrialCommand is the argument that makes a binary read a Daemon from standard input, and write a
// Verdict to standard output.
const TrialCommand = "restart-trial"

// Verdict is the result of a trial.
type Verdict struct {
	Format  int    `json:"format"`            // the binary's own Format
	Version string `json:"version"`           // of the binary
	Refusal string `json:"refusal,omitempty"` // why it cannot run the configuration
}

// Daemon is the guardian's state.
type Daemon struct {
	Format int `json:"format"`
	// Capability is that of the release that has written the state. It is 0 before capability 16.
	Capability capability.Version `json:"capability,omitempty"`

	// Program is the path at which the binary is installed.
	Program string `json:"program"`
	// The options of the daemon that the configuration files could change.
	ConfigFile     string `json:"config_file"`
	MeshFile       string `json:"mesh_file,omitempty"`
	MeshLater      bool   `json:"mesh_later,omitempty"`
	NodeID         string `json:"node_id,omitempty"`
	RunDir         string `json:"run_dir"`
	PIDFile        string `json:"pid_file,omitempty"`
	VRRPPIDFile    string `json:"vrrp_pid_file,omitempty"`
	ControlPIDFile string `json:"control_pid_file,omitempty"`
	NoVRRP         bool   `json:"no_vrrp,omitempty"`
	NoLVS          bool   `json:"no_lvs,omitempty"`

	// Config is the active configuration, which may differ from the files.
	Config   versions.Bundle   `json:"config"`
	Version  uint64            `json:"version,omitempty"`  // of a pushed configuration; 0 for the node's own
	Errors   int               `json:"errors,omitempty"`   // how many the configuration has
	Mistakes []ipc.ConfigError `json:"mistakes,omitempty"` // the parts of the files that are not active
	// Instances is how the old release has read Config. The new one must agree.
	Instances []Instance `json:"instances"`
	// Loaded is what Config was loaded with.
	Loaded *Loaded `json:"loaded,omitempty"`
	// Refused is why the last reload was refused; nil if it was not.
	Refused *ipc.ConfigError `json:"refused,omitempty"`

	// Stopped is set if the children have stopped as at a shutdown. Resolved is then the only state
	// that is left of them, and Problem says what has gone wrong with the restart, if anything.
	Stopped  bool      `json:"stopped,omitempty"`
	Resolved *Resolved `json:"resolved,omitempty"`
	Problem  string    `json:"problem,omitempty"`

	// The running children, and the two ends of the socket pair between them. They are not set for
	// a trial, or with Stopped.
	VRRP    Child  `json:"vrrp"`
	Control Child  `json:"control"`
	Events  [2]int `json:"events"`
}

// Instance is what has to stay the same for a VRRP instance to continue.
type Instance struct {
	Name      string       `json:"name"`
	Family    uint8        `json:"family"`
	VRID      uint8        `json:"vrid"`
	Interface string       `json:"interface"`
	Addresses []netip.Addr `json:"addresses"`
	Leased    bool         `json:"leased,omitempty"`
}

// Child is a process that outlives the guardian's exec.
type Child struct {
	PID    int `json:"pid"`
	Socket int `json:"socket"` // the inherited descriptor of its control socket
}

// VRRP is the state of the vrrp process.
type VRRP struct {
	Speaker fencing.Saved `json:"speaker"`
	// PeerLink has the keys and the members; nil without a mesh.
	PeerLink *ipc.Wire `json:"peer_link,omitempty"`
	// The node's standing, as in ipc.ConfigStanding; nil if the control process has reported none.
	Standing *Standing `json:"standing,omitempty"`
	// Overrides were set by SNMP, and last until the next reload.
	Overrides []Override `json:"overrides,omitempty"`
	// Notified lists the instances and groups whose scripts have finished for the current state.
	Notified []Object `json:"notified,omitempty"`
	// HostOwned names the masters that have an address which belongs to the host itself.
	HostOwned []string            `json:"host_owned,omitempty"`
	BFD       []bfd.Saved         `json:"bfd,omitempty"`
	Sysctls   []netif.SavedSysctl `json:"sysctls,omitempty"`
	Links     []Link              `json:"links,omitempty"` // those with interface_up_down_delays
	// Duplicates are the open address conflicts. Earlier readers ignore them.
	Duplicates []Duplicate `json:"duplicates,omitempty"`
}

// Duplicate is a host that has claimed an address of a master, and still replies to probes for it.
type Duplicate struct {
	Instance string       `json:"instance"`
	Dev      string       `json:"dev"`
	Address  netip.Addr   `json:"address"`
	MAC      [6]byte      `json:"mac"`
	Began    vrrp.Instant `json:"began"`   // its first claim
	Replied  vrrp.Instant `json:"replied"` // its last reply
}

// Link is the state of an interface as it counts, which a delay keeps behind the kernel's.
type Link struct {
	Index   int  `json:"index"`
	Up      bool `json:"up,omitempty"`
	AdminUp bool `json:"admin_up,omitempty"`
	SeenUp  bool `json:"seen_up,omitempty"` // it has been up before, so its delays apply
	// ChangeAt is when the opposite of Up counts; 0 if no delay is running.
	ChangeAt vrrp.Instant `json:"change_at,omitempty"`
}

// Standing is an ipc.ConfigStanding.
type Standing struct {
	Apart    bool `json:"apart,omitempty"`
	Behind   bool `json:"behind,omitempty"`
	Outside  bool `json:"removed,omitempty"`
	Outdated bool `json:"outdated,omitempty"`
	Disputed bool `json:"disputed,omitempty"`
}

// Override is an ipc.Override.
type Override struct {
	Instance  string `json:"instance"`
	Priority  int    `json:"priority"`
	NoPreempt bool   `json:"no_preempt,omitempty"`
}

// Object names an instance or a sync group.
type Object struct {
	Kind ipc.ObjectKind `json:"kind"`
	Name string         `json:"name"`
}
