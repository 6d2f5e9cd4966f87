package ipc

import (
	"slices"
	"strings"
)

// Check is a vrrp_script, vrrp_track_process or track_file that an instance tracks. Its state
// is in the instance's Term of the same Tracker; without such a term it passes.
type Check struct {
	Tracker string `json:"Tracker"`
	Reverse bool   `json:"Reverse,omitempty"` // tracked with reverse: failing is the wanted state
	// Weight is added to the priority while the check passes if it is positive, and while it fails if
	// it is negative. It is 0 if a failure causes FAULT, and from releases without the verdict.
	Weight int `json:"Weight,omitempty"`

	// The control process adds the rest, for scripts only.

	PrimaryOnly bool   `json:"PrimaryOnly,omitempty"` // meant to pass on exactly one node
	Output      string `json:"Output,omitempty"`      // the last line of the last failed run, escaped; empty while it passes
	AgeMS       int64  `json:"AgeMS,omitempty"`       // since it began to pass or to fail
	// StopsDaemon means that the script seems to stop the daemon, which moves the addresses whatever its
	// weight is.
	StopsDaemon bool `json:"StopsDaemon,omitempty"`
	// Runs is the result of all runs since the script was added or changed, whatever rise and fall make of
	// them: TrackerUp, TrackerDown, or TrackerUnknown before the first. It is empty if they differ.
	Runs string `json:"Runs,omitempty"`
	// Result is that of the last run, such as "exit 1", if all runs have failed.
	Result string `json:"Result,omitempty"`

	// GraceMS is how much longer the failure of a script or process is deferred; 0 if it is not. The
	// check counts as passing meanwhile.
	GraceMS int64 `json:"GraceMS,omitempty"`
}

// IsFile reports whether the check is a tracked file, which has a value and no result.
func (c *Check) IsFile() bool { return strings.HasPrefix(c.Tracker, "file:") }

// Check returns the instance's check with this tracker ID, or nil.
func (i *InstanceStatus) Check(tracker string) *Check {
	if at := slices.IndexFunc(i.Checks, func(c Check) bool { return c.Tracker == tracker }); at >= 0 {
		return &i.Checks[at]
	}
	return nil
}

// IsReplica is FaultIndex.IsReplica for a single instance. all and groups are those of its node.
func (i *InstanceStatus) IsReplica(all []InstanceStatus, groups []GroupStatus) bool {
	return i.IsFault() && NewFaultIndex(all, groups).IsReplica(i)
}

// FaultChecks is FaultIndex.Checks for a single instance. all and groups are those of its node.
func (i *InstanceStatus) FaultChecks(all []InstanceStatus, groups []GroupStatus) []Check {
	if !i.IsFault() {
		return nil
	}
	return NewFaultIndex(all, groups).Checks(i)
}
