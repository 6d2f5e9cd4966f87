package override

import (
	"hash/crc32"
	"slices"
)

// Failures is the set of weighted checks that fail for an instance on one node. It has hashes of their
// names, because nodes gossip it.
type Failures []uint16

// maxFailures keeps an instance within one gossip message.
const maxFailures = 8

// FailuresOf returns the set of the named failures. The hash is part of the protocol between nodes.
func FailuresOf(names []string) (set Failures) {
	for _, name := range names {
		set = append(set, uint16(crc32.ChecksumIEEE([]byte(name))))
	}
	slices.Sort(set)
	set = slices.Compact(set)
	return set[:min(len(set), maxFailures)]
}

// exceed reports whether f has a failure that none of the other sets has.
func (f Failures) exceed(others ...Failures) bool {
	known := slices.Concat(others...)
	return slices.ContainsFunc(f, func(failure uint16) bool { return !slices.Contains(known, failure) })
}

// Rival is another live node that holds an instance, or is its backup.
type Rival struct {
	Priority      int // the effective one
	Failures      Failures
	InMaintenance bool
}

// HoldApplies reports whether the hold of a manual failover may raise a node's priority. It never makes up
// for a failing check, unless the operator has accepted that failure or all rivals have it too.
func HoldApplies(own, accepted Failures, rivals []Rival) bool {
	if len(rivals) == 0 { // a router outside the cluster may be healthy
		return !own.exceed(accepted)
	}
	return !slices.ContainsFunc(rivals, func(r Rival) bool { return own.exceed(accepted, r.Failures) })
}

// MaintenanceApplies reports whether maintenance may lower a node's priority. It may not if that would leave
// the instance to a less healthy node, unless the operator has accepted that node's failures.
func MaintenanceApplies(own, accepted Failures, rivals []Rival) bool {
	// Rivals in maintenance count only if there are no others. Two of them would otherwise keep yielding
	// to each other.
	best := 0
	for _, r := range rivals {
		if !r.InMaintenance {
			best = max(best, r.Priority)
		}
	}
	return !slices.ContainsFunc(rivals, func(r Rival) bool {
		wouldHold := best == 0 || (!r.InMaintenance && r.Priority == best)
		return wouldHold && r.Failures.exceed(own, accepted) && !own.exceed(r.Failures)
	})
}
