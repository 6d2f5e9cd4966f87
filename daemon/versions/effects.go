package versions

// Effects is what a configuration change does on one node.
type Effects struct {
	// from config.Diff; secrets are masked unless requested
	Changes []string `json:"changes,omitempty"`
	// Redacted has another text for each of Changes, by index, whose arguments may contain a secret.
	Redacted map[int]string `json:"redacted,omitzero"`
	// Appear, Vanish and Move are virtual addresses with their instances.
	Appear  []string `json:"appear,omitempty"`
	Vanish  []string `json:"vanish,omitempty"`
	Move    []string `json:"move,omitempty"`
	Restart []string `json:"restart,omitempty"` // instances that restart, each with the cause
	// Unfenced and Unchecked are the addresses that stay, but lose fencing_policy quorum or their last check.
	// effects.Between leaves Unfenced to its caller, because the policy also depends on the cluster.
	Unfenced  []string `json:"unfenced,omitempty"`
	Unchecked []string `json:"unchecked,omitempty"`
	// Pools lists the changes to pools, which alter priorities and so may move addresses.
	Pools []string `json:"pools,omitempty"`
	// health checks and scripts that are added, removed or changed
	Checks []string `json:"checks,omitempty"`
	// Strange lists the instances whose old and new adverts are incompatible, so that all nodes
	// must switch at the same moment.
	Strange []string `json:"strange,omitempty"`
	// Peers has the old family and VRID of each of those, as in "4/51", for finding foreign routers
	// that would be affected.
	Peers []string `json:"peers,omitempty"`
}
