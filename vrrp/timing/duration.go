package timing

import (
	"time"

	"github.com/keepmesh/keepmesh/vrrp/lease"
)

const (
	// QuickDuration is the shortest lease. A holder that stalls for longer is replaced.
	QuickDuration = 300 * time.Millisecond
	// MinLongDuration is the lower bound of LongDuration. With VRRP's timing a node can be cut off
	// or stall for this long without losing an address, however short its advert interval is.
	MinLongDuration = time.Second
)

// LongDuration returns the lease duration that matches VRRP's timers for an advert interval. The
// voters' promises then end when the first backup takes over, three intervals after the last advert.
func LongDuration(interval time.Duration) time.Duration {
	return min(max(interval*5/2, MinLongDuration), lease.MaxDuration)
}

// Brake is the reason why a silent holder is not replaced as soon as possible, or empty if there is
// none. A value other than the constants is an explanation for humans.
type Brake string

// The brakes. Their values are sent to other nodes and appear in the JSON of status.
const (
	BrakeSpeed       Brake = "vrrp"        // failover_speed vrrp
	BrakeScripts     Brake = "scripts"     // failover_speed auto with a MASTER script or a FIFO
	BrakeShared      Brake = "shared"      // a node has two lease durations at most, and needs three
	BrakeRecord      Brake = "record"      // failover_speed auto, and the node has stalled or is new
	BrakeUnscheduled Brake = "unscheduled" // the process has no real-time scheduling
	BrakeUngated     Brake = "ungated"     // the kernel has no gate
	BrakeKept        Brake = "kept"        // on_mesh_loss hold: an isolated holder keeps its addresses
	BrakeEarlier     Brake = "earlier"     // a voter runs a release before capability 3
	BrakeKeepalived  Brake = "keepalived"  // a router outside the mesh advertises the instance
	BrakeVoters      Brake = "voters"      // too few other voters reply to grant a takeover
	BrakeFar         Brake = "far"         // a voter that is needed has a long round trip
)

// Ability is what the vrrp process can guarantee. Short leases are safe only with both.
type Ability struct {
	RealTime bool // it has real-time scheduling, so other programs cannot delay it
	Gated    bool // the kernel silences its addresses when a lease expires
}

// Node is what ShortDuration needs to know about this node.
type Node struct {
	Ability
	// Long is the lease duration that matches VRRP's timers.
	Long time.Duration
	// Auto is the duration that the node's stall history allows for SpeedAuto; 0: only Long.
	Auto time.Duration
	// HoldOnMeshLoss is on_mesh_loss hold.
	HoldOnMeshLoss bool
}

// Group is what ShortDuration needs to know about an instance or a sync group.
type Group struct {
	// Speed is the slowest speed that any node has for the group.
	Speed Speed
	// SlowedByScripts is set if this node's scripts turn its SpeedAuto into SpeedVRRP.
	SlowedByScripts bool
	// HasOutsider is set if a router outside the mesh advertises one of the instances.
	HasOutsider bool
}

// ShortDuration returns the short lease duration that a group should ask for, or 0 and the reason
// why it has to use the long one.
func ShortDuration(node Node, group Group) (time.Duration, Brake) {
	short := node.Auto
	if group.Speed == SpeedQuick {
		short = QuickDuration
	}
	switch {
	case group.SlowedByScripts:
		return 0, BrakeScripts
	case group.Speed == SpeedVRRP:
		return 0, BrakeSpeed
	case short <= 0 || short >= node.Long:
		return 0, BrakeRecord
	case !node.Gated:
		return 0, BrakeUngated
	case !node.RealTime:
		return 0, BrakeUnscheduled
	case node.HoldOnMeshLoss:
		return 0, BrakeKept
	case group.HasOutsider:
		return 0, BrakeKeepalived
	}
	return max(short, QuickDuration), ""
}
