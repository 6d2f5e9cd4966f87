package push

import (
	"context"
	"fmt"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/internal/push/rollout"
	"github.com/keepmesh/keepmesh/internal/push/versionlog"
	"github.com/keepmesh/keepmesh/reasoncode"
)

// These methods decide when this node switches between the replicated log and a branch, and keep the
// active version in step. versionHistory does the work on the logs.

// isSurvivor reports whether this node may change the configuration alone.
func (c *Pusher) isSurvivor(ctx context.Context) bool {
	if c.history.hasBranch() {
		return true
	}
	if !c.set.PeerIsDown(ctx) {
		return false
	}
	running, _ := c.running()
	return c.set.Text().Policy != config.PolicyQuorum && !c.usesLeases(running)
}

// refuseLeases fails if a survivor's next configuration needs leases, which take both voters.
func (c *Pusher) refuseLeases(text *config.Bundle) error {
	peer, _ := c.set.Peer()
	if c.usesLeases(c.readBy(c.set.Name, text)) || c.usesLeases(c.readBy(peer.Name, text)) {
		return fmt.Errorf("fencing_policy quorum cannot be turned on while %s is unreachable, because no node would serve; bring it back first", peer.Name)
	}
	return nil
}

// branchIfSurvivor starts a branch if this node is a survivor and has none yet.
func (c *Pusher) branchIfSurvivor(ctx context.Context) error {
	if c.history.hasBranch() || !c.isSurvivor(ctx) {
		return nil
	}
	c.change.Lock()
	defer c.change.Unlock()
	if c.history.hasBranch() {
		return nil
	}
	a, err := c.history.startBranch(ctx)
	if err != nil {
		return err
	}
	// End the trial of an abandoned push before the next push begins.
	if err := c.save(ctx, a.Kept); err != nil {
		return err
	}
	return c.activate(context.WithoutCancel(ctx), a)
}

// endStuckPush ends a push that has lost its leader, because the other voter of a pair is down.
func (c *Pusher) endStuckPush() {
	if silence := c.set.Store.Status().LastContact; silence >= 0 && silence < rollout.Silence {
		return
	}
	if err := c.branchIfSurvivor(c.life); err != nil {
		c.log.Warn("cannot end the push without the other node", "err", err)
	}
}

// merge moves the versions of this node's branch into the replicated log, once that has a quorum and
// the branch is idle. Every step can be repeated after a failure.
func (c *Pusher) merge() error {
	b := c.history.ownBranch()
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
	merged, err := c.history.mergeBranch(ctx, b, &own)
	if err != nil {
		return err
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
	if err := c.history.endBranch(b, from, to); err != nil {
		return err
	}
	return c.reloadRenumbered(ctx, from, to)
}

// restore adds the restored version to the replicated log, once that has a quorum and no push runs.
// Every step can be repeated after a failure.
func (c *Pusher) restore() error {
	if !c.history.isRestored() || !c.set.Store.Status().Quorum {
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
	from, to, err := c.history.addRestored(ctx, &h, revision)
	if err != nil {
		return err
	}
	c.change.Lock()
	defer c.change.Unlock()
	if err := c.history.endRestore(from, to); err != nil {
		return err
	}
	return c.reloadRenumbered(ctx, from, to)
}

func (c *Pusher) reloadRenumbered(ctx context.Context, from, to uint64) error {
	if from != to && c.host.ActiveConfig().Version == from {
		return c.reload(ctx, to)
	}
	return nil
}
