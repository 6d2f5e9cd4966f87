package push

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/keepmesh/keepmesh/consensus"
	"github.com/keepmesh/keepmesh/daemon/versions"
	"github.com/keepmesh/keepmesh/internal/util/atomicfile"
)

// branchFile is the file in data_dir that holds the branch.
const branchFile = "config_branch.json"

// branch is a versionlog.Log on this node's disk. It continues the replicated log while the other
// voter of a pair is down.
type branch struct {
	// logged returns the replicated state, which has the keys that the branch has not written.
	logged func() (consensus.State, error)
	path   string // empty while the branch is only in memory
	notify func() // called after each write to path

	mu sync.Mutex // guards Revision and Values
	branchRecord
}

// branchRecord is the content of branchFile.
type branchRecord struct {
	// ID stands for the cluster's ID in the journal, because the revisions of the two logs are unrelated.
	ID   string        `json:"id"`
	Node string        `json:"node"` // UUID of this node; empty while it waits for a new identity
	Base versions.Base `json:"base"`
	// Cluster and BaseRevision are the position of the replicated head from which the branch starts.
	Cluster      string `json:"cluster"`
	BaseRevision uint64 `json:"base_revision"`

	Revision uint64                     `json:"revision"` // of the last write
	Values   map[string]consensus.Entry `json:"values"`   // replaced by each write, never modified
}

func readBranch(dataDir string) (r branchRecord, err error) {
	text, err := os.ReadFile(filepath.Join(dataDir, branchFile))
	if err == nil {
		err = json.Unmarshal(text, &r)
	}
	return r, err
}

// HasBranch reports whether a node has continued the history alone, so that the other members' may
// be older.
func HasBranch(dataDir, uuid string) bool {
	r, err := readBranch(dataDir)
	return err == nil && r.belongsTo(uuid)
}

func (r *branchRecord) belongsTo(uuid string) bool { return r.Node == uuid || r.Node == "" }

// BequeathBranch passes the branch of an identity, if it has one, to the node's next identity in the
// same cluster.
func BequeathBranch(dataDir, uuid string) error {
	r, err := readBranch(dataDir)
	if err != nil || r.Node != uuid {
		return nil //nolint:nilerr // loadBranch reports a damaged file
	}
	r.Node = ""
	return r.write(filepath.Join(dataDir, branchFile))
}

func (r *branchRecord) write(path string) error {
	text, err := json.Marshal(r)
	if err == nil {
		err = atomicfile.Write(path, text)
	}
	if err != nil {
		return fmt.Errorf("storing the configuration on this node: %w", err)
	}
	return nil
}

// State has only the keys that the branch has written.
func (b *branch) State() consensus.State {
	b.mu.Lock()
	defer b.mu.Unlock()
	return consensus.State{Cluster: consensus.Cluster{ID: b.ID}, Revision: b.Revision, KV: b.Values}
}

func (b *branch) Get(key string) (consensus.Value, bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	e, ok := b.entryLocked(key)
	return consensus.Value{Data: e.Value, Revision: e.Revision, AsOf: time.Now()}, ok
}

func (b *branch) entryLocked(key string) (consensus.Entry, bool) {
	if e, ok := b.Values[key]; ok {
		return e, true
	}
	state, _ := b.logged() // status reports an unreadable log, and the caller a missing version
	e, ok := state.KV[key]
	return e, ok
}

func (b *branch) GetLinearizable(_ context.Context, key string) (consensus.Value, error) {
	if v, ok := b.Get(key); ok {
		return v, nil
	}
	return consensus.Value{}, consensus.ErrNotFound
}

func (b *branch) Put(_ context.Context, key string, value []byte) (uint64, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.setLocked(key, value)
}

func (b *branch) CompareAndSwap(_ context.Context, key string, expect uint64, value []byte) (uint64, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if e, _ := b.entryLocked(key); e.Revision != expect {
		return 0, consensus.ErrConflict
	}
	return b.setLocked(key, value)
}

func (b *branch) Delete(ctx context.Context, key string) error {
	_, err := b.Put(ctx, key, nil)
	return err
}

// setLocked writes a key, or deletes it if value is nil.
func (b *branch) setLocked(key string, value []byte) (revision uint64, err error) {
	next := b.branchRecord
	next.Revision++
	next.Values = map[string]consensus.Entry{}
	maps.Copy(next.Values, b.Values)
	next.Values[key] = consensus.Entry{Value: value, Revision: next.Revision}
	if value == nil {
		delete(next.Values, key)
	}
	if b.path != "" {
		if err := next.write(b.path); err != nil {
			return 0, err
		}
		b.notify()
	}
	b.Revision, b.Values = next.Revision, next.Values
	return b.Revision, nil
}

// remove deletes the branch from the disk. A late write does not bring it back.
func (b *branch) remove() error {
	b.mu.Lock()
	defer b.mu.Unlock()
	if err := os.Remove(b.path); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	dir := filepath.Dir(b.path)
	b.path = ""
	return atomicfile.SyncDir(dir)
}
