package configstore

import (
	"time"
)

// Away tracks whether the other nodes may have agreed on another configuration without this one.
// The zero value is a node that has just started.
type Away struct {
	Standing
	// since when it cannot be sure that it runs the active version; 0 if it is sure, or before the
	// first Look
	since time.Duration
	at    time.Duration // time of the last Look
}

// Standing says how a node's configuration relates to the cluster's.
type Standing uint8

// The standings. An Apart node has no leader, so its version may have been replaced. A Behind node
// does not run the others' version, or lost contact during a trial or a stall. An Outdated node knows
// that it lacks changes of the others; Away never reports that.
const (
	Unknown Standing = iota
	Present
	Apart
	Behind
	Outdated
)

// givenUp is the shortest time after which the others declare a node dead. awayAfter is shorter.
const (
	givenUp   = 5 * time.Second
	awayAfter = time.Second
)

// Elsewhere reports whether a majority of the voters can exist without this node.
func Elsewhere(voters int, votes bool) bool {
	if votes {
		return voters-1 > voters/2
	}
	return voters > 0
}

// Look updates the standing. With a leader it asks whether the node runs the active version, and
// without one whether a version is on trial. It reports whether the vrrp process must be notified.
func (a *Away) Look(now time.Duration, led bool, isCurrent, isTrying func() bool) (tell bool) {
	if a.at != 0 && now-a.at >= givenUp {
		a.Standing = Behind
	}
	a.at = now
	was := a.Standing
	switch {
	case led && (was == Present || isCurrent()):
		a.Standing, a.since = Present, 0
		return was != Present
	case led || was == Behind || isTrying():
		a.Standing = Behind
	default:
		a.Standing = Apart
	}
	if a.since == 0 {
		a.since = max(now, 1)
	}
	return now-a.since >= awayAfter
}

// Since returns when the node was last seen Present, or 0 if it is not Present.
func (a *Away) Since() time.Duration {
	if a.Standing != Present {
		return 0
	}
	return a.at
}

// Attends reports whether a node that was last Present at the given time still counts as such. It
// may have stalled since.
func Attends(present, now time.Duration) bool { return present != 0 && now-present < givenUp }
