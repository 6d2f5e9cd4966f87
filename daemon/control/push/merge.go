package push

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/daemon/client"
	"github.com/keepmesh/keepmesh/daemon/clock"
	"github.com/keepmesh/keepmesh/daemon/control/host"
	"github.com/keepmesh/keepmesh/daemon/control/versionlog"
	"github.com/keepmesh/keepmesh/daemon/inforce"
	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/daemon/versions"
	"github.com/keepmesh/keepmesh/reasoncode"
)

// mergeTimeout is how long a command waits for a merge, which follows the election of a leader.
const mergeTimeout = 10 * time.Second

// errHasBranch is this node's reply to another node's push until its own branch is merged.
var errHasBranch = errors.New("has not yet shared the versions that it pushed alone; see `keepmesh config pending` there, and try again")

// peerAnnounces reports whether a node of a pair has published one of the host.Unshared keys. This
// node need not be a voter, since it may just be replacing one.
func (c *Pusher) peerAnnounces(key string) bool {
	return c.set.Store.Status().Voters <= 2 && len(c.host.PeerValues(key)) > 0
}

// isMergeDue reports whether two nodes have met again, and one of them still has a branch.
func (c *Pusher) isMergeDue() bool {
	if c.restored.Load() {
		return c.set.Store.Status().Quorum || len(c.host.Members()) > 0
	}
	if !c.hasBranch() {
		return c.peerAnnounces(host.UnsharedConfig)
	}
	peer, isPair := c.set.Peer()
	return peer.Alive || !isPair // a recovery ends the pair
}

// awaitMerge gives a pair that has just met again the time to merge its branches.
func (c *Pusher) awaitMerge(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, mergeTimeout)
	defer cancel()
	for c.isMergeDue() {
		if !clock.Wait(ctx, logPoll) {
			return
		}
	}
}

// merge moves the versions of this node's branch into the replicated log, once that has a quorum and
// the branch is idle. Every step can be repeated after a failure.
func (c *Pusher) merge() error {
	b := c.branch.Load()
	if b == nil || !c.set.Store.Status().Quorum || !c.commands.TryLock() {
		return nil
	}
	defer c.commands.Unlock()
	own, ownRevision, err := versionlog.Read(b)
	if err != nil || own.Push != nil {
		return err
	}
	if err := c.agree(&own, ownRevision); err != nil { // ends the last trial
		return err
	}
	ctx, cancel := context.WithTimeout(c.life, pushTime)
	defer cancel()
	if err := versionlog.Sync(ctx, c.set.Store); err != nil {
		return err
	}
	h, revision, err := versionlog.Read(c.set.Store)
	if err != nil {
		return err
	}
	merged := h.Merge(&own, b.Base, c.set.Name)
	for _, e := range merged.Added {
		packed, err := versionlog.Packed(b, &e)
		if err != nil {
			return err
		}
		if _, err := versionlog.Store(ctx, c.set.Store, e.Text, packed); err != nil {
			return err
		}
	}
	if merged.Changed {
		if _, err := versionlog.Write(ctx, c.set.Store, &h, revision); err != nil {
			return err
		}
	}
	if err := c.leaveBranch(ctx, b, own.Kept, merged.Active); err != nil {
		return err
	}
	if len(merged.Added) > 0 {
		c.host.Event(reasoncode.VersionAdopted, "", fmt.Sprintf("version %d, which was pushed to this node alone, is version %d in the cluster's history", own.Kept, merged.Active))
	}
	return nil
}

// leaveBranch removes a merged branch. The merge has renumbered its active version if from and to
// differ.
func (c *Pusher) leaveBranch(ctx context.Context, b *branch, from, to uint64) error {
	c.change.Lock()
	defer c.change.Unlock()
	if err := c.renumber(from, to); err != nil {
		return err
	}
	if err := b.remove(); err != nil {
		return err
	}
	c.setBranch(nil)
	return c.reloadRenumbered(ctx, from, to)
}

// renumber gives the active version the number that it has in the cluster's history. The caller holds
// change.
func (c *Pusher) renumber(from, to uint64) error {
	if from == to {
		return nil
	}
	read := c.text
	if !c.hasBranch() {
		read = c.disk.Bundle // in the log, the number of a restored version may belong to another text
	}
	text, err := read(from)
	if err != nil {
		return err
	}
	if err := c.disk.Save(to, text); err != nil {
		return err
	}
	return c.disk.Update(func(j *inforce.Journal) error {
		if j.Version == from {
			j.Version = to
		}
		return nil
	})
}

func (c *Pusher) reloadRenumbered(ctx context.Context, from, to uint64) error {
	if from != to && c.host.ActiveConfig().Version == from {
		return c.reload(ctx, to)
	}
	return nil
}

// branchAlarm reports a version that only this node has. problem is why the last merge failed, or nil.
func (c *Pusher) branchAlarm(h *versions.Head, problem error) *status.Alarm {
	if b := c.branch.Load(); b == nil || b.Base.Kept == h.Kept {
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
		return fmt.Sprintf("version %d on %s (by %s, %s)", version, e.From, e.Who, e.At.Local().Format(time.DateTime))
	}
	return fmt.Sprintf("configuration conflict, because both nodes were changed while they were apart: %s and %s. Each keeps its version, and neither preempts. "+
		"Compare them with `keepmesh config diff %[3]d %[4]d`, then choose with `keepmesh config rollback %[3]d` or `keepmesh config rollback %[4]d`",
		describe(h.Kept), describe(h.Conflict), h.Kept, h.Conflict)
}

// conflictWarnings warns if a push ends a conflict with neither of its versions.
func (c *Pusher) conflictWarnings(text *config.Bundle) []client.ConfigProblem {
	h, _ := c.Head()
	isChosen := func(version uint64) bool {
		e, _ := h.Entry(version)
		return e.Hash == inforce.Hash(text)
	}
	if h.Conflict == 0 || isChosen(h.Kept) || isChosen(h.Conflict) {
		return nil
	}
	return []client.ConfigProblem{warning("this push replaces both of the conflicting versions %d and %d", h.Kept, h.Conflict)}
}
