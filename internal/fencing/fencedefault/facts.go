// Package fencedefault decides whether a cluster with three votes may switch to the fencing policy quorum
// although no file names it. It is pure: the control process collects the facts.
//
// DESIGN.md has the rule and its reasons.
package fencedefault

import (
	"net/netip"

	"github.com/keepmesh/keepmesh/internal/fencing/majority"
)

// Member describes one node of the cluster. Members send it to each other.
type Member struct {
	Name      string `json:"name"`
	IsWitness bool   `json:"witness,omitempty"`
	// IsObserver means that it has no vote, and IsOld that it sends only short leases on LANs (before capability 17).
	IsObserver, IsOld bool `json:"-"`
	// Size is its bootstrap_expect, or 0.
	Size int `json:"size,omitempty"`
	// IsUnreachable means that the node has not replied. The remaining fields are then empty.
	IsUnreachable bool `json:"-"`
	// NotReady says why it cannot use leases yet, as just after its start. Its pings are then untested.
	NotReady string `json:"not_ready,omitempty"`
	// Voters counts the voters that it has pinged. Unanswered are those that have not replied on UDP port Port.
	Voters     int      `json:"voters,omitempty"`
	Unanswered []string `json:"unanswered,omitempty"`
	Port       int      `json:"port,omitempty"`
	majority.Paths
	// OnlyWorking is the interface of one of two bind addresses, if no member is heard at the other.
	OnlyWorking string `json:"only_working,omitempty"`
	// Own has the interface of each of its addresses, other than those of its instances.
	Own map[netip.Addr]string `json:"own,omitempty"`
	// Ports has the physical port of each interface, except those that lead nowhere, such as lo.
	Ports     map[string]string `json:"ports,omitempty"`
	Instances []Instance        `json:"instances,omitempty"`
}

// Guest is a host that asks to join.
type Guest struct {
	// Member has the instances of its own file. The keys of its Gateways are the members' addresses and ports.
	Member
	Addr netip.AddrPort `json:"addr"` // its cluster address
}

// Policy is the fencing policy that keepalived.conf gives an instance, directly or through its sync group.
type Policy string

// The values of Policy. Only the instances without a name follow the cluster's.
const (
	Unnamed      Policy = ""
	Availability Policy = "availability"
	Quorum       Policy = "quorum"
)

// Instance is a VRRP instance on one member.
type Instance struct {
	Name   string `json:"name"`
	Policy Policy `json:"policy,omitempty"`
	// Interfaces has that of its adverts, followed by the others of Devs, which are those of its addresses.
	Interfaces []string `json:"interfaces,omitempty"`
	Devs       []string `json:"devs,omitempty"`
	// HasLAN means that leases can travel on the LAN of its adverts.
	HasLAN    bool         `json:"lan,omitempty"`
	Addresses []netip.Addr `json:"addresses,omitempty"`
	IsOwner   bool         `json:"owner,omitempty"` // it has priority 255
	Holds     bool         `json:"holds,omitempty"`
	// Outsider is the address of one of its routers that is no member.
	Outsider string `json:"outsider,omitempty"`
	// StopScript is a tracked script that stops the daemon, and with it the node's vote.
	StopScript string `json:"stop_script,omitempty"`
	// Declining is a member of its sync group that names availability. A lease covers the whole group.
	Declining string `json:"declining,omitempty"`
}
