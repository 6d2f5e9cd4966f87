package status

import "github.com/keepmesh/keepmesh/reasoncode"

// ServiceState answers whether an address is served, and whether it would still be after the loss
// of any one node.
type ServiceState string

// The values of ServiceState. A daemon of a release without the verdict reports none.
const (
	Redundant ServiceState = "redundant"
	NoSpare   ServiceState = "no_spare"
	NotServed ServiceState = "not_served"
)

// ServiceStates lists the states, best first.
var ServiceStates = []ServiceState{Redundant, NoSpare, NotServed}

// Service is the verdict on one instance, or on the worst instance of the cluster.
//
// Unless the state is Redundant, exactly one alarm has the same Reason and carries the state in
// Alarm.Service. The exceptions are reasoncode.NoBackup and reasoncode.NoAddress where they describe
// a setup and not a fault, as on a node without a cluster.
type Service struct {
	State  ServiceState    `json:"state"`
	Reason reasoncode.Code `json:"reason,omitempty"` // the cause; empty if the state is Redundant
	Text   string          `json:"text,omitempty"`   // the cause, for people
	// InMinority means that the queried node has fenced itself, and the nodes that it cannot reach have a
	// majority. The state is NoSpare if one of them is seen to serve, and otherwise NotServed.
	InMinority bool `json:"in_minority,omitempty"`
	// DependsOn names the nodes whose loss is known to end the service, sorted. An address that is not
	// served depends on none. The cluster's list is the union of those of its instances.
	DependsOn []string `json:"depends_on,omitempty"`
}

// Flaw is a part of a node's configuration that runs, but keeps instances from doing their job. The
// node also raises an alarm with the same Reason, which has the details.
type Flaw struct {
	Reason    reasoncode.Code `json:"reason"` // reasoncode.TrafficDropped or reasoncode.CheckIneffective
	Instances []string        `json:"instances"`
	Check     string          `json:"check,omitempty"` // the name of the ineffective check
}
