package push

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"sync"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/daemon/client"
	"github.com/keepmesh/keepmesh/daemon/control/host"
	"github.com/keepmesh/keepmesh/daemon/control/versionlog"
	"github.com/keepmesh/keepmesh/daemon/inforce"
	"github.com/keepmesh/keepmesh/daemon/rollout"
	"github.com/keepmesh/keepmesh/daemon/versions"
)

// Raft cannot commit while one of two voters is down. If no address needs a lease, the survivor
// continues the history in a branch, and leads its own pushes there. See merge.go for the way back.

// history returns the log that has this node's versions: its branch, or else the replicated log.
func (c *Pusher) history() versionlog.Log {
	if b := c.branch.Load(); b != nil {
		return b
	}
	return c.set.Store
}

// Head returns the active version and the running push. It returns false while the replicated log
// is being replayed, which passes through pushes that have ended.
func (c *Pusher) Head() (versions.Head, bool) {
	h, _, err := versionlog.Read(c.history())
	return h, err == nil && (c.hasBranch() || c.set.Store.CaughtUp())
}

func (c *Pusher) hasBranch() bool { return c.branch.Load() != nil }

// readableHistory is history for reading only. It also works on a survivor that has started alone,
// where Raft applies nothing.
func (c *Pusher) readableHistory() versionlog.Log {
	if _, isPair := c.set.Peer(); isPair && !c.hasBranch() && c.behind() {
		if b, err := c.newBranch(); err == nil {
			return b
		}
	}
	return c.history()
}

// isSurvivor reports whether this node may change the configuration alone.
func (c *Pusher) isSurvivor(ctx context.Context) bool {
	if c.hasBranch() {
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

// newBranch returns a branch in memory that starts at the end of this node's replicated log.
func (c *Pusher) newBranch() (*branch, error) {
	b := &branch{logged: sync.OnceValues(c.set.Store.Logged), notify: c.branchChanged.Notify}
	state, err := b.logged()
	if err != nil {
		return nil, err
	}
	h, revision, err := versionlog.Read(b)
	if err != nil {
		return nil, err
	}
	b.branchRecord = branchRecord{
		ID: inforce.BranchPrefix + rand.Text(), Node: c.set.UUID, Base: versions.Base{Kept: h.Kept, Last: h.Last},
		Cluster: state.Cluster.ID, BaseRevision: revision, Revision: revision,
	}
	if err := c.addFetchedVersion(b, &h); err != nil {
		return nil, err
	}
	_, err = versionlog.Write(c.life, b, &h, revision)
	return b, err
}

// addFetchedVersion adds the version that this node has fetched from its peer's branch at startup,
// if the peer went down before it had merged that branch.
func (c *Pusher) addFetchedVersion(b *branch, h *versions.Head) error {
	j, err := c.disk.Journal()
	if isFetched := j.Cluster == b.Cluster && j.Revision > b.BaseRevision && j.Version > h.Last; err != nil || !isFetched {
		return err
	}
	text, err := c.disk.Bundle(j.Version)
	if err != nil {
		return err
	}
	packed, err := versions.Pack(text)
	if err != nil {
		return err
	}
	peer, _ := c.set.Peer()
	e := newEntry(j.Version, text, &client.ConfigPush{Who: "unknown"}, peer.Name)
	if e.Pieces, err = versionlog.Store(c.life, b, e.Text, packed); err != nil {
		return err
	}
	b.abandonPush(h, peer.Name)
	h.Begin(e, versions.Push{Version: e.Version})
	h.End(versions.Kept, "")
	return nil
}

// abandonPush rolls back the push that was running when the peer went down, if there was one.
func (b *branch) abandonPush(h *versions.Head, peer string) {
	if h.Push != nil {
		b.Base.Abandoned = h.Push.ID
		h.End(versions.Undone, cmp.Or(h.Push.Why, peer+" became unreachable"))
	}
}

// branchIfSurvivor starts a branch if this node is a survivor and has none yet.
func (c *Pusher) branchIfSurvivor(ctx context.Context) error {
	if c.hasBranch() || !c.isSurvivor(ctx) {
		return nil
	}
	c.change.Lock()
	defer c.change.Unlock()
	if c.hasBranch() {
		return nil
	}
	b, err := c.newBranch()
	if err != nil {
		return err
	}
	h, revision, err := versionlog.Read(b)
	if err != nil {
		return err
	}
	peer, _ := c.set.Peer()
	b.abandonPush(&h, peer.Name)
	b.path = filepath.Join(c.set.DataDir, branchFile)
	if revision, err = versionlog.Write(ctx, b, &h, revision); err != nil {
		return err
	}
	c.setBranch(b)
	// End the trial of an abandoned push before the next push begins.
	if err := c.save(ctx, h.Kept); err != nil {
		return err
	}
	return c.activate(context.WithoutCancel(ctx), h.Agreed(c.set.Name, b.ID, revision))
}

// loadBranch continues the branch of an earlier process.
func (c *Pusher) loadBranch() {
	path := filepath.Join(c.set.DataDir, branchFile)
	r, err := readBranch(c.set.DataDir)
	switch {
	case errors.Is(err, fs.ErrNotExist):
	case err == nil && r.belongsTo(c.set.UUID):
		if r.Node == "" {
			r.Node = c.set.UUID
			if err := r.write(path); err != nil {
				c.log.Warn("cannot record the new owner of the versions that this node has pushed alone", "err", err)
			}
		}
		c.branch.Store(&branch{logged: c.set.Store.Logged, path: path, notify: c.branchChanged.Notify, branchRecord: r})
	default:
		err = errors.Join(cmp.Or(err, errors.New("the node was reset since")), os.Rename(path, path+".unused"))
		c.log.Warn("the history of the pushes to this node alone is lost; only its active version is shared", "file", path, "err", err)
	}
}

// setBranch switches to a branch, or with nil back to the replicated log, and notifies the peer.
func (c *Pusher) setBranch(b *branch) {
	c.branch.Store(b)
	c.restored.Store(false) // a push in the branch replaces a restored version
	c.publishBranch()
	c.branchChanged.Notify()
}

func (c *Pusher) publishBranch() {
	if err := host.PublishUnshared(c.host, host.UnsharedConfig, c.hasUnshared()); err != nil {
		c.log.Warn("cannot notify the other node of this node's versions", "err", err)
	}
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
