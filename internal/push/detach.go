package push

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/keepmesh/keepmesh/daemon/versions"
	"github.com/keepmesh/keepmesh/internal/push/configstore"
	"github.com/keepmesh/keepmesh/reasoncode"
)

// detach makes this node run its own file until the limit or a release. It needs no other node.
func (c *Pusher) detach(ctx context.Context, limit time.Duration, force bool) error {
	if _, err := c.planDetach(ctx, force); err != nil {
		return err
	}
	c.change.Lock()
	defer c.change.Unlock()
	var version uint64
	err := c.disk.Settle(func(j *configstore.Journal) error {
		version = j.Version
		if j.Trial != nil {
			return errors.New("a version is on trial on this node; end that first with `keepmesh config abort`")
		}
		return j.Detach(c.set.Now(), limit)
	})
	if err != nil {
		return err
	}
	if err := c.reload(ctx, 0); err != nil {
		// A file with errors may have been applied in part, so reload the previous version.
		attached := c.disk.Settle(func(j *configstore.Journal) error { j.Detached = nil; return nil })
		return errors.Join(err, attached, c.reload(context.WithoutCancel(ctx), version))
	}
	c.host.Event(reasoncode.Detached, "", "this node is detached and runs its own file")
	c.alarmNow()
	return nil
}

// reattach ends this node's detachment. Without a majority it runs the last version that it knows,
// and leaves its addresses to any other node that holds them.
func (c *Pusher) reattach(ctx context.Context) error {
	h, revision, unsure := c.fresh(ctx, "the active version is unknown")
	a := h.Agreed(c.set.Name, c.history.current().State().Cluster.ID, revision)
	a.Whole = true
	c.change.Lock()
	defer c.change.Unlock()
	if unsure == nil {
		if err := c.save(ctx, a.Kept); err != nil {
			return err
		}
	}
	var version uint64
	err := c.disk.Settle(func(j *configstore.Journal) error {
		if j.Release(); unsure == nil {
			j.Agree(a, time.Now())
		}
		version = j.Version
		return nil
	})
	if err != nil {
		return err
	}
	if unsure != nil {
		c.host.Event(reasoncode.VersionUnconfirmed, "", fmt.Sprintf("runs %s, which may be outdated: %s", versionName(version), unsure))
	}
	defer c.alarmNow()
	return c.reload(ctx, version)
}

// reattachNode reattaches a member, which may be this one. It fails if that member is not detached.
func (c *Pusher) reattachNode(ctx context.Context, name string) error {
	if name == c.set.Name {
		j, err := c.disk.Journal()
		if err != nil {
			return err
		}
		if j.Detached == nil {
			return notDetached(name)
		}
		return c.reattach(ctx)
	}
	n, err := memberNamed(c.set.View(), name)
	if err != nil {
		return err
	}
	return c.peers.call(ctx, n, "/v1/config/reattach", struct{}{}, &struct{}{})
}

func notDetached(name string) error {
	return fmt.Errorf("%s is not detached, so nothing was done; name a detached node, or return all nodes to their own files with `keepmesh config release --all`", name)
}

const cannotRelease = "the version of the cluster cannot be released"

// release makes all nodes run their own files again. Without all, it only reattaches this node.
func (c *Pusher) release(ctx context.Context, all, force bool) error {
	if !all {
		return c.reattachNode(ctx, c.set.Name)
	}
	h, revision, err := c.releasable(ctx)
	if err != nil {
		return err
	}
	if _, err := c.planRelease(ctx, force); err != nil {
		return err
	}
	h.Kept = 0
	err = c.write(ctx, &h, revision, func(now *versions.Head) bool { return now.Kept == 0 })
	return c.unwritten(err, cannotRelease)
}

// releasable returns the head if it has a version to release and no running push.
func (c *Pusher) releasable(ctx context.Context) (versions.Head, uint64, error) {
	h, revision, err := c.fresh(ctx, cannotRelease)
	switch {
	case err != nil:
	case c.history.hasBranch():
		err = errors.New(cannotRelease + " without the other node; " + c.meanwhile())
	case h.Push != nil:
		err = errors.New("a push is running; end it first with `keepmesh config abort`")
	case h.Kept == 0:
		err = errors.New("every node already runs its own file")
	}
	return h, revision, err
}
