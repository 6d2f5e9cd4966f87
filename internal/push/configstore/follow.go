package configstore

import (
	"cmp"
	"errors"
	"fmt"
	"time"

	"github.com/keepmesh/keepmesh/daemon/versions"
	"github.com/keepmesh/keepmesh/internal/util/clock"
)

// Try puts a version on trial. It rejects a push that this node has rolled back or was told to roll
// back, however late the request arrives.
func (j *Journal) Try(push string, version uint64, until clock.Deadline) error {
	switch {
	case j.Detached != nil:
		return fmt.Errorf("this node is detached and runs its own file; reattach it with `keepmesh config release NODE`")
	case j.WentBack != nil && j.WentBack.Push == push:
		return fmt.Errorf("this node has already rolled back: %s", j.WentBack.Why)
	case j.Trial != nil && j.Trial.Push != push:
		return fmt.Errorf("this node has version %d on trial for another push", j.Version)
	case j.Trial != nil:
		j.Trial.Until = until
		return nil
	}
	j.Trial = &Trial{Push: push, Former: j.Version, Alone: j.Alone, Until: until}
	j.Version, j.Alone = version, ""
	return nil
}

// Extend moves the deadline of the trial. It reports false if no version of that push is on trial.
func (j *Journal) Extend(push string, until clock.Deadline) bool {
	if j.Trial == nil || j.Trial.Push != push {
		return false
	}
	j.Trial.Until = until
	return true
}

// Undo rolls back a push, or bars one that has not arrived yet. It reports whether the active
// configuration changed. alone is set if the other nodes have not rolled back yet.
func (j *Journal) Undo(push, why string, alone bool, at time.Time) bool {
	if j.Trial != nil && j.Trial.Push == push {
		if j.GoBack(why, at); alone {
			j.Alone = why
		}
		return true
	}
	if j.Trial == nil && (j.WentBack == nil || j.WentBack.Push != push) {
		j.WentBack = &WentBack{Push: push, Why: why, At: at}
	}
	return false
}

// Agree applies the cluster's decision. It reports whether another configuration must become
// active, or the current one is no longer in doubt.
func (j *Journal) Agree(a versions.Agreed, at time.Time) bool {
	isNews := a.Cluster != j.Cluster || a.Revision > j.Revision
	changed := j.agree(a, at)
	// The configuration of a detached or skipped node was checked against what was known at that
	// time.
	switch stays := j.Detached != nil || a.Without && j.Version != a.Kept; {
	case !stays && j.Alone != "" && a.Whole && a.Push == "":
		j.Alone, changed = "", true
	case stays && j.Alone == "" && a.Missed && isNews:
		j.Alone, changed = "it was away when the cluster agreed on another version, which it does not run", true
	}
	return changed
}

// agree ignores revisions that are older than the journal, since a starting node replays its own
// log first.
func (j *Journal) agree(a versions.Agreed, at time.Time) bool {
	if a.Cluster == j.Cluster && a.Revision <= j.Revision {
		return false
	}
	j.Cluster, j.Revision = a.Cluster, a.Revision
	// A node that rolled back alone may lack the version that was kept before it was skipped.
	if a.Without && j.Trial == nil && (j.WentBack == nil || j.Alone != j.WentBack.Why) {
		return false
	}
	before := j.Version
	if t := j.Trial; t != nil {
		switch {
		case t.Push == a.Push && !a.Undoing:
			return false
		case t.Push != a.Push && a.Kept == j.Version:
			j.Trial = nil // kept
			return false
		default:
			j.GoBack("the cluster rolled it back", at)
		}
	}
	if !a.Never {
		// otherwise the active version is from a previous cluster, and the node's file is older
		j.Version, j.Refused = a.Kept, nil
	}
	return j.Version != before
}

// StartAlone rolls back the version on trial when a starting node cannot reach any member. The
// version was never confirmed, and may have been rolled back since.
func (j *Journal) StartAlone(why string, at time.Time) *WentBack {
	j.Alone = cmp.Or(j.Alone, why)
	if j.Trial == nil {
		return nil
	}
	back := j.GoBack("the daemon restarted during the trial and could not reach any member", at)
	j.Alone = back.Why
	return back
}

// Refuse records that the node cannot run the agreed version and keeps the one that it runs.
func (j *Journal) Refuse(version, runs uint64, why string) {
	if j.Version == version && j.Trial == nil {
		j.Version, j.Refused = runs, &Refused{Version: version, Why: why}
	}
}

// Course is what a node must do to follow the cluster's agreed version.
type Course int

// The possible courses.
const (
	Stay   Course = iota // the node runs the right version
	ReadOn               // wait, because a returning node's log replays the versions one by one
	Change               // call Agree and load the version that Runs returns
)

// Course decides what a node that runs a version must do. It abandons a trial at once, but switches
// to another version only after it has read the whole log.
func (j *Journal) Course(a versions.Agreed, runs uint64) Course {
	switch {
	case !j.Follows(a) && !j.StandsIn(a, runs):
		return Stay
	case j.Trial == nil && (j.Version != a.Kept || j.Alone != "") && !a.Whole:
		return ReadOn
	}
	return Change
}

// StandsIn reports whether the node runs a fallback, because the agreed version was damaged on its
// disk at startup.
func (j *Journal) StandsIn(a versions.Agreed, runs uint64) bool {
	return a.Kept > 0 && j.Version == a.Kept && j.Trial == nil && j.Detached == nil && runs != a.Kept
}

// Follows reports whether Agree would change anything.
func (j *Journal) Follows(a versions.Agreed) bool {
	next := *j
	if j.Trial != nil {
		next.Trial = new(*j.Trial)
	}
	a.Whole = true // assume that the whole log has been read
	next.Agree(a, time.Time{})
	return next.Version != j.Version || (next.Trial == nil) != (j.Trial == nil) || next.Revision != j.Revision || next.Cluster != j.Cluster || next.Alone != j.Alone
}

// Detach makes the node run its own file, for a time or until it is released. It abandons any
// trial.
func (j *Journal) Detach(now clock.Time, limit time.Duration) error {
	if j.Trial != nil {
		j.GoBack("the node was detached", now.Wall)
	}
	if j.Version == 0 {
		return errors.New("this node already runs its own file")
	}
	j.Detached = &Detached{Since: now.Wall}
	if limit > 0 {
		j.Detached.Until, j.Detached.Ends = now.Wall.Add(limit), now.In(limit)
	}
	return nil
}

// Release ends the detachment. The cluster's version may have changed meanwhile.
func (j *Journal) Release() {
	j.Detached, j.Alone = nil, "it was detached and has not yet learned the active version"
}

// IsCurrent reports whether the node runs the active version and knows of any running trial. A
// detached or skipped node is current if its configuration was checked against that version.
func (j *Journal) IsCurrent(a versions.Agreed, runs uint64) bool {
	a.Whole = true
	return (a.Push == "" || j.Trial != nil || !a.Missed) && j.Course(a, runs) == Stay && (j.Alone == "" || j.Detached == nil && !a.Without)
}
