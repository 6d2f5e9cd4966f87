package push

import (
	"context"
	"fmt"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/daemon/client"
	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/daemon/versions"
	"github.com/keepmesh/keepmesh/internal/push/configstore"
	"github.com/keepmesh/keepmesh/internal/push/versionlog"
	"github.com/keepmesh/keepmesh/reasoncode"
)

// A backup has the node's versions and its journal, but neither the log nor a branch. A restored node
// can therefore run a version that no history has. It keeps that version until it has added it to the
// cluster's history.

// findLostBranch notices at startup that the journal follows a branch which is gone.
func (v *versionHistory) findLostBranch() {
	j, err := v.disk.Journal()
	v.restored.Store(err == nil && j.IsBranched() && j.Version > 0 && !v.hasBranch())
}

// findNewerVersion notices that the cluster runs a text which this node's version has replaced.
func (v *versionHistory) findNewerVersion(j *configstore.Journal, h *versions.Head, cluster string) bool {
	active, _ := h.Entry(h.Kept)
	if v.hasBranch() || !v.disk.IsAheadOf(j, cluster, active.Hash) {
		return false
	}
	v.setRestored(true)
	return true
}

// addRestored writes the journal's version to the history. It returns its number before and after.
func (v *versionHistory) addRestored(ctx context.Context, h *versions.Head, revision uint64) (from, to uint64, err error) {
	err = v.disk.Update(func(j *configstore.Journal) error {
		if j.Trial != nil { // its push was never acknowledged
			j.GoBack("the node was restored during the trial", v.now().Wall)
		}
		from = j.Version
		return nil
	})
	if err != nil || from == 0 {
		return 0, 0, err
	}
	text, err := v.disk.Bundle(from)
	if err != nil {
		v.log.Error("the restored version is damaged, so this node runs the cluster's", "version", from, "err", err)
		return from, from, nil
	}
	packed, err := versions.Pack(text)
	if err != nil {
		return 0, 0, err
	}
	e := newEntry(from, text, &client.ConfigPush{Who: "unknown", Comment: "restored from a backup"}, v.name)
	e.Pieces = versions.Pieces(packed)
	merged := h.Restore(e, v.disk.Earlier(from), v.name)
	if !merged.Changed {
		return from, merged.Active, nil
	}
	if _, err := versionlog.Store(ctx, v.raft, e.Text, packed); err != nil {
		return 0, 0, err
	}
	if _, err := versionlog.Write(ctx, v.raft, h, revision); err != nil {
		return 0, 0, err
	}
	v.host.Event(reasoncode.VersionAdopted, "", fmt.Sprintf("version %d, which this node has restored, is version %d in the cluster's history", from, merged.Active))
	return from, merged.Active, nil
}

// endRestore makes the journal follow the replicated log, which now has the restored version. The caller
// holds Pusher.change.
func (v *versionHistory) endRestore(from, to uint64) error {
	if err := v.renumber(from, to); err != nil {
		return err
	}
	err := v.disk.Update(func(j *configstore.Journal) error {
		j.Cluster, j.Revision = v.raft.State().Cluster.ID, 0
		return nil
	})
	if err != nil {
		return err
	}
	v.setRestored(false)
	return nil
}

// restoreAlarm reports a restored version that only this node has. problem is why the last attempt to
// share it failed, or nil.
func (v *versionHistory) restoreAlarm(problem error) *status.Alarm {
	if !v.restored.Load() {
		return nil
	}
	text := fmt.Sprintf("the restored version %d is not in the cluster's history yet", v.host.ActiveConfig().Version)
	if problem != nil {
		text += ": " + problem.Error()
	}
	return new(status.NewAlarm(status.OfConfig, text))
}

// refuseOlderBackup fails if the first push of a restored cluster has a text that this node's own
// backup has replaced.
func (v *versionHistory) refuseOlderBackup(j *configstore.Journal, text *config.Bundle) error {
	h, _ := v.head()
	if !h.IsUnused() || !v.disk.HasSuperseded(j, configstore.Hash(text)) {
		return nil
	}
	return fmt.Errorf("was restored with version %d, which is newer than this configuration; run `keepmesh config push` on %s instead", j.Version, v.name)
}
