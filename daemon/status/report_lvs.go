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
}

// Check is the state of one health check of a real server.
type Check struct {
	Kind   string `json:"kind"`
	Target string `json:"target,omitempty"`
	// Command is the Target of a MISC_CHECK with its arguments, which may contain passwords.
	Command string `json:"-"`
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
}

// LVS is a node's load-balancing state. It is the output of lvs --json.
type LVS struct {
	Kernel string `json:"kernel"` // "ok", or why IPVS cannot be used
	// Repairs counts the entries that another program changed and keepmesh restored.
	Repairs        uint64          `json:"repairs"`
	VirtualServers []VirtualServer `json:"virtual_servers"`
	// parts of the configuration file that are not in effect
	Mistakes    []string     `json:"mistakes,omitempty"`
	SyncDaemons []SyncDaemon `json:"sync_daemons,omitempty"` // as lvs_sync_daemon configures them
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
