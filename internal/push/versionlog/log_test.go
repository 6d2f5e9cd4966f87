package versionlog

import (
	"context"
	"errors"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/consensus"
	"github.com/keepmesh/keepmesh/daemon/versions"
)

// memory is the replicated store's own state machine without a cluster.
type memory struct {
	state   consensus.State
	largest int
}

func (m *memory) apply(c consensus.Command) (uint64, error) {
	c.Version = 1
	var r consensus.Result
	m.state, r = consensus.Apply(m.state, c)
	m.largest = max(m.largest, len(c.Value))
	switch r.Outcome {
	case consensus.OK:
		return r.Entry.Revision, nil
	case consensus.Conflict:
		return 0, consensus.ErrConflict
	default:
		return 0, errors.New(string(r.Outcome))
	}
}

func (m *memory) Get(key string) (consensus.Value, bool) {
	e, ok := m.state.KV[key]
	return consensus.Value{Data: e.Value, Revision: e.Revision}, ok
}

func (m *memory) GetLinearizable(_ context.Context, key string) (consensus.Value, error) {
	v, ok := m.Get(key)
	if !ok {
		return v, consensus.ErrNotFound
	}
	return v, nil
}

func (m *memory) State() consensus.State { return m.state }

func (m *memory) Put(_ context.Context, key string, value []byte) (uint64, error) {
	return m.apply(consensus.Command{Op: consensus.OpPut, Key: key, Value: value})
}

func (m *memory) CompareAndSwap(_ context.Context, key string, expect uint64, value []byte) (uint64, error) {
	return m.apply(consensus.Command{Op: consensus.OpPut, Key: key, Value: value, Expect: &expect})
}

func (m *memory) Delete(_ context.Context, key string) error {
	_, err := m.apply(consensus.Command{Op: consensus.OpDelete, Key: key})
	return err
}

// noise returns text that still needs several pieces after compression.
func noise(size int) string {
	r := rand.New(rand.NewPCG(1, 2))
	b := make([]byte, size)
	for i := range b {
		b[i] = "0123456789abcdef"[r.IntN(16)]
	}
	return string(b)
}

func TestLargeConfigurationIsStoredInPieces(t *testing.T) {
	m := &memory{}
	want := &config.Bundle{Name: "k.conf", Files: []config.BundleFile{{Path: "k.conf", Text: noise(2 << 20)}}}
	packed, err := versions.Pack(want)
	if err != nil {
		t.Fatal(err)
	}
	e := versions.Entry{Version: 1, Text: NewText(time.Now(), "x")}
	if e.Pieces, err = Store(t.Context(), m, e.Text, packed); err != nil {
		t.Fatal(err)
	}
	// Raft suggests at most 512 KiB per entry, and JSON encodes bytes as base64.
	if e.Pieces < 3 || m.largest*4/3 > 400<<10 {
		t.Errorf("%d pieces of at most %d bytes", e.Pieces, m.largest)
	}
	got, err := Text(m, &e)
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("read back (-want +got):\n%s", diff[:min(len(diff), 500)])
	}
	e.Pieces++
	if _, err := Text(m, &e); !errors.Is(err, ErrNotHere) {
		t.Errorf("with a piece missing: %v", err)
	}
}

func TestConfigurationBeyondTheLimitIsRejected(t *testing.T) {
	b := &config.Bundle{Files: []config.BundleFile{{Text: noise(2*versions.MaxText + versions.MaxText/2)}}}
	if _, err := versions.Pack(b); err == nil || !strings.Contains(err.Error(), "the limit is 8 MiB") {
		t.Errorf("got %v", err)
	}
}

func TestHeadWriteNeedsTheCurrentRevision(t *testing.T) {
	m := &memory{}
	h := &versions.Head{}
	revision, err := Write(t.Context(), m, h, 0)
	if err != nil {
		t.Fatal(err)
	}
	h.Begin(versions.Entry{Version: 1}, versions.Push{ID: "a", Version: 1})
	if _, err := Write(t.Context(), m, h, revision); err != nil {
		t.Fatal(err)
	}
	if _, err := Write(t.Context(), m, &versions.Head{}, revision); !errors.Is(err, consensus.ErrConflict) {
		t.Errorf("a concurrent push returned %v", err)
	}
}

// The history keeps the active version however old it is, and at least 50 versions.
func TestHistoryAndTexts(t *testing.T) {
	m := &memory{}
	h := &versions.Head{}
	old := time.Now().Add(-2 * abandoned)
	for n := uint64(1); n <= 130; n++ {
		e := versions.Entry{Version: n, Text: NewText(old, string(rune('a'+n))), Pieces: 1}
		if _, err := Store(t.Context(), m, e.Text, []byte("x")); err != nil {
			t.Fatal(err)
		}
		h.Begin(e, versions.Push{ID: "p", Version: n})
		outcome := versions.Undone
		if n == 2 {
			outcome = versions.Kept
		}
		h.End(outcome, "")
	}
	fresh := NewText(time.Now(), "being-written")
	if _, err := Store(t.Context(), m, fresh, []byte("x")); err != nil {
		t.Fatal(err)
	}
	Tidy(t.Context(), m, h, time.Now())
	if h.Kept != 2 || len(h.History) < 50 || len(h.History) > 101 {
		t.Errorf("version %d is active, the history has %d", h.Kept, len(h.History))
	}
	for _, e := range h.History {
		if _, err := Packed(m, &e); err != nil {
			t.Errorf("version %d: %v", e.Version, err)
		}
	}
	if _, ok := m.Get(key(fresh, 0)); !ok {
		t.Errorf("a configuration that is still being written was removed")
	}
	if len(m.state.KV) != len(h.History)+1 {
		t.Errorf("%d texts for %d versions", len(m.state.KV)-1, len(h.History))
	}
}
