package settings

import (
	"net/netip"
	"time"
)

// ConnectionsStopTime is how long a stop may spend on end_connections.
const ConnectionsStopTime = 2 * time.Second

// Limits of keep_connections.
const (
	// LastCopyTime is how long a stop may spend on sending the last connections. The new holder drops
	// their packets for as long.
	LastCopyTime = 10 * time.Second
	// PreemptionDeferral is how long a node waits for a copy of the holder's connections before it
	// preempts without one.
	PreemptionDeferral = 30 * time.Second
)

// Connections configures end_connections.
type Connections struct {
	Instances []EndConnections // those that have the keyword
	// Others are the addresses of the remaining instances. They tell an address that a reload has
	// removed from one that only lost the keyword.
	Others []netip.Addr
	// Interfaces are those of all instances and their addresses.
	Interfaces []string
}

// EndConnections is an instance with end_connections.
type EndConnections struct {
	Instance     string
	Family, VRID int
	Addresses    []ConnectionAddress // including virtual_ipaddress_excluded
	Cloud        bool                // it has cloud_address
	Delivered    bool                // see Instance.Delivered
}

// ConnectionAddress is an address whose connections end when it moves.
type ConnectionAddress struct {
	IP  netip.Addr
	Dev string
	// Scope is the instance's name if several instances have the IP on different interfaces.
	Scope string
}
