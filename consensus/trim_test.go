package consensus

import (
	"bytes"
	"context"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/hashicorp/raft"
)

func sizeOfLog(t *testing.T, dir string) int64 {
	t.Helper()
	info, err := os.Stat(filepath.Join(dir, "raft.db"))
	if err != nil {
		t.Fatal(err)
	}
	return info.Size()
}

// The writes must outrun the snapshots, which take no time in virtual time, so this test runs in real
// time. KEEPMESH_LARGE_WRITES=1 measures the real limits.
func TestRepeatedLargeWritesStayBounded(t *testing.T) {
	t.Parallel()
	scale, writes := int64(16), 250
	if os.Getenv("KEEPMESH_LARGE_WRITES") != "" {
		scale, writes = 1, 600
	}
	dir, value := t.TempDir(), make([]byte, (1<<20)/scale)
	start := func() *Node {
		n := single(t, dir, time.Minute, nil, func(c *Config) { c.logLimit = maxLogBytes / scale })
		within(t, n, "it leads", func(s Status) bool { return s.State == "leader" && s.Quorum })
		return n
	}
	n := start()
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute) // replaces the default timeout of a write
	defer cancel()
	for i := range writes {
		value[0] = byte(i)
		if _, err := n.Put(ctx, "key", value); err != nil {
			t.Fatal(err)
		}
	}
	size := sizeOfLog(t, filepath.Join(dir, "raft"))
	t.Logf("%d writes of %d KiB leave %d MiB", writes, len(value)>>10, size>>20)
	if size > maxFileBytes/scale {
		t.Errorf("raft.db has %d bytes, more than %d", size, maxFileBytes/scale)
	}
	n.Shutdown()
	n = start()
	within(t, n, "it has the last value", func(Status) bool { v, _ := n.Get("key"); return bytes.Equal(v.Data, value) })
}

// Releases before capability 6 have left files that are mostly free pages.
func TestOversizedFileShrinksWhenItIsOpened(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	path := filepath.Join(dir, "raft.db")
	s, err := openBolt(path)
	if err != nil {
		t.Fatal(err)
	}
	var logs []*raft.Log
	for index := range uint64(100) {
		logs = append(logs, &raft.Log{Index: index + 1, Data: make([]byte, 40<<10)})
	}
	for _, err := range []error{s.StoreLogs(logs), s.SetUint64([]byte("term"), 7), s.DeleteRange(1, 99), s.Set([]byte("vote"), []byte("lb1"))} {
		if err != nil {
			t.Fatal(err)
		}
	}
	s.shrink(1 << 20)
	if size := sizeOfLog(t, dir); size > 1<<20 {
		t.Errorf("raft.db still has %d bytes", size)
	}
	if err := s.StoreLog(&raft.Log{Index: 101}); err != nil {
		t.Fatal(err)
	}
	s.Close()
	d, err := openDisk(dir)
	if err != nil {
		t.Fatal(err)
	}
	defer d.Close()
	first, _ := d.FirstIndex()
	last, _ := d.LastIndex()
	if term, _ := d.GetUint64([]byte("term")); first != 100 || last != 101 || term != 7 {
		t.Errorf("entries %d to %d, term %d", first, last, term)
	}
}
