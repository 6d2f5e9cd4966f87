package cluster

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/consensus"
	"github.com/keepmesh/keepmesh/lab/virtual"
)

func TestPosition(t *testing.T) {
	refused := positionFinding{hasState: true, seedRefuses: true, serverRefuses: true, voters: 3, refusing: 1}
	with := func(edit func(*positionFinding)) positionFinding {
		f := refused
		edit(&f)
		return f
	}
	for name, c := range map[string]struct {
		was     Position
		finding positionFinding
		want    Position
	}{
		"one of three refuses":        {Inside, refused, LockedOut},
		"it has a majority":           {Excluded, with(func(f *positionFinding) { f.hasMajority = true }), Inside},
		"it is standalone":            {LockedOut, with(func(f *positionFinding) { f.isStandalone = true }), Inside},
		"a retired seed refuses":      {Inside, with(func(f *positionFinding) { f.serverRefuses, f.refusing = false, 0 }), Inside},
		"its peer refuses":            {Inside, with(func(f *positionFinding) { f.voters = 2 }), Disputed},
		"a majority refuses":          {LockedOut, with(func(f *positionFinding) { f.refusing = 2 }), Excluded},
		"the CA may have expired":     {Inside, with(func(f *positionFinding) { f.refusing, f.usesOwnCA = 2, true }), LockedOut},
		"a new node is refused":       {Inside, positionFinding{seedRefuses: true}, Disputed},
		"a reset node is refused":     {Inside, positionFinding{seedRefuses: true, wasMember: true}, Excluded},
		"a reset member waits":        {Inside, positionFinding{wasMember: true}, Inside},
		"a removed node was reset":    {Excluded, positionFinding{wasMember: true}, Excluded},
		"the refusing nodes are down": {LockedOut, positionFinding{hasState: true, voters: 3}, LockedOut},
	} {
		if got := c.was.next(c.finding); got != c.want {
			t.Errorf("%s: got the position %d, want %d", name, got, c.want)
		}
	}
}

func (w *world) leaderAndFollower() (leader, follower *peer) {
	w.eventually("there is a leader", func() bool {
		leader, follower = nil, nil
		for _, x := range w.nodes {
			if x.mgr.Member().raft.Leads() {
				leader = x
			} else {
				follower = x
			}
		}
		return leader != nil
	})
	return leader, follower
}

func TestNodeThatMissesARotationIsOutside(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		w := newWorld(t, "voter", "voter", "voter")
		first, last := w.nodes[0], w.nodes[2]
		last.die()
		w.eventually("lb3 is missed", func() bool {
			s := first.mgr.Member().raft.Status()
			return s.Quorum && s.Alive == 2
		})
		if _, err := first.Rotate(t.Context(), true); err != nil {
			t.Fatal(err)
		}
		last.start()
		w.eventually("lb3 is outside", last.isOutside.Load)
		time.Sleep(time.Minute)
		if first.isOutside.Load() || w.nodes[1].isOutside.Load() {
			t.Error("a node with a majority is outside")
		}
		key, err := os.ReadFile(filepath.Join(first.dir, "key"))
		if err != nil {
			t.Fatal(err)
		}
		last.write("key", string(key))
		last.RequestReload()
		w.eventually("lb3 is a member again", func() bool { return w.agree(3, 3) && !last.isOutside.Load() })
	})
}

func TestRemoveWaitsOnlyForARunningNode(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		w := newWorld(t, "voter", "voter", "voter", "observer", "observer")
		first, running, dead := w.nodes[0], w.nodes[3], w.nodes[4]
		r, err := first.Remove(t.Context(), running.name, true)
		if err != nil || !r.Recorded || !WasRemoved(filepath.Join(running.dir, "data")) {
			t.Errorf("removing a running node: %+v, %v", r, err)
		}
		dead.die()
		began := time.Now()
		r, err = first.Remove(t.Context(), dead.name, true)
		if took := time.Since(began); err != nil || r.Recorded || took >= noticeTimeout {
			t.Errorf("removing a dead node: %+v, %v, after %s", r, err, took)
		}
	})
}

// The leader of a pair learns of its removal before Raft has dropped it, and the survivor needs it for that.
func TestRemovedLeaderStaysUntilItHasLostItsVote(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		w := newWorld(t, "voter", "voter")
		time.Sleep(5 * time.Second) // the first leader may hand over
		leader, survivor := w.leaderAndFollower()
		m := leader.mgr.Member()
		if err := m.acceptRemoval(); err != nil {
			t.Fatal(err)
		}
		time.Sleep(removeTimeout / 2)
		if !leader.isOutside.Load() || m.raft.Status().State != consensus.StateLeader {
			t.Fatalf("outside: %t, Raft: %+v", leader.isOutside.Load(), m.raft.Status())
		}
		if _, err := survivor.Remove(t.Context(), leader.name, true); err != nil {
			t.Error(err)
		}
		w.eventually("the survivor has a quorum", func() bool { return survivor.knows(1, 1) && leader.mgr.Member() == nil })
	})
}

func TestRemovedNodeLeavesRaftAfterALimit(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		w := newWorld(t, "voter", "voter")
		w.nodes[0].die()
		x := w.nodes[1]
		if err := x.mgr.Member().acceptRemoval(); err != nil {
			t.Fatal(err)
		}
		w.eventually("the session has ended", func() bool { return x.mgr.Member() == nil })
	})
}

func TestResetKeepsAVersionOnlyInItsCluster(t *testing.T) {
	for name, c := range map[string]struct {
		cluster   string
		isRemoved bool
		keeps     bool
	}{"the same cluster": {"edge", true, true}, "another one": {"inner", true, false}, "another one, without a removal": {"inner", false, false}} {
		t.Run(name, func(t *testing.T) {
			virtual.Test(t, func(t *testing.T) {
				w := newWorld(t, "voter", "voter", "voter")
				x := w.nodes[2]
				if err := os.Mkdir(filepath.Join(x.dir, "data", "config"), 0o700); err != nil {
					t.Fatal(err)
				}
				x.write("data/config/journal.json", "{}")
				if c.isRemoved {
					if _, err := x.Remove(t.Context(), x.name, true); err != nil {
						t.Fatal(err)
					}
				}
				x.stop()
				x.conf = strings.Replace(x.conf, "edge", c.cluster, 1)
				x.start()
				if err := x.Reset(t.Context(), true); err != nil {
					t.Fatal(err)
				}
				_, missing := os.Stat(filepath.Join(x.dir, "data/config/journal.json"))
				_, notArchived := os.Stat(filepath.Join(x.dir, "data/config.former/journal.json"))
				if (missing == nil) != c.keeps || (notArchived == nil) == c.keeps {
					t.Errorf("the journal: %v; its archive: %v", missing, notArchived)
				}
			})
		})
	}
}

func TestSeparationByReload(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		w := newWorld(t, "voter", "voter", "voter")
		member, removed := w.nodes[0], w.nodes[2]
		if _, err := member.Remove(t.Context(), removed.name, true); err != nil {
			t.Fatal(err)
		}
		dir, other, empty := filepath.Join(member.dir, "data"), filepath.Join(removed.dir, "data"), t.TempDir()
		in := func(cluster, dataDir string) *config.Mesh {
			return &config.Mesh{ClusterName: cluster, DataDir: dataDir}
		}
		for name, c := range map[string]struct {
			active, next *config.Mesh
			keyword      string
		}{
			"no edit":               {in("edge", dir), in("edge", dir), ""},
			"a new name":            {in("edge", dir), in("shop", dir), "cluster_name"},
			"a new directory":       {in("edge", dir), in("edge", empty), "data_dir"},
			"the same directory":    {in("edge", dir), in("edge", dir+"/."), ""},
			"no state":              {in("edge", empty), in("shop", empty), ""},
			"a removed node":        {in("edge", other), in("shop", other), ""},
			"back to the name":      {in("shop", dir), in("edge", dir), ""},
			"a wrong name already":  {in("shop", dir), in("store", dir), ""},
			"a repaired file":       {&config.Mesh{ClusterName: "edge", DataDir: dir, Fault: "damaged"}, in("shop", dir), ""},
			"a node without a mesh": {nil, in("shop", dir), ""},
		} {
			keyword := ""
			if s := SeparationByReload(c.active, c.next); s != nil {
				keyword = s.Keyword
			}
			if keyword != c.keyword {
				t.Errorf("%s: refused for %q, want %q", name, keyword, c.keyword)
			}
		}
	})
}
