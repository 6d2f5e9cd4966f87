package timing

import (
	"time"

	"github.com/keepmesh/keepmesh/internal/fencing/lease"
)

const (
	// quickTime is the failover time of SpeedQuick, and minTime the shortest of all.
	quickTime = 400 * time.Millisecond
	minTime   = 100 * time.Millisecond
	// QuickDuration is the lease of SpeedQuick, and the shortest of SpeedAuto.
	QuickDuration = quickTime * 3 / 4
	// MinDuration is the shortest lease.
	MinDuration = minTime * 3 / 4
	// MinLongDuration is the lower bound of LongDuration. With VRRP's timing a node can be cut off
	// or stall for this long without losing an address, however short its advert interval is.
	MinLongDuration = time.Second
)

// LongDuration returns the lease duration that matches VRRP's timers for an advert interval. The
// voters' promises then end when the first backup takes over, three intervals after the last advert.
func LongDuration(interval time.Duration) time.Duration {
	return min(max(interval*5/2, MinLongDuration), lease.MaxDuration)
}

// MaxShortDuration returns the longest lease that a timed speed gets, given the LongDuration.
//
// Invariant: its promises end before a long lease would, and so before the heirs leave the takeover
// to VRRP's timer.
func MaxShortDuration(long time.Duration) time.Duration { return long * 4 / 5 }

// Lease returns the lease duration of a timed speed, or 0. The voters' promises then end after nine
// tenths of the failover time, which leaves a tenth for the claim.
//
// Invariant: lease.Promise of it, and one lease.Retry for the claim, fit into the failover time.
func (s Speed) Lease() time.Duration { return (s.Time() * 3 / 4).Truncate(time.Millisecond) }

// Tolerance returns the longest stall or outage that is sure to move nothing at a timed speed.
//
// Invariant: it ends before the lease and before pair.Timeout, even if it begins just before a
// renewal or a poll.
func (s Speed) Tolerance() time.Duration { return s.Time() / 2 }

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
	BrakeEarlier     Brake = "earlier"     // see lease.OldVoter
	BrakeKeepalived  Brake = "keepalived"  // a router outside the mesh advertises the instance
	BrakeVoters      Brake = "voters"      // too few other voters reply to grant a takeover
	BrakeFar         Brake = "far"         // a voter that is needed has a long round trip
	BrakeLoss        Brake = "loss"        // the peer link loses many packets

	// These apply only under the availability policy; see package pair.
	BrakeNoPair      Brake = "no-pair"      // more than two nodes have instances
	BrakePeer        Brake = "peer"         // the other node has no timed speed
	BrakeNoReply     Brake = "no-reply"     // the holder does not reply to polls
	BrakeNoProbes    Brake = "no-probes"    // probes cannot tell whether the holder's address is alive
	BrakeNoNeighbour Brake = "no-neighbour" // the gateway, or without one any third host, does not reply
	BrakePreparing   Brake = "preparing"    // the backup has not probed a third host yet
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
	// Longest is the longest lease that a timed speed asks for. SpeedAuto on another node does not
	// undercut it.
	Longest time.Duration
	// SlowedByScripts is set if this node's scripts turn its SpeedAuto into SpeedVRRP.
	SlowedByScripts bool
	// HasOutsider is set if a router outside the mesh advertises one of the instances.
	HasOutsider bool
}

// ShortDuration returns the short lease duration that a group should ask for, or 0 and the reason
// why it has to use the long one.
func ShortDuration(node Node, group Group) (time.Duration, Brake) {
	short := min(max(group.Speed.Lease(), group.Longest), MaxShortDuration(node.Long))
	switch {
	case group.Speed.IsTimed():
	case node.Auto > 0:
		short = max(short, node.Auto, QuickDuration)
	default:
		short = 0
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
	return short, ""
}
