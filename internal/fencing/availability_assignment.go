package fencing

import "github.com/keepmesh/keepmesh/vrrp"

// Assignment says where a cloud provider sends the clients of a master. It replaces the probes of the LAN
// as the evidence in a dispute between two holders.
type Assignment uint8

// The values of Assignment.
const (
	Unassigned        Assignment = iota // unknown, or no provider is involved
	AssignedHere                        // the holder that this node has replaced must concede
	AssignedElsewhere                   // this node uses the lowest priority, and so loses
)

// reason explains a change of the priority.
func (a Assignment) reason() string {
	return [...]string{
		Unassigned:        "",
		AssignedHere:      "the cloud provider sends the clients to this node",
		AssignedElsewhere: "the cloud provider sends the clients to another node, which may be MASTER",
	}[a]
}

// SetAssignment applies to the current term of a master and the rest of its sync group.
func (av *Availability) SetAssignment(id vrrp.InstanceID, a Assignment) {
	first := av.instances.lookup(id)
	if first == nil || first.State != vrrp.Active || !av.governs(first) {
		return
	}
	now := av.loop.Now()
	for _, in := range first.unit {
		in.assignment = a
		if a == AssignedHere {
			in.successor.Assigned()
		} else {
			in.successor.Withdraw()
		}
		av.applyCutOff(now, in)
	}
	av.router.Settle(now)
}
