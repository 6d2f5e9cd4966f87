package pair

import (
	"cmp"
	"slices"
	"time"

	"github.com/keepmesh/keepmesh/internal/fencing/timing"
)

// Setup describes a unit, which is an instance or a sync group without a lease, and its cluster.
type Setup struct {
	// Speed is the slowest failover_speed that any node has for the unit.
	Speed timing.Speed
	// Peers counts the other nodes that have instances.
	Peers int
	// UsesPeerLink is set if all instances of the unit exchange messages with those nodes.
	UsesPeerLink bool
}

// Brake returns why the unit's backup does not poll its holder, or "".
func (s Setup) Brake() timing.Brake {
	switch {
	case s.Peers > 1:
		return timing.BrakeNoPair
	case s.Peers == 0 || !s.Speed.IsTimed():
		return timing.BrakePeer
	case !s.UsesPeerLink:
		return timing.BrakeNoReply
	}
	return ""
}

// Backup is the state of one instance of a polling unit.
type Backup struct {
	// FollowsPeer is set if the instance is BACKUP, and the other node has advertised it last.
	FollowsPeer bool
	// HasOutsider is set if a router outside the cluster uses its VRID. That router takes over by
	// VRRP's timer, and could then win against a quicker successor.
	HasOutsider bool
}

// UnitBrake returns why a unit has to wait for VRRP's timer whatever the probes find, or "".
func UnitBrake(unit []Backup) timing.Brake {
	for _, b := range unit {
		switch {
		case b.HasOutsider:
			return timing.BrakeKeepalived
		case !b.FollowsPeer:
			return timing.BrakeNoReply
		}
	}
	return ""
}

// TakesOver reports whether a unit replaces its silent holder, given the findings of its ports.
func TakesOver(unit []Backup, ports []Finding) bool {
	return UnitBrake(unit) == "" && Combine(ports).IsGone()
}

// Prospect is what is known in advance about the probes on one LAN.
type Prospect struct {
	// Brake is why they would not find a dead holder gone, or "".
	Brake      timing.Brake
	HasGateway bool
}

// IsUsable reports whether silence of the address would mean anything.
func (p Prospect) IsUsable() bool { return p.Brake != timing.BrakeNoProbes }

// brakeOrder lists the brakes of a Prospect, the best first.
var brakeOrder = []timing.Brake{"", timing.BrakePreparing, timing.BrakeNoNeighbour, timing.BrakeNoProbes}

func compareBrakes(a, b timing.Brake) int {
	return slices.Index(brakeOrder, a) - slices.Index(brakeOrder, b)
}

// CompareProspects orders the LANs of a port, the best first. A gateway outranks any other host, even
// while it is silent.
func CompareProspects(a, b Prospect) int {
	switch {
	case a.HasGateway == b.HasGateway:
		return compareBrakes(a.Brake, b.Brake)
	case a.HasGateway:
		return -1
	}
	return 1
}

// Forecast returns how soon a unit would replace a dead holder, or 0 and the reason why it would wait
// for VRRP's timer. ports has the prospect of the LAN that is probed on each of its ports.
func Forecast(watch *Watch, brake timing.Brake, ports []Prospect) (time.Duration, timing.Brake) {
	best := timing.BrakeNoProbes
	for _, p := range ports {
		if lostGateway := p.HasGateway && p.Brake == timing.BrakeNoNeighbour; lostGateway {
			best = p.Brake
			break
		}
		if compareBrakes(p.Brake, best) < 0 {
			best = p.Brake
		}
	}
	if watch.IsLossy() {
		best = timing.BrakeLoss
	}
	if first := cmp.Or(brake, best); first != "" {
		return 0, first
	}
	return watch.Timeout, ""
}
