package push

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"sync"

	"github.com/keepmesh/keepmesh/daemon/client"
	"github.com/keepmesh/keepmesh/daemon/versions"
	"github.com/keepmesh/keepmesh/internal/push/configstore"
	"github.com/keepmesh/keepmesh/internal/push/versionlog"
)

// Raft cannot commit while one of two voters is down. If no address needs a lease, the survivor
// continues the history in a branch, and leads its own pushes there. See merge.go for the way back.

// newBranch returns a branch in memory that starts at the end of this node's replicated log.
func (v *versionHistory) newBranch() (*branch, error) {
	b := &branch{logged: sync.OnceValues(v.raft.Logged), notify: v.changed.Notify}
	state, err := b.logged()
	if err != nil {
		return nil, err
	}
	h, revision, err := versionlog.Read(b)
	if err != nil {
		return nil, err
	}
	b.branchRecord = branchRecord{
		ID: configstore.BranchPrefix + rand.Text(), Node: v.uuid, Base: versions.Base{Kept: h.Kept, Last: h.Last},
		Cluster: state.Cluster.ID, BaseRevision: revision, Revision: revision,
	}
	if err := v.addFetchedVersion(b, &h); err != nil {
		return nil, err
	}
	_, err = versionlog.Write(v.life, b, &h, revision)
	return b, err
}

// addFetchedVersion adds the version that this node has fetched from its peer's branch at startup,
// if the peer went down before it had merged that branch.
func (v *versionHistory) addFetchedVersion(b *branch, h *versions.Head) error {
	j, err := v.disk.Journal()
	if isFetched := j.Cluster == b.Cluster && j.Revision > b.BaseRevision && j.Version > h.Last; err != nil || !isFetched {
		return err
	}
	text, err := v.disk.Bundle(j.Version)
	if err != nil {
		return err
	}
	packed, err := versions.Pack(text)
	if err != nil {
		return err
	}
	peer, _ := v.peer()
	e := newEntry(j.Version, text, &client.ConfigPush{Who: "unknown"}, peer.Name)
	if e.Pieces, err = versionlog.Store(v.life, b, e.Text, packed); err != nil {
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

// startBranch switches to a new branch on disk, and returns its state as it applies to this node. The caller
// holds Pusher.change.
func (v *versionHistory) startBranch(ctx context.Context) (versions.Agreed, error) {
	b, err := v.newBranch()
	if err != nil {
		return versions.Agreed{}, err
	}
	h, revision, err := versionlog.Read(b)
	if err != nil {
		return versions.Agreed{}, err
	}
	peer, _ := v.peer()
	b.abandonPush(&h, peer.Name)
	b.path = filepath.Join(v.dataDir, branchFile)
	if revision, err = versionlog.Write(ctx, b, &h, revision); err != nil {
		return versions.Agreed{}, err
	}
	v.setBranch(b)
	return h.Agreed(v.name, b.ID, revision), nil
}

// loadBranch continues the branch of an earlier process.
func (v *versionHistory) loadBranch() {
	path := filepath.Join(v.dataDir, branchFile)
	r, err := readBranch(v.dataDir)
	switch {
	case errors.Is(err, fs.ErrNotExist):
	case err == nil && r.belongsTo(v.uuid):
		if r.Node == "" {
			r.Node = v.uuid
			if err := r.write(path); err != nil {
				v.log.Warn("cannot record the new owner of the versions that this node has pushed alone", "err", err)
			}
		}
		v.branch.Store(&branch{logged: v.raft.Logged, path: path, notify: v.changed.Notify, branchRecord: r})
	default:
		err = errors.Join(cmp.Or(err, errors.New("the node was reset since")), os.Rename(path, path+".unused"))
		v.log.Warn("the history of the pushes to this node alone is lost; only its active version is shared", "file", path, "err", err)
	}
}
