package ipc

// PoolHolderPriority is the priority of a healthy holder in a pool.
const PoolHolderPriority = 240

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
