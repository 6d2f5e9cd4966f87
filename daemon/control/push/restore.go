package push

import (
	"context"
	"fmt"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/daemon/client"
	"github.com/keepmesh/keepmesh/daemon/control/versionlog"
	"github.com/keepmesh/keepmesh/daemon/inforce"
	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/daemon/versions"
	"github.com/keepmesh/keepmesh/reasoncode"
)

// A backup has the node's versions and its journal, but neither the log nor a branch. A restored node
// can therefore run a version that no history has. It keeps that version until it has added it to the
// cluster's history.

// findLostBranch notices at startup that the journal follows a branch which is gone.
func (c *Pusher) findLostBranch() {
	j, err := c.disk.Journal()
	c.restored.Store(err == nil && j.IsBranched() && j.Version > 0 && !c.hasBranch())
}

// findNewerVersion notices that the cluster runs a text which this node's version has replaced.
func (c *Pusher) findNewerVersion(j *inforce.Journal, h *versions.Head, cluster string) bool {
	active, _ := h.Entry(h.Kept)
	if c.hasBranch() || !c.disk.IsAheadOf(j, cluster, active.Hash) {
		return false
	}
	c.setRestored(true)
	return true
}

func (c *Pusher) setRestored(on bool) {
	c.restored.Store(on)
	c.publishBranch()
	c.branchChanged.Notify()
}

// hasUnshared reports whether this node may have a version that the replicated log lacks.
func (c *Pusher) hasUnshared() bool { return c.hasBranch() || c.restored.Load() }

// restore adds the restored version to the replicated log, once that has a quorum and no push runs.
// Every step can be repeated after a failure.
func (c *Pusher) restore() error {
	if !c.restored.Load() || !c.set.Store.Status().Quorum {
		return nil
	}
	ctx, cancel := context.WithTimeout(c.life, pushTime)
	defer cancel()
	if err := versionlog.Sync(ctx, c.set.Store); err != nil {
		return err
	}
	h, revision, err := versionlog.Read(c.set.Store)
	if err != nil || h.Push != nil {
		return err
	}
	from, to, err := c.addRestored(ctx, &h, revision)
	if err != nil {
		return err
	}
	c.change.Lock()
	defer c.change.Unlock()
	if err := c.renumber(from, to); err != nil {
		return err
	}
	err = c.disk.Update(func(j *inforce.Journal) error {
		j.Cluster, j.Revision = c.set.Store.State().Cluster.ID, 0
		return nil
	})
	if err != nil {
		return err
	}
	c.setRestored(false)
	return c.reloadRenumbered(ctx, from, to)
}

// addRestored writes the journal's version to the history. It returns its number before and after.
func (c *Pusher) addRestored(ctx context.Context, h *versions.Head, revision uint64) (from, to uint64, err error) {
	err = c.disk.Update(func(j *inforce.Journal) error {
		if j.Trial != nil { // its push was never acknowledged
			j.GoBack("the node was restored during the trial", c.set.Now().Wall)
		}
		from = j.Version
		return nil
	})
	if err != nil || from == 0 {
		return 0, 0, err
	}
	text, err := c.disk.Bundle(from)
	if err != nil {
		c.log.Error("the restored version is damaged, so this node runs the cluster's", "version", from, "err", err)
		return from, from, nil
	}
	packed, err := versions.Pack(text)
	if err != nil {
		return 0, 0, err
	}
	e := newEntry(from, text, &client.ConfigPush{Who: "unknown", Comment: "restored from a backup"}, c.set.Name)
	e.Pieces = versions.Pieces(packed)
	merged := h.Restore(e, c.disk.Earlier(from), c.set.Name)
	if !merged.Changed {
		return from, merged.Active, nil
	}
	if _, err := versionlog.Store(ctx, c.set.Store, e.Text, packed); err != nil {
		return 0, 0, err
	}
	if _, err := versionlog.Write(ctx, c.set.Store, h, revision); err != nil {
		return 0, 0, err
	}
	c.host.Event(reasoncode.VersionAdopted, "", fmt.Sprintf("version %d, which this node has restored, is version %d in the cluster's history", from, merged.Active))
	return from, merged.Active, nil
}

// restoreAlarm reports a restored version that only this node has. problem is why the last attempt to
// share it failed, or nil.
func (c *Pusher) restoreAlarm(problem error) *status.Alarm {
	if !c.restored.Load() {
		return nil
	}
	text := fmt.Sprintf("the restored version %d is not in the cluster's history yet", c.host.ActiveConfig().Version)
	if problem != nil {
		text += ": " + problem.Error()
	}
	return new(status.NewAlarm(status.OfConfig, text))
}

// refuseOlderBackup fails if the first push of a restored cluster has a text that this node's own
// backup has replaced.
func (c *Pusher) refuseOlderBackup(j *inforce.Journal, text *config.Bundle) error {
	h, _ := c.Head()
	if !h.IsUnused() || !c.disk.HasSuperseded(j, inforce.Hash(text)) {
		return nil
	}
	return fmt.Errorf("was restored with version %d, which is newer than this configuration; run `keepmesh config push` on %s instead", j.Version, c.set.Name)
}
