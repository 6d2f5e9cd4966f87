package status

// Voter is a node that votes on leases, and whether it does so now.
type Voter struct {
	Node    string `json:"node"`
	Running bool   `json:"running"`
	Voting  bool   `json:"voting"`            // for every node that may need a lease
	WaitMS  int64  `json:"wait_ms,omitempty"` // until it votes, if it has just started
	// UnreachableFrom lists the running nodes that get no answer from it on the peer link.
	UnreachableFrom []string `json:"unreachable_from,omitempty"`
	// Through lists the nodes that reach it only through a third node.
	Through []Detour `json:"through,omitempty"`
}

// Detour says that node From reaches a voter only while node Via runs.
type Detour struct {
	From string `json:"from"`
	Via  string `json:"via"`
}
