package versions

import (
	"slices"
)

// Baseline is the cluster's state before a push. Problems that it already had are not blamed on the
// version.
type Baseline struct {
	Held  []string `json:"held,omitempty"`  // the addresses that had a holder, sorted
	Known []string `json:"known,omitempty"` // all addresses in the nodes' configurations, sorted
	Wrong []string `json:"wrong,omitempty"` // keys of the existing problems, sorted

	Instances []string `json:"instances,omitempty"` // the names of all instances, sorted
	// Unused lists the new addresses for which no other host or proxy is expected to reply, sorted.
	Unused []string `json:"unused,omitempty"`
}

// Rename makes a node's known failure of a check, if there is one, also apply to the check's new name.
func (b *Baseline) Rename(node, from, to string) {
	if _, fails := slices.BinarySearch(b.Wrong, "check "+from+" "+node); fails {
		b.Wrong = append(b.Wrong, "check "+to+" "+node)
		slices.Sort(b.Wrong)
	}
}

// Instance is the state of one VRRP instance on one node.
type Instance struct {
	Name   string   `json:"name"`
	VIPs   []string `json:"vips,omitempty"`
	State  string   `json:"state"` // MASTER, BACKUP, FAULT and so on
	Reason string   `json:"reason,omitempty"`
	// DownMS is Active_Down_Interval in milliseconds, after which a backup takes over. It is 0 if
	// unknown.
	DownMS int64 `json:"down_ms,omitempty"`
	// Failing lists the tracked checks that fail, and FaultChecks those that are the only cause of
	// a FAULT. PrimaryOnly lists the checks with that keyword.
	Failing     []string `json:"failing,omitempty"`
	FaultChecks []string `json:"fault_checks,omitempty"`
	PrimaryOnly []string `json:"primary_only,omitempty"`
	// ReversedDown lists the checks that are down and tracked with reverse, which is no failure.
	ReversedDown []string `json:"reversed_down,omitempty"`
	// ReversedUp lists those that are up, which is a failure.
	ReversedUp []string `json:"reversed_up,omitempty"`
	// Causes has the last result of each check in Failing, such as "exit 1".
	Causes map[string]string `json:"causes,omitempty"`
}
