package consensus

import (
	"cmp"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/lab/virtual"
)

// startFrom starts a one-node cluster on the state in dir.
func startFrom(t *testing.T, dir string) *Node { return single(t, dir, 5*time.Second, nil) }

// An unreadable snapshot leaves an older one, or none, and a gap before the log starts. Without its
// store, the node would vote a second time. In each case the node reports how to recover.
func TestIncompleteStateIsReported(t *testing.T) { virtual.Test(t, testIncompleteStateIsReported) }

func testIncompleteStateIsReported(t *testing.T) {
	whole := t.TempDir()
	n := startFrom(t, whole)
	within(t, n, "it leads", func(s Status) bool { return s.State == "leader" && s.Quorum })
	for round := range 2 {
		var all sync.WaitGroup
		for i := range 700 {
			all.Go(func() {
				if _, err := n.Put(t.Context(), "k"+strconv.Itoa(i), []byte{byte(round)}); err != nil {
					t.Error(err)
				}
			})
		}
		all.Wait()
		inst, err := n.running()
		if err != nil {
			t.Fatal(err)
		}
		if err := inst.raft.Snapshot().Error(); err != nil {
			t.Fatal(err)
		}
	}
	n.Shutdown()
	for _, c := range []struct {
		name    string
		corrupt func(files []string) // the newest one is the last
		lost    bool
	}{
		{"none", func([]string) {}, false},
		{"the newest state", func(files []string) { cut(t, filepath.Join(files[len(files)-1], "state.bin")) }, true},
		{"the metadata of all", func(files []string) {
			for _, f := range files {
				cut(t, filepath.Join(f, "meta.json"))
			}
		}, true},
		{"all are gone", func(files []string) {
			for _, f := range files {
				if err := os.RemoveAll(f); err != nil {
					t.Fatal(err)
				}
			}
		}, true},
		{"the store is gone", func(files []string) {
			if err := os.RemoveAll(filepath.Dir(filepath.Dir(files[0]))); err != nil {
				t.Fatal(err)
			}
		}, true},
	} {
		dir := t.TempDir()
		if err := os.CopyFS(dir, os.DirFS(whole)); err != nil {
			t.Fatal(err)
		}
		files, err := filepath.Glob(filepath.Join(dir, "raft", "snapshots", "*"))
		if err != nil || len(files) != 2 {
			t.Fatalf("%d snapshots: %v", len(files), err)
		}
		slices.SortFunc(files, func(a, b string) int { return cmp.Or(len(a)-len(b), strings.Compare(a, b)) }) // term-index-time
		c.corrupt(files)
		n := startFrom(t, dir)
		if c.lost {
			within(t, n, c.name+": it reports how to recover", func(s Status) bool { return strings.Contains(s.Failure, "keepmesh cluster reset") })
			if r := n.State().Revision; r != 0 {
				t.Errorf("%s: it shows the state of revision %d", c.name, r)
			}
		} else {
			within(t, n, c.name+": it leads again", func(s Status) bool { return s.State == "leader" && s.Quorum })
			if v, ok := n.Get("k9"); !ok || v.Data[0] != 1 {
				t.Errorf("%s: k9 is %v", c.name, v)
			}
		}
		n.Shutdown()
	}
}

func cut(t *testing.T, path string) {
	t.Helper()
	if err := os.Truncate(path, 20); err != nil {
		t.Fatal(err)
	}
}
