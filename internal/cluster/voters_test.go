package cluster

import (
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/internal/fencing/lease"
	"github.com/keepmesh/keepmesh/lab/virtual"
	"github.com/keepmesh/keepmesh/mesh"
)

// leaseVoters returns how many voters the set of a node has.
func (x *peer) leaseVoters() int {
	if set := x.mgr.Member().voters.set.Load(); set != nil {
		return len(set.Voters)
	}
	return 0
}

// grow starts a cluster of one node, calls founded, and lets more nodes join one after the other.
func grow(t *testing.T, size int, founded func(*world)) *world {
	t.Helper()
	w := newWorld(t, "voter")
	founded(w)
	for n := 1; n < size; n++ {
		x := w.peer(n, "voter", 3)
		x.start()
		w.eventually(x.name+" votes in Raft", func() bool { return w.agree(n+1, n+1) })
	}
	return w
}

func (w *world) publishInstance() {
	w.t.Helper()
	if err := w.nodes[0].mgr.Member().mesh.Publish(mesh.Digest{Instances: []mesh.Instance{{Name: "VI_1"}}}); err != nil {
		w.t.Fatal(err)
	}
}

// awaitLeaseVoters fails if the set needed the wait that lets the leases of an earlier one expire.
func (w *world) awaitLeaseVoters(since time.Time, count int) {
	w.t.Helper()
	w.eventually("the set has all voters", func() bool { return w.nodes[0].leaseVoters() == count })
	if took := time.Since(since); took > 7*time.Second {
		w.t.Errorf("that took %v", took)
	}
}

func TestFirstSetHasAllNodesThatJoinedBeforeTheFirstInstance(t *testing.T) {
	virtual.Test(t, testFirstSetHasAllNodesThatJoinedBeforeTheFirstInstance)
}

func testFirstSetHasAllNodesThatJoinedBeforeTheFirstInstance(t *testing.T) {
	w := grow(t, 3, func(*world) {})
	if got := w.nodes[0].leaseVoters(); got != 0 {
		t.Fatalf("a set of %d voters exists before any instance", got)
	}
	w.publishInstance()
	w.awaitLeaseVoters(time.Now(), 3)
}

func TestFirstSetWaitsForMembersThatHaveJustJoined(t *testing.T) {
	virtual.Test(t, testFirstSetWaitsForMembersThatHaveJustJoined)
}

func testFirstSetWaitsForMembersThatHaveJustJoined(t *testing.T) {
	w := newWorld(t, "voter")
	first := w.nodes[0]
	for n := 1; n < 3; n++ {
		w.peer(n, "voter", 3).start()
	}
	w.eventually("lb1 knows all members", func() bool { return len(first.mgr.Member().Alive()) == 2 })
	w.publishInstance()
	w.eventually("there is a set", func() bool { return first.leaseVoters() > 0 })
	if got := first.leaseVoters(); got != 3 {
		t.Errorf("the first set has %d voters, want 3", got)
	}
}

func TestMajorityAcknowledgesASetBeforeTheNext(t *testing.T) {
	virtual.Test(t, testMajorityAcknowledgesASetBeforeTheNext)
}

func testMajorityAcknowledgesASetBeforeTheNext(t *testing.T) {
	w := grow(t, 2, func(*world) {})
	w.publishInstance()
	w.awaitLeaseVoters(time.Now(), 2)
	time.Sleep(time.Minute)
	m := w.nodes[0].mgr.Member()
	current := m.voters.set.Load()
	withSilent := func(ids ...lease.NodeID) lease.Set {
		return lease.Set{Version: current.Version, Voters: append(ids, current.Voters...)}
	}
	for name, c := range map[string]struct {
		set  lease.Set
		want bool
	}{
		"two of three":         {withSilent(lease.NodeID{1}), true},
		"two of four":          {withSilent(lease.NodeID{1}, lease.NodeID{2}), false},
		"only the earlier set": {lease.Set{Version: current.Version + 1, Voters: current.Voters}, false},
	} {
		leader := &Member{raft: m.raft, mesh: m.mesh, id: m.id, cfg: m.cfg, manager: m.manager} // with a wait of its own
		atOnce := leader.isAgreed(&c.set)
		time.Sleep(2 * lease.MaxDuration)
		if later := leader.isAgreed(&c.set); atOnce || later != c.want {
			t.Errorf("%s: the set may change at once: %t, and later: %t", name, atOnce, later)
		}
	}
}

func TestSecondSetFollowsTheFirstAtOnce(t *testing.T) {
	virtual.Test(t, testSecondSetFollowsTheFirstAtOnce)
}

func testSecondSetFollowsTheFirstAtOnce(t *testing.T) {
	var published time.Time
	w := grow(t, 2, func(w *world) {
		published = time.Now()
		w.publishInstance()
		w.awaitLeaseVoters(published, 1)
	})
	w.awaitLeaseVoters(published, 2)
}

// The holder may be Raft's leader, and die before it has contacted a backup that has just started.
func TestNodeKnowsTheVotersAtStartupWithoutALeader(t *testing.T) {
	virtual.Test(t, testNodeKnowsTheVotersAtStartupWithoutALeader)
}

func testNodeKnowsTheVotersAtStartupWithoutALeader(t *testing.T) {
	w := newWorld(t, "voter", "voter")
	w.publishInstance()
	x := w.nodes[0]
	w.eventually("lb1 has a set", func() bool { return x.asks.Load() != nil })
	dir, uuid, cluster := x.mgr.Member().cfg.DataDir, x.mgr.Member().UUID(), x.mgr.Member().raft.State().Cluster.ID
	w.eventually("lb1 has saved the set", func() bool { return readVoters(dir, uuid, cluster) != nil })
	if x.asks.Load().MayBeOld {
		t.Error("a set from the store is marked as old")
	}
	if readVoters(dir, uuid, "another") != nil || readVoters(dir, "another", cluster) != nil {
		t.Error("the set is used in another cluster, or by another identity")
	}
	scope := x.asks.Load().Scope
	if other := w.nodes[1].mgr.Member().votersScope(); scope == 0 || scope == other {
		t.Errorf("got the scopes %d and %d, want one for each identity", scope, other)
	}
	w.nodes[1].die()
	x.die()
	x.asks.Store(nil)
	x.start()
	w.eventually("the vrrp process has the set", func() bool { return x.asks.Load() != nil })
	if got := x.asks.Load(); len(got.Nodes) != 2 || !got.MayBeOld || got.Scope != scope {
		t.Errorf("it got %+v, want two voters that may be old, in the scope %d", got, scope)
	}
}

// Majorities of the first and the third set need not overlap, so the first one's leases must have ended.
func TestThirdSetWaitsForTheLeasesOfTheFirst(t *testing.T) {
	virtual.Test(t, testThirdSetWaitsForTheLeasesOfTheFirst)
}

func testThirdSetWaitsForTheLeasesOfTheFirst(t *testing.T) {
	var lastAlone time.Time // the second set did not exist yet
	w := grow(t, 3, func(w *world) {
		w.publishInstance()
		w.awaitLeaseVoters(time.Now(), 1)
		lastAlone = time.Now()
	})
	w.eventually("the set has all voters", func() bool {
		before := time.Now()
		count := w.nodes[0].leaseVoters()
		if count == 1 {
			lastAlone = before
		}
		return count == 3
	})
	if got, want := time.Since(lastAlone), lease.Promise(lease.MaxDuration); got < want {
		t.Errorf("got the third set %v after the first was replaced, want at least %v", got, want)
	}
}
