// Package versionlog stores the versions of the cluster's configuration in the replicated key-value
// store. Package versions defines their types.
//
//	config/head            the active version, the running push and the history
//	config/text/TEXT/0...  the files of one version, compressed, in pieces
//
// The head is only changed by compare-and-swap. It refers to a version only after all its pieces
// are written, so a reader of the head can read everything that it names. A node of a release
// without this package still replicates the keys.
package versionlog

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/consensus"
	"github.com/keepmesh/keepmesh/daemon/versions"
	"github.com/keepmesh/keepmesh/internal/push/configstore"
)

const (
	headKey    = "config/head"
	textPrefix = "config/text/"
)

// Log is the replicated store, which consensus.Node implements.
type Log interface {
	Get(key string) (consensus.Value, bool)
	GetLinearizable(ctx context.Context, key string) (consensus.Value, error)
	State() consensus.State
	Put(ctx context.Context, key string, value []byte) (uint64, error)
	CompareAndSwap(ctx context.Context, key string, expect uint64, value []byte) (uint64, error)
	Delete(ctx context.Context, key string) error
}

// Read returns the local copy of the head and its revision, which is 0 if there is no head.
func Read(log Log) (versions.Head, uint64, error) {
	var h versions.Head
	v, ok := log.Get(headKey)
	if !ok {
		return h, 0, nil
	}
	if err := json.Unmarshal(v.Data, &h); err != nil {
		return h, 0, fmt.Errorf("reading the configuration history: %w; check that this node runs the same release as the cluster", err)
	}
	return h, v.Revision, nil
}

// Sync waits until the local copy is up to date. It fails without a quorum.
func Sync(ctx context.Context, log Log) error {
	_, err := log.GetLinearizable(ctx, headKey)
	if errors.Is(err, consensus.ErrNotFound) {
		return nil
	}
	return err
}

// Write replaces the head if it has the given revision, and otherwise fails with
// consensus.ErrConflict.
func Write(ctx context.Context, log Log, h *versions.Head, revision uint64) (uint64, error) {
	text, err := json.Marshal(h)
	if err != nil {
		return 0, err
	}
	return log.CompareAndSwap(ctx, headKey, revision, text)
}

// Store writes a packed configuration, which becomes a version once the head names it. If the store
// is too full, the pieces that did fit are removed.
func Store(ctx context.Context, log Log, text string, packed []byte) (pieces int, err error) {
	for piece := range slices.Chunk(packed, versions.PieceSize) {
		_, err := log.Put(ctx, key(text, pieces), piece)
		if errors.Is(err, consensus.ErrFull) {
			for n := range pieces {
				_ = log.Delete(ctx, key(text, n)) // Tidy removes any that remain
			}
			return 0, err
		}
		if err != nil {
			return 0, fmt.Errorf("writing the configuration to the cluster: %w", err)
		}
		pieces++
	}
	return pieces, nil
}

// Stored returns an entry of the history that has exactly this text. A new version can share its
// pieces, so a rollback needs no space in the store.
func Stored(log Log, h *versions.Head, b *config.Bundle) (versions.Entry, bool) {
	hash := configstore.Hash(b)
	for _, e := range slices.Backward(h.History) {
		if e.Hash != hash {
			continue
		}
		if old, err := Text(log, &e); err == nil && old.Name == b.Name && old.Dir == b.Dir && slices.Equal(old.Files, b.Files) {
			return e, true
		}
	}
	return versions.Entry{}, false
}

// IsText reports whether a key of the store holds a piece of a text.
func IsText(key string) bool { return strings.HasPrefix(key, textPrefix) }

func key(text string, piece int) string { return textPrefix + text + "/" + strconv.Itoa(piece) }

// ErrNotHere means that a version has not been replicated to this node yet.
var ErrNotHere = errors.New("has not arrived on this node")

// Packed reads the compressed configuration of a version from the log.
func Packed(log Log, e *versions.Entry) ([]byte, error) {
	var out []byte
	for n := range e.Pieces {
		v, ok := log.Get(key(e.Text, n))
		if !ok {
			return nil, fmt.Errorf("version %d: %w", e.Version, ErrNotHere)
		}
		out = append(out, v.Data...)
	}
	return out, nil
}

// Text reads and unpacks the configuration of a version.
func Text(log Log, e *versions.Entry) (*config.Bundle, error) {
	packed, err := Packed(log, e)
	if err != nil {
		return nil, err
	}
	return versions.Unpack(packed)
}

// NewText returns a name for the pieces of a version. It starts with the time, so that Tidy can
// tell an upload in progress from an abandoned one.
func NewText(at time.Time, random string) string {
	return strconv.FormatInt(at.Unix(), 10) + "-" + random
}

const abandoned = time.Hour // age at which pieces that no head names are removed

// Tidy removes the pieces that the history no longer names.
func Tidy(ctx context.Context, log Log, h *versions.Head, now time.Time) {
	named := map[string]bool{}
	for _, e := range h.History {
		named[e.Text] = true
	}
	for k := range log.State().KV {
		rest, ok := strings.CutPrefix(k, textPrefix)
		if !ok {
			continue
		}
		text, _, _ := strings.Cut(rest, "/")
		made, _, _ := strings.Cut(text, "-")
		seconds, err := strconv.ParseInt(made, 10, 64)
		if named[text] || err == nil && now.Sub(time.Unix(seconds, 0)) < abandoned {
			continue
		}
		if log.Delete(ctx, k) != nil {
			return // the next push tries again
		}
	}
}
