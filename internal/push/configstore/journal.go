package configstore

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/daemon/versions"
	"github.com/keepmesh/keepmesh/internal/util/atomicfile"
	"github.com/keepmesh/keepmesh/internal/util/clock"
	"github.com/keepmesh/keepmesh/internal/util/safepath"
)

// Journal is the stored record of the active configuration. The zero value is a node that runs its
// own file.
type Journal struct {
	Version uint64 `json:"version"`
	// Cluster and Revision are the position up to which this node has applied the log.
	Cluster  string `json:"cluster,omitempty"`
	Revision uint64 `json:"revision,omitempty"`
	Trial    *Trial `json:"trial,omitempty"` // set while Version can still be rolled back
	// Detached is set while the node runs its own file although the cluster has a pushed version.
	Detached *Detached `json:"detached,omitempty"`
	// Policy is the fencing policy that the cluster has agreed on. If it is empty, the node's
	// mesh.conf applies.
	Policy string `json:"fencing_policy,omitempty"`
	// the last push that this node rolled back by itself
	WentBack *WentBack `json:"went_back,omitempty"`
	Refused  *Refused  `json:"refused,omitempty"` // the agreed version, if this node cannot run it
	// Alone says why the other nodes may run a newer version: this node rolled back by itself or
	// before them, or reached no member at startup. Until it learns the active version, it yields
	// its addresses to any other host that answers for them.
	Alone string `json:"alone,omitempty"`
	// number of writes; the journal with more is the newer one
	Changes uint64 `json:"changes,omitempty"`
}

// Trial is a version that is rolled back at a deadline unless the push completes.
type Trial struct {
	Push   string         `json:"push"`
	Former uint64         `json:"former"`
	Alone  string         `json:"alone,omitempty"` // the value of Journal.Alone to restore with Former
	Until  clock.Deadline `json:"until"`
}

// Detached says until when the node runs its own file. The zero time means until it is released.
type Detached struct {
	Since time.Time      `json:"since"`
	Until time.Time      `json:"until,omitzero"` // for display, and for releases before capability 3
	Ends  clock.Deadline `json:"ends,omitzero"`  // the same as Until, but immune to clock changes
}

// left returns the remaining time of the detachment, or false if it has no limit.
func (x *Detached) left(now clock.Time) (time.Duration, bool) {
	switch {
	case x == nil || x.Until.IsZero():
		return 0, false
	case x.Ends == clock.Deadline{}:
		return x.Until.Sub(now.Wall), true
	}
	return x.Ends.Left(now), true
}

// Refused is a version that a node could not apply, so it runs another.
type Refused struct {
	Version uint64 `json:"version"`
	Why     string `json:"why"`
}

// WentBack records the last rollback on this node.
type WentBack struct {
	Push    string    `json:"push"`
	Version uint64    `json:"version"`
	Why     string    `json:"why"`
	At      time.Time `json:"at"`
}

// Expire rolls back a version whose deadline has passed, and ends an overdue detachment. It returns
// the trial that was rolled back, if any.
func (j *Journal) Expire(now clock.Time) (back *WentBack) {
	if t := j.Trial; t != nil && t.Until.Passed(now) {
		back = j.GoBack("the push did not complete before the deadline", now.Wall)
		j.Alone = back.Why
	}
	if left, ends := j.Detached.left(now); ends && left <= 0 {
		j.Release()
	}
	return back
}

// Next returns the time until the next expiry, or false if nothing expires.
func (j *Journal) Next(now clock.Time) (wait time.Duration, ok bool) {
	if j.Trial != nil {
		wait, ok = j.Trial.Until.Left(now), true
	}
	if left, ends := j.Detached.left(now); ends && (!ok || left < wait) {
		wait, ok = left, true
	}
	return max(wait, 0), ok
}

// GoBack ends the trial, returns to the previous version, and records the reason.
func (j *Journal) GoBack(why string, at time.Time) *WentBack {
	t := j.Trial
	j.WentBack = &WentBack{Push: t.Push, Version: j.Version, Why: why, At: at}
	j.Version, j.Alone, j.Trial = t.Former, t.Alone, nil
	return j.WentBack
}

// Text is the configuration that a node should load.
type Text struct {
	Source config.Source
	Name   string // for messages
	Mark   versions.Mark
	// Doubt is the error of the active version, if a fallback had to be used.
	Doubt error
}

// Runs returns the version that a node runs, or 0 for its own file. If the active version is
// damaged, the newest one in proven, the versions that were once active here, is the fallback. The
// node's own file never is, as it may be older than any version. The second result is false if no
// version is usable. If whole is nil, every version is taken to be intact.
func (j *Journal) Runs(proven []uint64, whole func(version uint64) bool) (mark versions.Mark, ok bool) {
	mark.Alone = j.Alone
	if j.Version == 0 || j.Detached != nil {
		return mark, true
	}
	if whole == nil || whole(j.Version) {
		mark.Version = j.Version
		if j.Trial != nil {
			mark.Trial = j.Trial.Push
		}
		return mark, true
	}
	for _, n := range slices.Backward(proven) {
		undone := j.WentBack != nil && j.WentBack.Version == n
		if n < j.Version && !undone && whole(n) {
			mark.Version = n
			return mark, true
		}
	}
	return versions.Mark{}, false
}

// Choose returns the active configuration, which is the node's own file or the pushed version on
// this disk.
func (d Disk) Choose(own string) (Text, error) {
	j, err := d.Journal()
	if err != nil {
		return Text{}, err
	}
	return d.Text(&j, own)
}

// Text returns the configuration that a node with this journal runs.
func (d Disk) Text(j *Journal, own string) (Text, error) {
	var b *config.Bundle
	var doubt error
	mark, ok := j.Runs(d.provenVersions(), func(version uint64) bool {
		var err error
		if b, err = d.Bundle(version); err != nil && version == j.Version {
			doubt = err
		}
		return err == nil
	})
	switch {
	case !ok:
		return Text{}, errors.Join(doubt, errors.New("no earlier version is stored there; restore the directory, or run `keepmesh config detach` to make the node run its own file"))
	case mark.Version == 0:
		return Text{Source: config.OwnFile(own), Name: own, Mark: mark}, nil
	}
	mark.Hash = Hash(b)
	return Text{Source: b, Name: fmt.Sprintf("version %d of the cluster's configuration", mark.Version), Mark: mark, Doubt: doubt}, nil
}

// readAs is the file with the ID that this node last matched @id lines against, which is its
// current or a previous name.
const readAs = "node_id"

// ReadAs returns the stored ID for @id lines, or "" if it is unknown.
func (d Disk) ReadAs() string { return d.note(readAs) }

// the file with the other members' names, one per line, which reveal ambiguous @id names
const others = "other_nodes"

// Others returns the stored names of the other members.
func (d Disk) Others() []string { return strings.Fields(d.note(others)) }

// SetOthers stores the names of the other members, which resolve short @id names.
func (d Disk) SetOthers(names []string) error { return d.setNote(others, strings.Join(names, "\n")) }

// SetReadAs stores the ID that this node matches @id lines against.
func (d Disk) SetReadAs(id string) error { return d.setNote(readAs, id) }

// note returns the content of a small file, or "" if it cannot be read.
func (d Disk) note(name string) string {
	text, err := os.ReadFile(filepath.Join(d.dir, name))
	if err != nil {
		return ""
	}
	return strings.TrimSpace(string(text))
}

// setNote writes a small file if its content differs.
func (d Disk) setNote(name, text string) error {
	if d.note(name) == text {
		return nil
	}
	err := safepath.MkdirAll(d.dir, 0o700)
	if err == nil {
		err = atomicfile.Write(filepath.Join(d.dir, name), []byte(text+"\n"))
	}
	if err != nil {
		return fmt.Errorf("data_dir: %w", err)
	}
	return nil
}
