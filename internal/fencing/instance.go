package fencing

import (
	"github.com/keepmesh/keepmesh/internal/fencing/wire"
	"github.com/keepmesh/keepmesh/vrrp"
	"github.com/keepmesh/keepmesh/vrrp/speaker"
)

// instance is the mesh's state for one VRRP instance. Each embedded state belongs to one part of the Speaker.
type instance struct {
	*speaker.Instance
	settings *Settings
	// unit are the instances that move together, including this one, and policy is theirs.
	unit      []*instance
	policy    policy
	createdAt vrrp.Instant

	// tag identifies the instance in datagrams. mark is a part of it, and is empty unless another
	// instance has the same VRID and first address; see markTwins.
	tag  wire.Tag
	mark string

	// deadline is the instance's key in the heap of timers, and heapPos its index there. They are 0 and -1
	// while it has no deadline.
	deadline vrrp.Instant
	heapPos  int

	quorumState
	availabilityState
	vetoState
	electionState
	announcerState
	guardState
	lanState
}

// dev returns the interface that carries the instance's adverts.
func (in *instance) dev() string { return in.Config.Key.Interface }

// family returns 4 or 6.
func (in *instance) family() uint8 { return in.Config.Key.Family }

// instanceTable has the instances of the current configuration.
type instanceTable struct {
	router *speaker.Speaker
	all    []*instance             // by InstanceID; nil where an ID is unused
	byVRID map[vridKey][]*instance // without the instances that stay in FAULT
	// units has the instances by sync group, in the order of their IDs. Each instance without a group is a
	// unit of its own.
	units [][]*instance
}

type vridKey struct{ family, vrid uint8 }

// lookup returns an instance, or nil if there is none with this ID.
func (table *instanceTable) lookup(id vrrp.InstanceID) *instance {
	if id < 0 || int(id) >= len(table.all) {
		return nil
	}
	return table.all[id]
}

// put adds an instance, or replaces the one with its ID.
func (table *instanceTable) put(in *instance) {
	for int(in.ID) >= len(table.all) {
		table.all = append(table.all, nil)
	}
	table.all[in.ID] = in
}

// keepOnly drops all other instances, and returns them.
func (table *instanceTable) keepOnly(ids []vrrp.InstanceID) (dropped []*instance) {
	kept := make([]*instance, len(table.all))
	table.byVRID = map[vridKey][]*instance{}
	for _, id := range ids {
		in := table.all[id]
		kept[id] = in
		if in.Config.Key.FaultOnly == "" {
			key := vridKey{in.family(), in.Config.Key.VRID}
			table.byVRID[key] = append(table.byVRID[key], in)
		}
	}
	for id, in := range table.all {
		if in != nil && kept[id] == nil {
			dropped = append(dropped, in)
		}
	}
	table.all = kept
	return dropped
}

// regroup reads the sync groups from the Router, after it has applied a configuration.
func (table *instanceTable) regroup() {
	table.units = nil
	index := map[vrrp.GroupID]int{}
	for _, in := range table.all {
		if in == nil {
			continue
		}
		v, _ := table.router.Instance(in.ID)
		if at, known := index[v.Group]; known && v.Group != vrrp.NoGroup {
			table.units[at] = append(table.units[at], in)
			continue
		}
		index[v.Group] = len(table.units)
		table.units = append(table.units, []*instance{in})
	}
	for _, unit := range table.units {
		for _, in := range unit {
			in.unit = unit
		}
	}
}
