package spread

import (
	"crypto/sha256"
	"encoding/binary"
	"net/netip"
	"time"

	"github.com/keepmesh/keepmesh/daemon/ipc"
)

// Level is a node's priority for a unit while all its trackers are well.
type Level uint8

// The levels.
const (
	// Hashed leaves the configured priority, which is HashedPriority.
	Hashed Level = 0
	// Heir is the level of the node that takes over next, and of a holder that no member hears yet.
	Heir Level = 239
	// Holder is the level of the holder, and of a node that has requested the unit.
	Holder Level = ipc.PoolHolderPriority
)

// HashedPriority returns a node's configured priority for a unit, from 101 to 200. It is above
// keepalived's default. Nodes of different releases must agree on it.
func HashedPriority(node, unit string) uint8 { return uint8(101 + hash(node, unit)%100) }

func hash(node, unit string) uint64 {
	sum := sha256.Sum256([]byte(node + "\x00" + unit))
	return binary.BigEndian.Uint64(sum[:])
}

// Decision is what a node's Planner has decided for a unit. It is gossiped.
type Decision struct {
	Level Level
	// Heir is the node that the holder has named. Empty means no decision, not that there is none.
	Heir string
	// Ready means that the node has been healthy for long enough to request the unit.
	Ready bool
}

// Policy says when a node may request a unit. Only that node needs to know it.
type Policy struct {
	// Delay is how long the node must have been healthy (preempt_delay).
	Delay time.Duration
	// Manual means that it requests its share only after Planner.Rebalance (nopreempt).
	Manual bool
	// Failover is the longest time that VRRP takes to replace the unit's holder.
	Failover time.Duration
}

// Unit is the state of one unit on one node.
type Unit struct {
	Name, Pool string
	Holds      bool // it is MASTER
	Standby    bool // it is BACKUP, and fencing has no objection
	// Overridden means that another service sets the priority, as for maintenance or a manual
	// failover. Such a node neither gets the unit nor gives it away.
	Overridden bool
	// Penalty is how much the trackers lower the priority. A tracked file can make it negative.
	Penalty int
	// Source is the address of this node's adverts for Instance, and Master that of the last advert
	// that it heard. In a sync group, Instance is the member with the lowest name.
	Instance       string
	Source, Master netip.Addr
	// MasterPriority is the priority in that advert, or 0. Only the node itself knows it.
	MasterPriority int
	Decision
	Policy
}

// available reports whether the node could take the unit now.
func (u *Unit) available() bool { return u.Standby && !u.Overridden }

// healthy reports whether the node holds the unit or could take it.
func (u *Unit) healthy() bool { return (u.Holds || u.Standby) && !u.Overridden }

// Node is the state of all units on one node.
type Node struct {
	Name   string
	Weight int             // its number of shares; with 0 it holds only what no other node can
	Units  map[string]Unit // by name
}

// Add records the state of one instance. The instances of a sync group merge into one unit.
func (n *Node) Add(u Unit) {
	if n.Units == nil {
		n.Units = map[string]Unit{}
	}
	if first, ok := n.Units[u.Name]; ok {
		first.Holds = first.Holds || u.Holds
		first.Standby = first.Standby && u.Standby
		first.Overridden = first.Overridden || u.Overridden
		first.Penalty = max(first.Penalty, u.Penalty)
		first.Failover = max(first.Failover, u.Failover)
		if u.Instance < first.Instance { // all nodes must pick the same member
			first.Instance, first.Source, first.Master = u.Instance, u.Source, u.Master
			first.MasterPriority = u.MasterPriority
		}
		u = first
	}
	n.Units[u.Name] = u
}

// LevelAt returns the level that a priority stands for, not counting trackers.
func LevelAt(priority int) Level {
	if priority == int(Holder) || priority == int(Heir) {
		return Level(priority)
	}
	return Hashed
}

// String returns the role that the level stands for.
func (l Level) String() string {
	switch l {
	case Holder:
		return "holder"
	case Heir:
		return "heir"
	case Hashed:
	}
	return "hashed"
}
