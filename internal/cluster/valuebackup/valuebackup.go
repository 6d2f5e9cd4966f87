// Package valuebackup lets a backup of data_dir/config bring back the values of `keepmesh cluster put`.
//
// A backup must not have the Raft log, so each node keeps a copy of the values in a plain file. A node
// that finds the copy of an earlier cluster writes the values to the store. The store records how much
// it has of each cluster's values, so the newest copy wins, and an old one revives no deleted value.
package valuebackup

import (
	"context"
	"errors"
	"io/fs"
	"log/slog"
	"math"
	"time"

	"github.com/keepmesh/keepmesh/internal/service/host"
	"github.com/keepmesh/keepmesh/internal/util/clock"
	"github.com/keepmesh/keepmesh/internal/util/setaside"
)

const (
	retryInterval = 2 * time.Second
	// pauseFactor is the pause after a copy, as a multiple of the time that the copy took.
	pauseFactor = 10
)

// Keeper maintains the copy on one node. All exported fields are required.
type Keeper struct {
	Store host.Store
	Keys  func() []string // lists the keys of the values
	Path  string          // of the copy
	Log   *slog.Logger

	copied  contents // what the file has
	scanned uint64   // the store's revision at the last scan
}

// contents identifies a set of values. Every change raises newest or lowers count.
type contents struct {
	clusterID string
	count     int
	newest    uint64 // the highest revision
}

// Run restores the copy if it is from an earlier cluster, and then updates it until ctx ends.
func (k *Keeper) Run(ctx context.Context) {
	changed := k.Store.Watch()
	isRestored, hasWarned := false, false
	for {
		began := time.Now()
		var err error
		if k.Store.Status().Quorum && k.Store.State().Cluster.ID != "" {
			if !isRestored {
				err = k.restore(ctx)
				isRestored = err == nil
				began = time.Now()
			}
			if isRestored {
				err = k.update(ctx)
			}
		}
		if err != nil && !hasWarned && ctx.Err() == nil {
			k.Log.Warn("cannot synchronize the values of `keepmesh cluster put` with their copy for backups; retrying", "file", k.Path, "err", err)
		}
		hasWarned = err != nil
		pause := min(pauseFactor*time.Since(began), time.Minute)
		if err != nil {
			pause = retryInterval
		}
		if !clock.Wait(ctx, pause) {
			return
		}
		if err == nil {
			select {
			case <-ctx.Done():
				return
			case <-changed:
			}
		}
	}
}

// restore writes the values of an earlier cluster's copy to the store.
func (k *Keeper) restore(ctx context.Context) error {
	cluster := k.Store.State().Cluster
	isEarlier := func(h header) bool { return h.ClusterName == cluster.Name && h.ClusterID != cluster.ID }
	h, values, err := read(k.Path, isEarlier)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil
	case err != nil:
		k.Log.Warn("cannot read the copy of the values of `keepmesh cluster put`, so it is set aside", "err", err)
		_, err = setaside.Move(k.Path)
		return err
	case isEarlier(h):
		return k.merge(ctx, h, values)
	}
	return nil
}

// update rewrites the copy if a value has changed. A cluster that never had a value has no copy.
func (k *Keeper) update(ctx context.Context) error {
	state := k.Store.State()
	if state.Revision == k.scanned && state.Cluster.ID == k.copied.clusterID {
		return nil
	}
	now := contents{clusterID: state.Cluster.ID}
	var values []value
	for _, key := range k.Keys() {
		if v, exists := k.Store.Get(key); exists {
			values = append(values, value{Key: key, Data: v.Data, Revision: v.Revision})
			now.count++
			now.newest = max(now.newest, v.Revision)
		}
	}
	if now != k.copied && (now.count > 0 || setaside.Exists(k.Path)) {
		if err := k.recordOwn(ctx, state.Cluster.ID); err != nil {
			return err
		}
		h := header{ClusterName: state.Cluster.Name, ClusterID: state.Cluster.ID, Revision: max(state.Revision, now.newest)}
		h.Ancestors = ancestorsOf(&state)
		if err := write(k.Path, h, values); err != nil {
			return err
		}
	}
	k.copied, k.scanned = now, state.Revision
	return nil
}

// recordOwn records that the store has all values of its present cluster ID. A recovery keeps the store
// but changes the ID, and the copies must not count as those of an earlier cluster then.
func (k *Keeper) recordOwn(ctx context.Context, clusterID string) error {
	if _, exists := k.Store.Get(recordPrefix + clusterID); exists {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, host.StoreTimeout)
	defer cancel()
	_, err := k.Store.CompareAndSwap(ctx, recordPrefix+clusterID, 0, record{Revision: math.MaxUint64}.encode())
	return exceptConflict(err)
}
