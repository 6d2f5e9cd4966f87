package cluster

import (
	"strings"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/lab/virtual"
)

func (x *peer) timeReset(force bool) (took time.Duration, err error) {
	began := time.Now()
	err = x.Reset(x.w.t.Context(), force)
	return time.Since(began), err
}

func TestResetsInARowKeepTheQuorum(t *testing.T) { virtual.Test(t, testResetsInARowKeepTheQuorum) }

func testResetsInARowKeepTheQuorum(t *testing.T) {
	w := leasedWorld(t)
	for _, x := range w.nodes {
		x.usesLeases.Store(false)
	}
	for _, x := range w.nodes {
		if _, err := x.timeReset(false); err != nil {
			t.Fatalf("%s: %v", x.name, err)
		}
	}
	w.eventually("all are voters again", func() bool { return w.agree(3, 3) })
}

func TestResetBesideADeadVoter(t *testing.T) { virtual.Test(t, testResetBesideADeadVoter) }

func testResetBesideADeadVoter(t *testing.T) {
	w := newWorld(t, "voter", "voter", "voter", "observer")
	w.nodes[2].die()
	if took, err := w.nodes[3].timeReset(true); err != nil || took > status.MaxRemovalWait/2 {
		t.Errorf("an observer: got %v after %s", err, took)
	}
	x := w.nodes[1]
	identity := x.mgr.Member().UUID()
	took, err := x.timeReset(false)
	if err == nil || !strings.Contains(err.Error(), "no majority") || took < status.MaxRemovalWait || x.mgr.Member().UUID() != identity {
		t.Errorf("got %v after %s, want a refusal after the wait", err, took)
	}
	if took, err := x.timeReset(true); err != nil || took < status.MaxRemovalWait {
		t.Errorf("forced: got %v after %s, want success after the wait", err, took)
	}
	if took, err := w.nodes[0].timeReset(true); err != nil || took > status.MaxRemovalWait/2 {
		t.Errorf("without a majority: got %v after %s", err, took)
	}
}

func TestResetWaitsForSteadyVoters(t *testing.T) { virtual.Test(t, testResetWaitsForSteadyVoters) }

func testResetWaitsForSteadyVoters(t *testing.T) {
	w := leasedWorld(t, "voter")
	for _, x := range w.nodes {
		x.ignoresVoters.Store(true) // so no majority acknowledges the next set
	}
	if _, err := w.nodes[0].Remove(t.Context(), "lb3", false); err != nil {
		t.Fatal(err)
	}
	x := w.nodes[1]
	w.eventually("lb4 votes in Raft", func() bool { s := x.mgr.Member().raft.Status(); return s.Voters == 3 && len(s.Servers) == 3 })
	if _, err := x.timeReset(false); err == nil || !strings.Contains(err.Error(), "still changing") {
		t.Errorf("got %v, want a refusal", err)
	}
}

func TestResetInAPairDoesNotWait(t *testing.T) { virtual.Test(t, testResetInAPairDoesNotWait) }

func testResetInAPairDoesNotWait(t *testing.T) {
	w := newWorld(t, "voter", "voter", "observer")
	if took, err := w.nodes[1].timeReset(false); err != nil || took > status.MaxRemovalWait/2 {
		t.Errorf("got %v after %s", err, took)
	}
}
