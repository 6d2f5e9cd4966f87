package cluster

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/daemon/client"
	"github.com/keepmesh/keepmesh/lab/virtual"
)

// A node can remove itself and still gets the result. A removal that fails before it starts changes
// nothing.
func TestRemoveIsAtomic(t *testing.T) { virtual.Test(t, testRemoveIsAtomic) }

func testRemoveIsAtomic(t *testing.T) {
	w := newWorld(t, "voter", "voter", "voter")
	first, second := w.nodes[0], w.nodes[1]
	broken := errors.New("the disk of the leader is full")
	if _, err := first.mgr.Member().remove(t.Context(), "lb3", true, func(context.Context, string) error { return broken }); !errors.Is(err, broken) {
		t.Errorf("remove returned %v", err)
	}
	if !w.agree(3, 3) {
		t.Error("the failed removal changed the cluster")
	}
	r, err := first.Remove(t.Context(), "lb1", true) // force, since the others may reply late
	if err != nil || r.Voters != 2 {
		t.Errorf("removing itself: %+v, %v", r, err)
	}
	w.eventually("the other nodes continue", func() bool { return second.knows(2, 2) })
	w.eventually("lb1 knows that it was removed", func() bool { return first.removalText() != "" })
	if err := first.runs(first.removalText()); err != nil {
		t.Error(err)
	}
	w.eventually("lb1 is a new member", func() bool { return w.agree(3, 3) })

	// A member that should join another cluster is told how to leave first.
	last, conf := w.nodes[2], filepath.Join(w.nodes[2].dir, "mesh.conf")
	err = last.Join(t.Context(), client.Join{Token: "km1.other"})
	if want := "run `keepmesh cluster leave` here"; err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("joining twice: %v", err)
	}
	if _, err := first.Remove(t.Context(), "lb3", true); err != nil {
		t.Error(err)
	}
	if err := os.Rename(conf, conf+".away"); err != nil {
		t.Fatal(err)
	}
	last.RequestReload()
	w.eventually("lb3 has no cluster", func() bool { name, _ := last.mgr.Off(); return name == "" })
	w.eventually("the other nodes have forgotten lb3", func() bool { return second.knows(2, 2) })
}

// Two of three voters die while one of them is being removed. The removal completes automatically,
// or when the command is repeated.
func TestRemovalWhileTheMajorityDies(t *testing.T) { virtual.Test(t, testRemovalWhileTheMajorityDies) }

func testRemovalWhileTheMajorityDies(t *testing.T) {
	w := newWorld(t, "voter", "voter", "voter")
	first, others := w.nodes[0], w.nodes[1:]
	_, err := first.mgr.Member().remove(t.Context(), "lb3", true, func(context.Context, string) error {
		for _, x := range others {
			x.die()
		}
		return nil
	})
	if err == nil {
		t.Fatal("the removal of lb3 reported success")
	}
	t.Logf("first attempt: %v", err)
	others[0].start()
	w.nodes = w.nodes[:2]
	w.eventually("there is a quorum again", func() bool { return first.mgr.Member().raft.Status().Quorum })
	if !strings.Contains(err.Error(), "automatically") {
		// On a busy machine the quorum may be gone before anything is written.
		if !strings.Contains(err.Error(), "same command again") && !strings.Contains(err.Error(), "bring back lb2 or lb3") {
			t.Errorf("the error does not say what to do: %v", err)
		}
		if _, err := first.Remove(t.Context(), "lb3", true); err != nil && !strings.Contains(err.Error(), `no node "lb3" is in the cluster`) {
			t.Errorf("second attempt: %v", err)
		}
	}
	w.eventually("two are left", func() bool { return w.agree(2, 2) })
}

func TestSlowVotersDoNotCountAsLost(t *testing.T) { virtual.Test(t, testSlowVotersDoNotCountAsLost) }

func testSlowVotersDoNotCountAsLost(t *testing.T) {
	w := newWorld(t, "voter", "voter", "voter")
	first := w.nodes[0]
	m := first.mgr.Member()
	time.Sleep(2 * time.Second) // the first leader may hand over
	w.eventually("the cluster is healthy", func() bool { return m.CannotWrite() == "" && m.stateExistsElsewhere(t.Context()) })
	first.othersAreSlow.Store(true)
	if reason := m.CannotWrite(); reason != "" {
		t.Errorf("a push would be refused: %s", reason)
	}
	if with, _ := m.failureTolerance(t.Context(), m.UUID()); with != 1 {
		t.Errorf("got a failure tolerance of %d, want 1", with)
	}
	if !m.stateExistsElsewhere(t.Context()) {
		t.Error("a reset would be refused")
	}
}
