package status

import (
	"net/netip"
	"slices"
	"strings"
	"time"
)

// The values of the State of a VirtualServer, Check, SharedCheck or CheckResult. All but the first
// three occur only in a Check.
const (
	HealthUp        = "up"
	HealthDown      = "down"
	HealthUnknown   = "unknown"   // no result yet
	HealthSuspended = "suspended" // paused by ha_suspend
	HealthOff       = "off"       // the check could not be set up
	HealthUnchecked = "unchecked" // the check cannot run
	HealthElsewhere = "elsewhere" // another node runs the check
)

// KernelOK is the Kernel of an LVS or a VirtualServer that works. Any other value is an error text.
const KernelOK = "ok"

// VirtualServer is the state of a virtual_server on one node.
type VirtualServer struct {
	Name string `json:"name"` // keepalived's: "[10.0.0.1]:tcp:80", "FWM 7" or "[group]:0"
	// Services are its entries in the kernel, such as "tcp 10.0.0.1:80" or "fwmark 7". A group has
	// several.
	Services  []string `json:"services"`
	Protocol  string   `json:"protocol,omitempty"`
	Scheduler string   `json:"scheduler"`
	// State is "up" or "down", depending on its quorum. Suspended means that its checks are paused
	// because its address is not on this host (ha_suspend).
	State       string       `json:"state"`
	Suspended   bool         `json:"suspended,omitempty"`
	Since       time.Time    `json:"since"`
	Quorum      int          `json:"quorum"`
	Hysteresis  int          `json:"hysteresis"`
	LiveWeight  int          `json:"live_weight"`
	Kernel      string       `json:"kernel"` // "ok", or why the kernel does not have it
	Sorry       *SorryServer `json:"sorry_server,omitempty"`
	RealServers []RealServer `json:"real_servers"`

	// Instances are the vrrp_instances whose holder gets its packets. Held means that the queried
	// node gets them.
	Instances []string `json:"instances,omitempty"`
	Held      bool     `json:"held"`
	// The remaining fields are set only in the view of the cluster. Holders are the nodes that get
	// its packets. Node is the one whose state is shown: the first holder, if there is one.
	Holders []string `json:"holders,omitempty"`
	Node    string   `json:"node,omitempty"`
	// Uncounted says why it may have more connections than are shown; empty if all are counted.
	Uncounted string `json:"uncounted,omitempty"`
}

// SorryServer is the fallback server of a virtual server without quorum.
type SorryServer struct {
	Address string `json:"address"`
	InUse   bool   `json:"in_use"`
}

// RealServer is the state of one backend of a virtual server.
type RealServer struct {
	Name    string `json:"name"`    // keepalived's: "[10.0.0.2]:tcp:80"
	Address string `json:"address"` // "10.0.0.2:80"
	Method  string `json:"method"`  // NAT, DR or TUN
	// Weight is the configured weight. EffectiveWeight is the one in the kernel: checkers may
	// change it, and it is 0 while the server is drained or inhibited.
	Weight          int          `json:"weight"`
	EffectiveWeight int          `json:"effective_weight"`
	Alive           bool         `json:"alive"`
	InTable         bool         `json:"in_table"` // it is in the IPVS table, or would be if IPVS were available
	Since           time.Time    `json:"since"`    // when Alive last changed
	Reason          string       `json:"reason,omitempty"`
	Drain           *Drain       `json:"drain,omitempty"`
	Connections     *Connections `json:"connections,omitempty"` // from the kernel; nil if unknown
	Checks          []Check      `json:"checks"`
	// Served is the part of Connections that a holder forwards. The rest are copies of another
	// director's connections, or left over from before a failover.
	Served *Connections `json:"served,omitempty"`
	// HolderChecks are the holder's checks, if the view of the cluster shows another node's state.
	// Checks stay those of the queried node, if it has the server.
	HolderChecks []Check `json:"holder_checks,omitempty"`
	// Disagree lists the directors whose own checks contradict Alive, in the view of the cluster.
	Disagree []OwnResult `json:"disagree,omitempty"`
	// DrainPending lists the directors that have not applied Drain, in the view of the cluster.
	DrainPending []string `json:"drain_pending,omitempty"`
	// Undrained is when the server's last drain ended on this node; zero if none has lately.
	Undrained time.Time `json:"-"`
}

// TakesClients reports whether the server gets new connections.
func (r *RealServer) TakesClients() bool { return r.Alive && r.InTable && r.EffectiveWeight > 0 }

// shownChecks returns the checks that decide Alive.
func (r *RealServer) shownChecks() []Check {
	if r.HolderChecks != nil {
		return r.HolderChecks
	}
	return r.Checks
}

// FailingCheck returns the first check that fails on the node itself, or nil.
func (r *RealServer) FailingCheck() *Check {
	if at := slices.IndexFunc(r.Checks, func(c Check) bool { return c.State == HealthDown }); at >= 0 {
		return &r.Checks[at]
	}
	return nil
}

// OwnResult is the result of one director's own checks of a real server.
type OwnResult struct {
	Node   string `json:"node"`
	State  string `json:"state"`           // up or down
	Check  string `json:"check,omitempty"` // the kind of the check that fails
	Reason string `json:"reason,omitempty"`
}

// Drain says that an operator has set a real server's weight to 0.
type Drain struct {
	Since time.Time  `json:"since"`
	Until *time.Time `json:"until,omitempty"` // nil: until it is undrained
}

// Connections are the kernel's connection counts for a real server.
type Connections struct {
	Active     uint32 `json:"active"`
	Inactive   uint32 `json:"inactive"`
	Persistent uint32 `json:"persistent"`
	// Open counts those that a drain waits for: the active ones, and the UDP flows, which the kernel
	// counts as inactive until they time out.
	Open uint32 `json:"open"`
}

// Add adds the counts of other to c.
func (c *Connections) Add(other *Connections) {
	c.Active += other.Active
	c.Inactive += other.Inactive
	c.Persistent += other.Persistent
	c.Open += other.Open
}

// Check is the state of one health check of a real server.
type Check struct {
	Kind   string `json:"kind"`
	Target string `json:"target,omitempty"`
	// Command is the Target of a MISC_CHECK with its arguments, which may contain passwords.
	Command string `json:"-"`
	// IsAssumed means that the check has no result yet, so that only alpha can make it down.
	IsAssumed bool `json:"-"`
	// AwaitsFirstRun means that this node has scheduled or begun the first run.
	AwaitsFirstRun bool `json:"-"`
	// State is up, down, suspended, off, elsewhere (another node runs it), unknown (no result yet)
	// or unchecked (it cannot run).
	State  string       `json:"state"`
	Reason string       `json:"reason,omitempty"`
	Since  time.Time    `json:"since"`
	Next   *time.Time   `json:"next,omitempty"` // time of the next attempt
	Weight int          `json:"weight,omitempty"`
	Shared *SharedCheck `json:"shared,omitempty"` // nil if only this node's result counts
}

// SharedCheck is the result of a health check on which the nodes of a mesh agree.
type SharedCheck struct {
	State string `json:"state"` // the effective result: up, down, or unknown before the first
	Why   string `json:"why"`   // whose result decided
	Here  bool   `json:"here"`  // this node runs it
	Nodes int    `json:"nodes"` // nodes that have a result
	Down  int    `json:"down"`  // nodes that found it down
	Need  int    `json:"need"`  // nodes that must agree
	// Outvoted means that the check has been failing on this node for a while, but counts as up.
	Outvoted bool `json:"outvoted,omitempty"`
}

// LVS is the load-balancing state, and the output of lvs --json. In the view of the cluster, each
// virtual server is as its holder has it. All other fields are those of the queried node.
type LVS struct {
	Kernel string `json:"kernel"` // "ok", or why IPVS cannot be used
	// Repairs counts the entries that another program changed and keepmesh restored.
	Repairs        uint64          `json:"repairs"`
	VirtualServers []VirtualServer `json:"virtual_servers"`
	// parts of the configuration file that are not in effect
	Mistakes    []string     `json:"mistakes,omitempty"`
	SyncDaemons []SyncDaemon `json:"sync_daemons,omitempty"` // as lvs_sync_daemon configures them

	Node  string    `json:"node,omitempty"`
	Clock time.Time `json:"clock,omitzero"`  // the node's time when it made the report
	Holds []string  `json:"holds,omitempty"` // the vrrp_instances that the node holds
	// Missing lists the members that the view of the cluster lacks.
	Missing []MissingReport `json:"missing,omitempty"`
}

// MissingReport is a member that has not reported its virtual servers.
type MissingReport struct {
	Node   string `json:"node"`
	Reason string `json:"reason"`
	Down   bool   `json:"down,omitempty"` // gossip has declared it dead
}

// Server returns a real server and its virtual server by keepalived's names, or nil for both.
func (l *LVS) Server(virtual, real string) (*VirtualServer, *RealServer) {
	for i := range l.VirtualServers {
		v := &l.VirtualServers[i]
		if v.Name != virtual {
			continue
		}
		if at := slices.IndexFunc(v.RealServers, func(r RealServer) bool { return r.Name == real }); at >= 0 {
			return v, &v.RealServers[at]
		}
	}
	return nil, nil
}

// SyncDaemon is one side of the kernel's connection synchronisation.
type SyncDaemon struct {
	Role      string `json:"role"` // master sends connections, backup receives them
	Interface string `json:"interface"`
	ID        int    `json:"id"`
	Problem   string `json:"problem,omitempty"` // why it does not run
}

// Named returns the virtual servers that match a name: keepalived's name, a group, "fwmark 7", or
// an address with or without a port.
func (l *LVS) Named(name string) []VirtualServer {
	var out []VirtualServer
	for _, v := range l.VirtualServers {
		if v.matches(name) {
			out = append(out, v)
		}
	}
	return out
}

func (v *VirtualServer) matches(name string) bool {
	if name == v.Name || strings.HasPrefix(v.Name, "["+name+"]:") {
		return true
	}
	return slices.ContainsFunc(v.Services, func(s string) bool {
		_, where, _ := strings.Cut(s, " ")
		ap, err := netip.ParseAddrPort(where)
		if err != nil {
			return s == name
		}
		if a, err := netip.ParseAddr(strings.Trim(name, "[]")); err == nil {
			return a == ap.Addr()
		}
		other, err := netip.ParseAddrPort(name)
		return err == nil && other == ap || s == name
	})
}
