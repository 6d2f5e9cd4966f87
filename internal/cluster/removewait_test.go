package cluster

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/internal/fencing/lease"
	"github.com/keepmesh/keepmesh/lab/virtual"
)

// leasedWorld returns a cluster that uses leases, and whose first set has its three voters.
func leasedWorld(t *testing.T, roles ...string) *world {
	t.Helper()
	w := newWorld(t, "voter", "voter", "voter")
	for _, role := range roles {
		w.peer(len(w.nodes), role, 3).start()
	}
	w.eventually("all are members", func() bool { return w.agree(3, len(w.nodes)) })
	w.publishInstance()
	for _, x := range w.nodes {
		x.usesLeases.Store(true)
		w.eventually(x.name+" has the set", func() bool { return x.leaseVoters() == 3 })
	}
	return w
}

// timeRemoval removes a node, and returns how long that was put off.
func (x *peer) timeRemoval(ctx context.Context, name string, force bool) (waited time.Duration, err error) {
	began := time.Now()
	_, err = x.mgr.Member().remove(ctx, name, force, func(context.Context, string) error {
		waited = time.Since(began)
		return nil
	})
	return waited, err
}

func TestRemovalWaitsForTheLeaseVoters(t *testing.T) {
	virtual.Test(t, testRemovalWaitsForTheLeaseVoters)
}

func testRemovalWaitsForTheLeaseVoters(t *testing.T) {
	w := leasedWorld(t, "voter")
	first := w.nodes[0]
	began := time.Now()
	r, err := first.Remove(t.Context(), "lb3", false)
	if err != nil || r.Standby != "lb4" {
		t.Fatalf("got %+v and %v, want the standby lb4", r, err)
	}
	var voters int
	var elapsed time.Duration
	_, err = first.mgr.Member().remove(t.Context(), "lb2", false, func(context.Context, string) error {
		voters, elapsed = first.leaseVoters(), time.Since(began)
		return nil
	})
	// The set has dropped lb3 and gained lb4, and the leases from before each change have expired.
	if want := 2 * lease.Promise(lease.MaxDuration); err != nil || voters != 3 || elapsed < want {
		t.Errorf("lb2 was removed from %d voters after %v (%v), want 3 and at least %v", voters, elapsed, err, want)
	}
}

func TestRemovalWhileTheLeaseVotersAreStuck(t *testing.T) {
	virtual.Test(t, testRemovalWhileTheLeaseVotersAreStuck)
}

func testRemovalWhileTheLeaseVotersAreStuck(t *testing.T) {
	w := leasedWorld(t, "voter", "observer")
	first := w.nodes[0]
	m := first.mgr.Member()
	for _, x := range w.nodes {
		x.ignoresVoters.Store(true) // so no majority acknowledges the next set
	}
	removesAtOnce := func(name, reason string) {
		t.Helper()
		if waited, err := first.timeRemoval(t.Context(), name, false); err != nil || waited > status.MaxRemovalWait/2 {
			t.Fatalf("%s: the removal waited for %v: %v", reason, waited, err)
		}
	}
	removesAtOnce("lb3", "a steady set")
	w.eventually("lb4 votes in Raft", func() bool { return m.raft.Status().Voters == 3 })

	interrupted, cancel := context.WithTimeout(t.Context(), status.MaxRemovalWait/2)
	defer cancel()
	if _, err := first.timeRemoval(interrupted, "lb2", true); err == nil {
		t.Fatal("an interrupted removal went on")
	}
	if _, err := first.timeRemoval(t.Context(), "lb2", false); err == nil || !strings.Contains(err.Error(), "still changing after 30 s") {
		t.Fatalf("got %v, want a refusal", err)
	}
	if m.isRemoved(w.nodes[1].mgr.Member().UUID()) {
		t.Fatal("the refused removal took place")
	}

	removesAtOnce("lb5", "an observer")
	if waited, err := first.timeRemoval(t.Context(), "lb2", true); err != nil || waited < status.MaxRemovalWait {
		t.Errorf("a forced removal waited for %v: %v", waited, err)
	}
	first.usesLeases.Store(false)
	removesAtOnce("lb4", "no leases")
}
