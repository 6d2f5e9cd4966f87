package settings

import (
	"net/netip"
	"time"
)

// Cloud is a cloud_address block. The control process uses it to have a provider move the addresses
// of an instance. An instance whose addresses are on several interfaces may have one for each.
type Cloud struct {
	Instance  string
	Group     string // the sync group, if any
	Provider  string
	Options   []string
	Program   *Command // the program of the exec provider
	Interface string   // the instance's
	Dev       string   // the interface that receives the addresses, if it is another one
	Addresses []netip.Addr
	Prefixes  []netip.Prefix // the routes that move; the first address of each is in Addresses
	// IsTranslated is set if packets arrive at the machine's own address, as with an Elastic IP.
	IsTranslated bool
	Conflicts    []string // with other instances, for preflight
	Priority     int
	// Own is an address of the instance on which this node depends, if any. The node then moves nothing.
	Own netip.Addr
	// NoPreempt and PreemptDelay are as configured. VRRP itself does not preempt here. Instead the
	// holder hands the addresses over to a better node.
	NoPreempt    bool
	PreemptDelay time.Duration
	Quorum       bool // only a node with a lease may request the addresses
	// Overlap lets the successor of a planned move accept traffic before it takes over.
	Overlap bool
	// The timing of provider calls; 0 for the provider's default.
	PollInterval, ReadTimeout, MoveTimeout time.Duration
}

// DBus configures the D-Bus service.
type DBus struct {
	On          bool
	Name        string // the service name
	NoInterface string // the path element for an instance without an interface
	Namespace   string // Namespace and Instance are part of every path, if set
	Instance    string
	Routers     []Router
}

// Router is an instance as D-Bus names it.
type Router struct {
	Name, Interface string
	VRID            int
	V6              bool
	TellDeleted     bool // notify_deleted; the last state is DELETED instead of FAULT
}

// LVS holds the load balancing options that are not in the configuration text. The control process
// parses the text itself, which avoids translating and sending tens of thousands of real servers.
type LVS struct {
	KeepsConnections bool // keep_connections is set, and can work
	Wanted           bool // a virtual server or a sync daemon is configured
	Off              bool // only VRRP was requested (-P)
	KeepOnStop       bool // leave the IPVS table in place on exit (-I)
}

// SNMP configures the SNMP subagent and selects its MIBs.
type SNMP struct {
	VRRP, Checker, RFCv2, RFCv3 bool
	Traps                       bool
	Socket                      string // the master agent's socket; empty for net-snmp's default
}

// Wanted reports whether any MIB is enabled.
func (s *SNMP) Wanted() bool { return s.VRRP || s.Checker || s.RFCv2 || s.RFCv3 }
