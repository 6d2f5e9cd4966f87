package push

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/daemon/client"
	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/daemon/versions"
	"github.com/keepmesh/keepmesh/internal/push/configstore"
	"github.com/keepmesh/keepmesh/internal/push/versionlog"
	"github.com/keepmesh/keepmesh/internal/service/host"
	"github.com/keepmesh/keepmesh/internal/util/clock"
	"github.com/keepmesh/keepmesh/internal/util/phrase"
)

// mergeTimeout is how long a command waits for a merge, which follows the election of a leader.
const mergeTimeout = 10 * time.Second

// errHasBranch is this node's reply to another node's push until its own branch is merged.
var errHasBranch = errors.New("has not yet shared the versions that it pushed alone; see `keepmesh config pending` there, and try again")

// peerAnnounces reports whether a node of a pair has published one of the host.Unshared keys. This
// node need not be a voter, since it may just be replacing one.
func (v *versionHistory) peerAnnounces(key string) bool {
	return v.raft.Status().Voters <= 2 && len(v.host.PeerValues(key)) > 0
}

// isMergeDue reports whether two nodes have met again, and one of them still has a branch.
func (v *versionHistory) isMergeDue() bool {
	if v.restored.Load() {
		return v.raft.Status().Quorum || len(v.host.Members()) > 0
	}
	if !v.hasBranch() {
		return v.peerAnnounces(host.UnsharedConfig)
	}
	peer, isPair := v.peer()
	return peer.Alive || !isPair // a recovery ends the pair
}

// awaitMerge gives a pair that has just met again the time to merge its branches.
func (v *versionHistory) awaitMerge(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, mergeTimeout)
	defer cancel()
	for v.isMergeDue() {
		if !clock.Wait(ctx, logPoll) {
			return
		}
	}
}

// mergeBranch writes the versions of a branch, whose head is own, to the replicated log.
func (v *versionHistory) mergeBranch(ctx context.Context, b *branch, own *versions.Head) (versions.Merged, error) {
	if err := versionlog.Sync(ctx, v.raft); err != nil {
		return versions.Merged{}, err
	}
	h, revision, err := versionlog.Read(v.raft)
	if err != nil {
		return versions.Merged{}, err
	}
	merged := h.Merge(own, b.Base, v.name)
	for _, e := range merged.Added {
		packed, err := versionlog.Packed(b, &e)
		if err != nil {
			return versions.Merged{}, err
		}
		if _, err := versionlog.Store(ctx, v.raft, e.Text, packed); err != nil {
			return versions.Merged{}, err
		}
	}
	if merged.Changed {
		if _, err := versionlog.Write(ctx, v.raft, &h, revision); err != nil {
			return versions.Merged{}, err
		}
	}
	return merged, nil
}

// endBranch removes a merged branch, and switches back to the replicated log. The caller holds Pusher.change.
func (v *versionHistory) endBranch(b *branch, from, to uint64) error {
	if err := v.renumber(from, to); err != nil {
		return err
	}
	if err := b.remove(); err != nil {
		return err
	}
	v.setBranch(nil)
	return nil
}

// renumber gives the active version the number that it has in the cluster's history. The caller holds
// Pusher.change.
func (v *versionHistory) renumber(from, to uint64) error {
	if from == to {
		return nil
	}
	read := v.text
	if !v.hasBranch() {
		read = v.disk.Bundle // in the log, the number of a restored version may belong to another text
	}
	text, err := read(from)
	if err != nil {
		return err
	}
	if err := v.disk.Save(to, text); err != nil {
		return err
	}
	return v.disk.Update(func(j *configstore.Journal) error {
		if j.Version == from {
			j.Version = to
		}
		return nil
	})
}

// branchAlarm reports a version that only this node has. problem is why the last merge failed, or nil.
func (v *versionHistory) branchAlarm(h *versions.Head, problem error) *status.Alarm {
	if b := v.branch.Load(); b == nil || b.Base.Kept == h.Kept {
		return nil
	}
	text := fmt.Sprintf("version %d was pushed to this node alone; the other node gets it when it returns", h.Kept)
	if problem != nil {
		text = fmt.Sprintf("version %d was pushed to this node alone, and cannot be shared yet: %s", h.Kept, problem)
	}
	return new(status.NewAlarm(status.OfConfig, text))
}

// conflictText describes the two versions of a conflict, and how to choose.
func conflictText(h *versions.Head) string {
	describe := func(version uint64) string {
		e, _ := h.Entry(version)
		return fmt.Sprintf("version %d on %s (by %s, %s)", version, e.From, e.Who, phrase.Time(e.At))
	}
	return fmt.Sprintf("configuration conflict, because both nodes were changed while they were apart: %s and %s. Each keeps its version, and neither preempts. "+
		"Compare them with `keepmesh config diff %[3]d %[4]d`, then choose with `keepmesh config rollback %[3]d` or `keepmesh config rollback %[4]d`",
		describe(h.Kept), describe(h.Conflict), h.Kept, h.Conflict)
}

// conflictWarnings warns if a push ends a conflict with neither of its versions.
func (v *versionHistory) conflictWarnings(text *config.Bundle) []client.ConfigProblem {
	h, _ := v.head()
	isChosen := func(version uint64) bool {
		e, _ := h.Entry(version)
		return e.Hash == configstore.Hash(text)
	}
	if h.Conflict == 0 || isChosen(h.Kept) || isChosen(h.Conflict) {
		return nil
	}
	return []client.ConfigProblem{warning("this push replaces both of the conflicting versions %d and %d", h.Kept, h.Conflict)}
}
