package valuebackup

import (
	"context"
	"log/slog"
	"maps"
	"path/filepath"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/keepmesh/keepmesh/consensus"
	"github.com/keepmesh/keepmesh/internal/service/hosttest"
)

// cluster is a store with an ID, whose values have the keys a to d.
type cluster struct {
	*hosttest.Store
	t  *testing.T
	id string
}

func newCluster(t *testing.T, id string) *cluster { return &cluster{hosttest.NewStore(), t, id} }

func (c *cluster) State() consensus.State {
	s := consensus.State{Revision: c.Revision(), Cluster: consensus.Cluster{ID: c.id, Name: "edge"}, KV: map[string]consensus.Entry{}}
	if _, exists := c.Get(recordPrefix + "old"); exists {
		s.KV[recordPrefix+"old"] = consensus.Entry{}
	}
	return s
}

func (c *cluster) values() map[string]string {
	out := map[string]string{}
	for _, key := range []string{"a", "b", "c", "d"} {
		if v, exists := c.Get(key); exists {
			out[key] = string(v.Data)
		}
	}
	return out
}

// set writes pairs of keys and values. An empty value deletes its key.
func (c *cluster) set(pairs ...string) {
	for pair := range slices.Chunk(pairs, 2) {
		_, _ = c.Put(c.t.Context(), pair[0], []byte(pair[1]))
		if pair[1] == "" {
			_ = c.Delete(c.t.Context(), pair[0])
		}
	}
}

// run runs a node with the copy at path for a minute, and calls meanwhile after its start.
func (c *cluster) run(path string, meanwhile func()) {
	ctx, cancel := context.WithCancel(c.t.Context())
	k := Keeper{Store: c, Path: path, Log: slog.New(slog.DiscardHandler), Keys: func() []string { return slices.Collect(maps.Keys(c.values())) }}
	go k.Run(ctx)
	synctest.Wait()
	meanwhile()
	time.Sleep(time.Minute)
	cancel()
	synctest.Wait()
}

// backup returns the copy of a node that has seen the given changes.
func (c *cluster) backup(pairs ...string) string {
	path := filepath.Join(c.t.TempDir(), "config", "values.json")
	c.run(path, func() { c.set(pairs...) })
	return path
}

func (c *cluster) restore(path string) { c.run(path, func() {}) }

func (c *cluster) expect(want map[string]string) {
	c.t.Helper()
	if got := c.values(); !maps.Equal(got, want) {
		c.t.Errorf("the store has %q, want %q", got, want)
	}
}

func TestNewestCopyWins(t *testing.T) {
	for _, order := range [][]int{{0, 1}, {1, 0}} {
		synctest.Test(t, func(t *testing.T) {
			old := newCluster(t, "old")
			copies := []string{old.backup("a", "1", "b", "1", "c", "\xff"), old.backup("a", "2", "b", "", "d", "2")}
			c := newCluster(t, "new")
			for _, n := range order {
				c.restore(copies[n])
			}
			c.expect(map[string]string{"a": "2", "c": "\xff", "d": "2"})
		})
	}
}

func TestLateCopyKeepsTheChangesOfTheNewCluster(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		old := newCluster(t, "old")
		first, second := old.backup("a", "1", "b", "1"), old.backup("a", "2", "c", "2")
		c := newCluster(t, "new")
		c.restore(first)
		c.set("a", "3", "b", "", "d", "3")
		c.restore(second)
		c.expect(map[string]string{"a": "3", "c": "2", "d": "3"})
	})
}

func TestCopyRevivesNothingInItsOwnStore(t *testing.T) {
	for _, idAfterwards := range []string{"old", "recovered"} {
		synctest.Test(t, func(t *testing.T) {
			c := newCluster(t, "old")
			path := c.backup("a", "1", "b", "1")
			c.set("a", "")
			c.id = idAfterwards
			c.restore(path)
			c.expect(map[string]string{"b": "1"})
		})
	}
}

func TestAbandonedMergeIsFinished(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		path := newCluster(t, "old").backup("a", "1")
		c := newCluster(t, "new")
		c.set(recordPrefix+"old", string(record{Merges: []span{{}}}.encode()))
		c.restore(path)
		c.expect(map[string]string{"a": "1"})
	})
}

func TestCopyOfARestoredClusterOutdatesItsAncestors(t *testing.T) {
	for _, order := range [][]int{{0, 1}, {1, 0}} {
		synctest.Test(t, func(t *testing.T) {
			first := newCluster(t, "old").backup("a", "1", "b", "1", "c", "1")
			restored := newCluster(t, "restored")
			restored.restore(newCluster(t, "old").backup("a", "1", "b", "1", "c", "1"))
			copies := []string{first, restored.backup("a", "3", "b", "", "d", "1")}
			c := newCluster(t, "new")
			for _, n := range order {
				c.restore(copies[n])
			}
			c.expect(map[string]string{"a": "3", "c": "1", "d": "1"})
		})
	}
}
