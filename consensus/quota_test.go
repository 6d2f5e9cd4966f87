package consensus

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	"pgregory.net/rapid"

	"github.com/keepmesh/keepmesh/lab/virtual"
)

// Limit replaces MaxStore, unless it is 0.
func (c *Config) Limit(bytes int64) { c.limit = bytes }

func userKey(key string) bool { return !strings.HasPrefix(key, "own/") }

func limitedNode(t *testing.T, dir string, limit int64) *Node {
	t.Helper()
	n := single(t, dir, 5*time.Second, nil, func(c *Config) {
		c.limit, c.Bulk, c.Essential = limit, userKey, func(key string) bool { return !userKey(key) }
	})
	within(t, n, "it leads", func(s Status) bool { return s.State == "leader" && s.Quorum })
	return n
}

func TestConcurrentWritersStayWithinTheLimit(t *testing.T) {
	virtual.Test(t, testConcurrentWritersStayWithinTheLimit)
}

func testConcurrentWritersStayWithinTheLimit(t *testing.T) {
	value := make([]byte, 10_000)
	n := limitedNode(t, t.TempDir(), 10*entrySize("k000", value))
	var accepted atomic.Int32
	var all sync.WaitGroup
	for i := range 100 {
		all.Go(func() {
			if _, err := n.Put(t.Context(), fmt.Sprintf("k%03d", i), value); err == nil {
				accepted.Add(1)
			} else if !errors.Is(err, ErrFull) {
				t.Error(err)
			}
		})
	}
	all.Wait()
	// A write that is applied and not yet released counts twice, which can reject another one early.
	for i := 100; i < 120; i++ {
		if _, err := n.Put(t.Context(), fmt.Sprintf("k%03d", i), value); err == nil {
			accepted.Add(1)
		}
	}
	if got := accepted.Load(); got != 10 {
		t.Errorf("%d values were accepted, and 10 fit", got)
	}
}

// A store that is larger than the limit opens from its snapshot and its log, and can shrink.
func TestOversizedStoreOpens(t *testing.T) { virtual.Test(t, testOversizedStoreOpens) }

func testOversizedStoreOpens(t *testing.T) {
	dir, value := t.TempDir(), make([]byte, 10_000)
	n := limitedNode(t, dir, MaxStore)
	for i := range 6 {
		if _, err := n.Put(t.Context(), fmt.Sprint("k", i), value); err != nil {
			t.Fatal(err)
		}
		if inst, _ := n.running(); i == 3 {
			if err := inst.raft.Snapshot().Error(); err != nil {
				t.Fatal(err)
			}
		}
	}
	n.Shutdown()
	n = limitedNode(t, dir, 45_000)
	put := func(key string, value []byte, want error) {
		t.Helper()
		if _, err := n.Put(t.Context(), key, value); !errors.Is(err, want) {
			t.Errorf("put %s of %d bytes: %v, want %v", key, len(value), err, want)
		}
	}
	put("new", nil, ErrFull)
	put("k0", append(value, 1), ErrFull)
	put("k0", value, nil)
	put("own/voters", []byte("a b c"), nil)
	for _, key := range []string{"k0", "k5"} {
		if v, _ := n.Get(key); len(v.Data) != len(value) {
			t.Errorf("%s has %d bytes", key, len(v.Data))
		}
		if err := n.Delete(t.Context(), key); err != nil {
			t.Error(err)
		}
	}
	put("new", nil, nil)
}

func applyTo(l *ledger, c Command) Result {
	raw, _ := json.Marshal(c)
	_, r := l.apply(l.Index+1, raw)
	return r
}

// A ledger agrees with Apply, also across snapshots, and its size bounds that of a snapshot.
func TestLedgerAgreesWithApply(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		l, want := newLedger(userKey), State{}
		for range rapid.IntRange(1, 30).Draw(t, "commands") {
			c := Command{
				Version: 1, Op: rapid.SampledFrom([]Op{OpPut, OpPut, OpDelete, OpGet, OpRemove}).Draw(t, "op"),
				Key:    rapid.SampledFrom([]string{"a", "b", "own/a", strings.Repeat("<\x01", 200)}).Draw(t, "key"),
				Value:  bytes.Repeat([]byte{1}, rapid.IntRange(0, 500).Draw(t, "size")),
				Expect: rapid.Ptr(rapid.Uint64Range(0, 3), true).Draw(t, "expect"),
			}
			var result Result
			want, result = Apply(want, c)
			if diff := cmp.Diff(result, applyTo(&l, c), cmpopts.EquateEmpty()); diff != "" {
				t.Fatal(diff)
			}
			file, _ := json.Marshal(l.snapshot())
			if rapid.Bool().Draw(t, "restore") {
				if err := l.restore(bytes.NewReader(file)); err != nil {
					t.Fatal(err)
				}
			}
			var size int64
			for key, e := range want.KV {
				size += entrySize(key, e.Value)
			}
			if diff := cmp.Diff(want, l.snapshot().State, cmpopts.EquateEmpty()); diff != "" || l.size != size {
				t.Fatalf("size %d, want %d\n%s", l.size, size, diff)
			}
			if kv, _ := json.Marshal(want.KV); int64(len(kv)) > size*4/3+4 {
				t.Fatalf("a store of %d bytes takes %d in a snapshot", size, len(kv))
			}
		}
	})
}

// Not parallel: it counts the allocations of the whole process.
func TestWriteDoesNotCopyTheStore(t *testing.T) {
	l := newLedger(userKey)
	for i := range 5000 {
		applyTo(&l, Command{Version: 1, Op: OpPut, Key: fmt.Sprint(i)})
	}
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	for range 100 {
		applyTo(&l, Command{Version: 1, Op: OpPut, Key: "1"})
	}
	runtime.ReadMemStats(&after)
	if each := (after.TotalAlloc - before.TotalAlloc) / 100; each > 50_000 {
		t.Errorf("a write among 5,000 keys allocates %d bytes", each)
	}
}
