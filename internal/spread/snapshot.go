package spread

import (
	"time"

	"github.com/keepmesh/keepmesh/daemon/ipc"
)

// UnitOf describes an instance whose Pool is set.
func UnitOf(i *ipc.InstanceStatus) Unit {
	u := Unit{
		Name: i.Pool.Unit, Pool: i.Pool.Name, Instance: i.Name, Source: i.SourceAddr(), Master: i.MasterAddr(),
		Holds: i.IsMaster(), Standby: i.IsBackup() && i.Verdict == "", MasterPriority: i.MasterPriority,
		Heir: i.Pool.Heir, Ready: i.Pool.Ready,
		Delay: time.Duration(i.Pool.DelayMS) * time.Millisecond, Manual: i.Pool.Manual, Failover: time.Duration(i.DownMS) * time.Millisecond,
	}
	for _, t := range i.Terms {
		switch {
		case t.IsLevel():
			u.Level = LevelAt(i.Priority + t.Amount)
		case t.IsOverride():
			u.Overridden = true
		default:
			u.Penalty -= t.Amount
		}
	}
	return u
}

// NodeOf describes the instances of a node that are in pools.
func NodeOf(name string, instances []ipc.InstanceStatus) Node {
	node := Node{Name: name}
	for n := range instances {
		if i := &instances[n]; i.Pool != nil {
			node.Weight = i.Pool.Weight
			node.Add(UnitOf(i))
		}
	}
	return node
}
