package valuebackup

import (
	"context"
	"encoding/json"
	"errors"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/keepmesh/keepmesh/consensus"
	"github.com/keepmesh/keepmesh/internal/service/host"
	"github.com/keepmesh/keepmesh/internal/util/clock"
)

// recordPrefix is followed by a cluster ID in the key of that cluster's record.
const recordPrefix = "cluster/values/"

const (
	// claimTimeout is how long the store may stay unchanged before a merge counts as abandoned.
	claimTimeout = 10 * time.Second
	claimPoll    = 50 * time.Millisecond
)

// record says how much the store has of the values of one cluster ID.
type record struct {
	Revision uint64 `json:"revision"` // of the newest copy that was merged completely
	// Merges are the revisions of this store during which a node has merged. The last may be in progress.
	Merges []span `json:"merges,omitempty"`
}

// span has the revisions after From, up to To.
type span struct {
	From uint64 `json:"from"`
	To   uint64 `json:"to,omitempty"` // 0 while the merge is in progress
}

func (r record) encode() []byte {
	text, _ := json.Marshal(r) // numbers cannot fail
	return text
}

func (r record) isMerging() bool { return len(r.Merges) > 0 && r.Merges[len(r.Merges)-1].To == 0 }

// hasWritten reports whether a value with this revision came from a copy, and not from an operator.
func (r record) hasWritten(revision uint64) bool {
	return slices.ContainsFunc(r.Merges, func(s span) bool { return s.From < revision && revision <= s.To })
}

// merge writes those values of a copy that are newer than the copies before it. It keeps the values that
// were written in the new cluster.
func (k *Keeper) merge(ctx context.Context, h header, values []value) error {
	var copies record // has the merges of this cluster ID and of its ancestors
	for _, id := range h.Ancestors {
		ancestor, err := k.outdate(ctx, id)
		if err != nil {
			return err
		}
		copies.Merges = append(copies.Merges, ancestor.Merges...)
	}
	r, claim, err := k.claim(ctx, h)
	if err != nil || claim == 0 {
		return err
	}
	copies.Merges = append(copies.Merges, r.Merges...)
	inCopy := map[string]bool{}
	for _, v := range values {
		inCopy[v.Key] = true
		current, exists := k.Store.Get(v.Key)
		if v.Revision > r.Revision && (!exists || copies.hasWritten(current.Revision)) {
			if _, err := k.Store.CompareAndSwap(ctx, v.Key, current.Revision, v.Data); exceptConflict(err) != nil {
				return err
			}
		}
	}
	for _, key := range k.Keys() {
		if current, _ := k.Store.Get(key); !inCopy[key] && copies.hasWritten(current.Revision) {
			if err := k.Store.CompareAndDelete(ctx, key, current.Revision); exceptConflict(err) != nil {
				return err
			}
		}
	}
	r.Revision = h.Revision
	r.Merges[len(r.Merges)-1].To = k.Store.State().Revision
	if _, err := k.Store.CompareAndSwap(ctx, recordPrefix+h.ClusterID, claim, r.encode()); err != nil {
		return err
	}
	k.Log.Info("restored the values of `keepmesh cluster put` from a backup", "values", len(values))
	return nil
}

// ancestorsOf returns the other cluster IDs that have a record in a store.
func ancestorsOf(state *consensus.State) (ids []string) {
	for key := range state.KV {
		if id, isRecord := strings.CutPrefix(key, recordPrefix); isRecord && id != state.Cluster.ID {
			ids = append(ids, id)
		}
	}
	slices.Sort(ids)
	return ids
}

// outdate records that the store needs no further copy of a cluster ID, and returns that record.
func (k *Keeper) outdate(ctx context.Context, clusterID string) (record, error) {
	r, claim, err := k.claim(ctx, header{ClusterID: clusterID, Revision: math.MaxUint64})
	if err != nil || claim == 0 {
		return r, err
	}
	r.Revision = math.MaxUint64
	r.Merges = r.Merges[:len(r.Merges)-1] // this claim writes no value
	_, err = k.Store.CompareAndSwap(ctx, recordPrefix+clusterID, claim, r.encode())
	return r, err
}

// claim waits until no other node merges, and records that this one does. It returns the record and
// its revision, which is 0 if the store needs nothing from the copy.
func (k *Keeper) claim(ctx context.Context, h header) (record, uint64, error) {
	key := recordPrefix + h.ClusterID
	revision, lastChange := k.Store.State().Revision, time.Now()
	for {
		r, expect, err := k.readRecord(ctx, key)
		if err != nil || r.Revision >= h.Revision {
			return r, 0, err
		}
		if now := k.Store.State().Revision; now != revision {
			revision, lastChange = now, time.Now()
		}
		if !r.isMerging() || time.Since(lastChange) > claimTimeout {
			if r.isMerging() {
				r.Merges[len(r.Merges)-1].To = revision
			}
			r.Merges = append(r.Merges, span{From: revision})
			claim, err := k.Store.CompareAndSwap(ctx, key, expect, r.encode())
			if !errors.Is(err, consensus.ErrConflict) {
				return r, claim, err
			}
		}
		if !clock.Wait(ctx, claimPoll) {
			return r, 0, ctx.Err()
		}
	}
}

// readRecord returns a record and its revision. Both are zero if there is none.
func (k *Keeper) readRecord(ctx context.Context, key string) (r record, revision uint64, err error) {
	ctx, cancel := context.WithTimeout(ctx, host.StoreTimeout)
	defer cancel()
	stored, err := k.Store.GetLinearizable(ctx, key)
	if errors.Is(err, consensus.ErrNotFound) {
		return r, 0, nil
	}
	if err == nil {
		err = json.Unmarshal(stored.Data, &r)
	}
	return r, stored.Revision, err
}

// exceptConflict returns nil if a write has failed only because another one came first.
func exceptConflict(err error) error {
	if errors.Is(err, consensus.ErrConflict) || errors.Is(err, consensus.ErrNotFound) {
		return nil
	}
	return err
}
