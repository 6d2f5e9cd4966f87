package versions

import (
	"bytes"
	"compress/gzip"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/consensus"
	"github.com/keepmesh/keepmesh/daemon/inforce"
)

const (
	headKey    = "config/head"
	textPrefix = "config/text/"
	// pieceSize keeps a log entry, which encodes bytes in base64, below Raft's SuggestedMaxDataSize
	// of 512 KiB. Larger entries delay heartbeats.
	pieceSize = 256 << 10
	// MaxText is the largest compressed text in bytes. Every node keeps all
	// versions in memory and on disk.
	MaxText = 8 << 20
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
func Read(log Log) (Head, uint64, error) {
	var h Head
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
func Write(ctx context.Context, log Log, h *Head, revision uint64) (uint64, error) {
	text, err := json.Marshal(h)
	if err != nil {
		return 0, err
	}
	return log.CompareAndSwap(ctx, headKey, revision, text)
}

// Pack encodes and compresses a configuration for the log. It fails beyond MaxText.
func Pack(b *config.Bundle) ([]byte, error) {
	var out bytes.Buffer
	z, _ := gzip.NewWriterLevel(&out, gzip.BestSpeed) // fails only for an invalid level
	if err := errors.Join(json.NewEncoder(z).Encode(b), z.Close()); err != nil {
		return nil, err
	}
	if out.Len() > MaxText {
		return nil, fmt.Errorf("the configuration has %d MiB when compressed, but the limit is %d MiB", out.Len()>>20, MaxText>>20)
	}
	return out.Bytes(), nil
}

const maxUnpacked = 160 << 20 // limit on decompressed bytes; package config reads no more

// Unpack reverses Pack.
func Unpack(packed []byte) (*config.Bundle, error) {
	b := new(config.Bundle)
	z, err := gzip.NewReader(bytes.NewReader(packed))
	if err == nil {
		err = json.NewDecoder(io.LimitReader(z, maxUnpacked)).Decode(b)
	}
	if err != nil {
		return nil, fmt.Errorf("unpacking the configuration: %w", err)
	}
	return b, nil
}

// Pieces returns into how many pieces Store splits a packed configuration.
func Pieces(packed []byte) int { return (len(packed) + pieceSize - 1) / pieceSize }

// Store writes a packed configuration, which becomes a version once the head names it. If the store
// is too full, the pieces that did fit are removed.
func Store(ctx context.Context, log Log, text string, packed []byte) (pieces int, err error) {
	for piece := range slices.Chunk(packed, pieceSize) {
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
func Stored(log Log, h *Head, b *config.Bundle) (Entry, bool) {
	hash := inforce.Hash(b)
	for _, e := range slices.Backward(h.History) {
		if e.Hash != hash {
			continue
		}
		if old, err := Text(log, &e); err == nil && old.Name == b.Name && old.Dir == b.Dir && slices.Equal(old.Files, b.Files) {
			return e, true
		}
	}
	return Entry{}, false
}

// IsText reports whether a key of the store holds a piece of a text.
func IsText(key string) bool { return strings.HasPrefix(key, textPrefix) }

func key(text string, piece int) string { return textPrefix + text + "/" + strconv.Itoa(piece) }

// ErrNotHere means that a version has not been replicated to this node yet.
var ErrNotHere = errors.New("has not arrived on this node")

// Packed reads the compressed configuration of a version from the log.
func Packed(log Log, e *Entry) ([]byte, error) {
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
func Text(log Log, e *Entry) (*config.Bundle, error) {
	packed, err := Packed(log, e)
	if err != nil {
		return nil, err
	}
	return Unpack(packed)
}

// NewText returns a name for the pieces of a version. It starts with the time, so that Tidy can
// tell an upload in progress from an abandoned one.
func NewText(at time.Time, random string) string {
	return strconv.FormatInt(at.Unix(), 10) + "-" + random
}

const abandoned = time.Hour // age at which pieces that no head names are removed

// Tidy removes the pieces that the history no longer names.
func Tidy(ctx context.Context, log Log, h *Head, now time.Time) {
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
