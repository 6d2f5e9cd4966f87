package ipc

import (
	"time"

	"github.com/keepmesh/keepmesh/daemon/core/spread"
)

// Pool is an instance's place in a pool (keyword spread) on one node.
type Pool struct {
	Name    string `json:"name"`
	Unit    string `json:"unit"`             // the name of the sync group, or of the instance
	Weight  int    `json:"weight"`           // the node's spread_weight
	DelayMS int64  `json:"delay_ms"`         // preempt_delay
	Manual  bool   `json:"manual,omitempty"` // nopreempt

	// The control process sets the remaining fields.
	Heir   string `json:"heir,omitempty"`    // the node that this holder has named
	Ready  bool   `json:"ready,omitempty"`   // the node may request its share
	WaitMS int64  `json:"wait_ms,omitempty"` // until it may; 0 if no delay is running
}

// Unit describes an instance whose Pool is set to package spread.
func (i *InstanceStatus) Unit() spread.Unit {
	u := spread.Unit{
		Name: i.Pool.Unit, Pool: i.Pool.Name, Instance: i.Name, Source: i.SourceAddr(), Master: i.MasterAddr(),
		Holds: i.IsMaster(), Standby: i.IsBackup() && i.Verdict == "", MasterPriority: i.MasterPriority,
		Decision: spread.Decision{Heir: i.Pool.Heir, Ready: i.Pool.Ready},
		Policy: spread.Policy{
			Delay: time.Duration(i.Pool.DelayMS) * time.Millisecond, Manual: i.Pool.Manual, Failover: time.Duration(i.DownMS) * time.Millisecond,
		},
	}
	for _, t := range i.Terms {
		switch {
		case t.IsLevel():
			u.Level = spread.LevelAt(i.Priority + t.Amount)
		case t.IsOverride():
			u.Overridden = true
		default:
			u.Penalty -= t.Amount
		}
	}
	return u
}

// PoolNode describes the instances of a node that are in pools to package spread.
func PoolNode(name string, instances []InstanceStatus) spread.Node {
	node := spread.Node{Name: name}
	for n := range instances {
		if i := &instances[n]; i.Pool != nil {
			node.Weight = i.Pool.Weight
			node.Add(i.Unit())
		}
	}
	return node
}
