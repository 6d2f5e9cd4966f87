package status

import "time"

// Group is a sync group. State, Members and Since are those of the queried node.
type Group struct {
	Name    string    `json:"name"`
	State   string    `json:"state"`
	Members []string  `json:"members"`
	Since   time.Time `json:"since"`
	// The cluster-wide definition: the instances, the nodes that run all of them, the fencing
	// policy and the holder. These fields are empty without a mesh.
	Instances []string          `json:"instances,omitempty"`
	Nodes     []string          `json:"nodes,omitempty"`
	Policy    string            `json:"policy,omitempty"`
	Holder    string            `json:"holder,omitempty"`
	Differs   []GroupDifference `json:"differs,omitempty"`
}

// GroupDifference says how one node's definition of a sync group differs from the shared one.
type GroupDifference struct {
	Node string `json:"node"`
	What string `json:"what"`
}
