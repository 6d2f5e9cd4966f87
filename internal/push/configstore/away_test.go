package configstore

import (
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/daemon/versions"
)

func TestNodeIsAwayUntilItRunsTheActiveVersion(t *testing.T) {
	var a Away
	current := true
	for n, step := range []struct {
		at                 time.Duration
		led, current, tell bool
		want               Standing
	}{
		{time.Second, false, false, false, Apart}, // it has just started
		{2 * time.Second, true, true, true, Present},
		{3 * time.Second, true, false, false, Present}, // the check is not repeated
		{4 * time.Second, false, false, false, Apart},
		{4500 * time.Millisecond, false, false, false, Apart}, // it may be an election
		{7 * time.Second, false, false, true, Apart},
		{9 * time.Second, true, false, true, Behind}, // it has not read the log yet
		{9 * time.Second, false, false, true, Behind},
		{10 * time.Second, true, true, true, Present},
	} {
		current = step.current
		tell := a.Look(step.at, step.led, func() bool { return current }, func() bool { return false })
		if tell != step.tell || a.Standing != step.want {
			t.Errorf("step %d: notify %v, %v, want %+v", n, tell, a.Standing, step)
		}
	}
}

// The other nodes may roll the version back without this node learning of it.
func TestNodeThatLosesTheOthersWithAVersionOnTrialIsBehind(t *testing.T) {
	a := Away{Standing: Present}
	yes := func() bool { return true }
	if a.Look(time.Second, false, yes, yes); a.Standing != Behind {
		t.Errorf("the standing is %d", a.Standing)
	}
}

// The other nodes continue without a node that stalls.
func TestStalledNodeIsBehind(t *testing.T) {
	no, yes := func() bool { return false }, func() bool { return true }
	var a Away
	a.Look(time.Second, true, yes, no)
	a.Look(10*time.Second, false, no, no)
	if a.Standing != Behind {
		t.Errorf("the standing is %d", a.Standing)
	}
	if a.Look(20*time.Second, true, no, no); a.Standing != Behind {
		t.Errorf("a leader from before the stall makes the node count as present: %d", a.Standing)
	}
}

func TestMajorityCanBeElsewhere(t *testing.T) {
	for _, test := range []struct {
		voters      int
		votes, want bool
	}{{1, true, false}, {2, true, false}, {3, true, true}, {5, true, true}, {1, false, true}, {0, false, false}} {
		if got := Elsewhere(test.voters, test.votes); got != test.want {
			t.Errorf("%d voters, this node votes %v: %v", test.voters, test.votes, got)
		}
	}
}

// The configuration of a detached or skipped node was only compared with the version active then.
func TestDetachedNodeThatMissedAPushIsOutdated(t *testing.T) {
	for _, missed := range []bool{false, true} {
		j := Journal{Version: 1, Cluster: "c", Revision: 1, Detached: &Detached{}}
		a := versions.Agreed{Cluster: "c", Revision: 2, Kept: 2, Whole: true, Missed: missed}
		j.Agree(a, time.Time{})
		if (j.Alone != "") != missed || j.IsCurrent(a, 2) == missed {
			t.Errorf("missed %v: %+v, current %v", missed, j, j.IsCurrent(a, 2))
		}
	}
}

// A version on trial is compared with the other nodes. After a rollback, the previous version is as
// outdated as it was before.
func TestRollbackRestoresOutdatedMark(t *testing.T) {
	j := Journal{Version: 1, Alone: "it was started alone"}
	if err := j.Try("p", 2, at(time.Minute).In(0)); err != nil || j.Alone != "" {
		t.Fatalf("%v, alone %q", err, j.Alone)
	}
	if j.Undo("p", "it is bad", false, time.Time{}); j.Version != 1 || j.Alone != "it was started alone" {
		t.Errorf("%+v", j)
	}
}
