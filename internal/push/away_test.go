package push

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/daemon/client"
	"github.com/keepmesh/keepmesh/daemon/versions"
	"github.com/keepmesh/keepmesh/internal/service/host"
	"github.com/keepmesh/keepmesh/mesh"
)

// A node that joins or returns reads the versions in the log one by one, but runs only the last.
func TestReturningNodeRunsOnlyTheLatestVersion(t *testing.T) {
	play(t, 3, func(t *testing.T, w *world) {
		w.inForce(withMore())
		n := w.nodes[2]
		n.power(false)
		var read int
		for _, a := range []string{"10.0.0.101/24", "10.0.0.102/24", "10.0.0.103/24"} {
			w.inForce(withMore(a))
			if read == 0 {
				read = len(w.log)
			}
		}
		w.mu.Lock()
		n.at, n.behind, n.reloads = read, true, nil
		w.mu.Unlock()
		n.power(true)
		time.Sleep(10 * time.Second)
		w.run(4)
		if !slices.Equal(n.reloads, []uint64{1, 4}) {
			t.Errorf("the node ran the versions %v", n.reloads)
		}
	})
}

// Before it starts, a node queries the members for the active version.
func TestNodeCatchesUpBeforeItStarts(t *testing.T) {
	play(t, 3, func(t *testing.T, w *world) {
		w.inForce(withMore())
		n := w.nodes[2]
		n.power(false)
		w.inForce(withMore("10.0.0.101/24"))
		all := []string{w.nodes[0].addr.String(), w.nodes[1].addr.String()}
		if err := CatchUp(t.Context(), n.disk(), n, all, n.push.log); err == nil || !strings.Contains(err.Error(), "no member could be asked") {
			t.Errorf("without a network: %v", err)
		}
		if err := CatchUp(t.Context(), n.disk(), w.nodes[0], nil, n.push.log); err != nil {
			t.Errorf("with no members to query: %v", err)
		}
		if err := CatchUp(t.Context(), n.disk(), w.nodes[0], all, n.push.log); err != nil {
			t.Fatal(err)
		}
		if text, err := n.disk().Choose(""); err != nil || text.Mark.Version != 2 {
			t.Errorf("the node would start with %+v, %v", text.Mark, err)
		}
	})
}

// A node with a full disk or a slow path cannot follow the log. It queries the other nodes before it
// rolls back a version that they keep.
func TestLaggingNodeQueriesBeforeRollingBack(t *testing.T) {
	play(t, 3, func(t *testing.T, w *world) {
		w.inForce(withMore())
		a, err := w.nodes[0].pushes(withMore("10.0.0.101/24"), versions.Options{Watch: 10 * time.Second})
		if err != nil {
			t.Fatal(err)
		}
		time.Sleep(5 * time.Second)
		w.mu.Lock()
		w.nodes[2].behind = true
		w.mu.Unlock()
		if e := w.nodes[0].end(a.Version); e.Outcome != versions.Kept {
			t.Fatalf("the push was rolled back: %s", e.Why)
		}
		time.Sleep(time.Minute)
		w.run(2)
		if slices.Contains(w.nodes[2].reloads[2:], 1) {
			t.Errorf("lb3 has run the versions %v", w.nodes[2].reloads)
		}
	})
}

// A node learns of a rollback from the leader's order or from the log, whichever arrives first.
// Either way it records the rollback once, with the reason.
func TestRollbackIsRecordedWithoutTheLeadersOrder(t *testing.T) {
	play(t, 3, func(t *testing.T, w *world) {
		w.inForce(withMore())
		a, err := w.nodes[0].pushes(withMore("10.0.0.101/24"), versions.Options{Now: true, Confirm: time.Hour})
		if err != nil {
			t.Fatal(err)
		}
		time.Sleep(10 * time.Second)
		w.nodes[2].setDeaf(true)
		if err := w.nodes[0].ask("POST", "/v1/config/abort", struct{}{}, nil); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Second)
		w.run(1)
		w.nodes[2].setDeaf(false)
		want := []string{"ALARM: rolled back to version 1 of the cluster's configuration: " + w.nodes[0].end(a.Version).Why}
		for _, n := range w.nodes {
			if got := n.eventsWith("rolled back to"); !slices.Equal(got, want) {
				t.Errorf("%s has recorded %q, want %q", n.name, got, want)
			}
		}
	})
}

// The leader's order gives the operator's reason to a node whose log lags. That holds also if the
// leader first hears from another node, which has followed the abort in the log.
func TestOrderAfterAnAbortHasItsReason(t *testing.T) {
	t.Parallel()
	// The replies of the slow node arrive between the leader's ticks, and one of these delays puts
	// the abort just before one.
	for delay := time.Duration(0); delay < 2*pollInterval; delay += pollInterval / 5 {
		t.Run(delay.String(), func(t *testing.T) {
			play(t, 3, func(t *testing.T, w *world) { abortBesideALaggingNode(t, w, delay) })
		})
	}
}

func abortBesideALaggingNode(t *testing.T, w *world, delay time.Duration) {
	leader := w.nodes[0]
	slow := w.nodes[1]
	lagging := w.nodes[2]
	w.inForce(withMore())
	w.mu.Lock()
	slow.latency = pollInterval / 3
	w.mu.Unlock()
	a, err := leader.pushes(withMore("10.0.0.101/24"), versions.Options{Now: true, Confirm: time.Hour})
	if err != nil {
		t.Fatal(err)
	}
	time.Sleep(time.Second + delay)
	w.mu.Lock()
	lagging.behind = true
	w.mu.Unlock()
	if err := leader.ask("POST", "/v1/config/abort", struct{}{}, nil); err != nil {
		t.Fatal(err)
	}
	want := []string{"ALARM: rolled back to version 1 of the cluster's configuration: " + leader.end(a.Version).Why}
	if got := lagging.eventsWith("rolled back to"); !slices.Equal(got, want) {
		t.Errorf("%s has recorded %q, want %q", lagging.name, got, want)
	}
}

// An unwritable disk does not leave a node on a version that was rolled back.
func TestNodeWithFullDiskStillRollsBack(t *testing.T) {
	play(t, 3, func(t *testing.T, w *world) {
		w.inForce(withMore())
		a, err := w.nodes[0].pushes(withMore("10.0.0.101/24"), versions.Options{Now: true, Confirm: time.Hour})
		if err != nil {
			t.Fatal(err)
		}
		time.Sleep(10 * time.Second)
		w.nodes[1].block()
		time.Sleep(30 * time.Second)
		if got := w.nodes[1].ActiveConfig(); got.Version != 2 {
			t.Errorf("lb2 rolled back alone and runs %+v", got)
		}
		if err := w.nodes[0].ask("POST", "/v1/config/abort", struct{}{}, nil); err != nil {
			t.Fatal(err, w.nodes[0].end(a.Version).Why)
		}
		if e := w.nodes[0].end(a.Version); e.Outcome != versions.Undone {
			t.Errorf("the outcome is %s", e.Outcome)
		}
		w.run(1)
		w.nodes[1].power(false)
		w.nodes[1].power(true)
		time.Sleep(time.Minute)
		w.run(1)
	})
}

// A version that is kept while a disk is full stays active on that node when the disk recovers.
func TestRecoveredDiskDoesNotRestorePreviousVersion(t *testing.T) {
	play(t, 3, func(t *testing.T, w *world) {
		w.inForce(withMore())
		n := w.nodes[1]
		a, err := w.nodes[0].pushes(withMore("10.0.0.101/24"), versions.Options{Now: true, Confirm: time.Hour})
		if err != nil {
			t.Fatal(err)
		}
		time.Sleep(10 * time.Second)
		n.block()
		if err := w.nodes[0].ask("POST", "/v1/config/confirm", struct{}{}, nil); err != nil {
			t.Fatal(err)
		}
		if e := w.nodes[0].end(a.Version); e.Outcome != versions.Kept {
			t.Errorf("the outcome is %s: %s", e.Outcome, e.Why)
		}
		time.Sleep(time.Minute)
		w.run(2)
		if err := os.RemoveAll(filepath.Join(n.dir, "config/journal.former.json")); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Minute)
		w.run(2)
		w.mu.Lock()
		defer w.mu.Unlock()
		if !slices.Equal(n.reloads, []uint64{0, 1, 2}) {
			t.Errorf("lb2 has run the versions %v", n.reloads)
		}
	})
}

func TestNodeDiesDuringPush(t *testing.T) {
	for at, name := range []string{"lb1", "lb2", "lb3"} {
		t.Run(name, func(t *testing.T) {
			play(t, 3, func(t *testing.T, w *world) {
				w.inForce(withMore())
				a, err := w.nodes[1].pushes(withMore("10.0.0.101/24"), versions.Options{Watch: 30 * time.Second})
				if err != nil {
					t.Fatal(err)
				}
				time.Sleep(10 * time.Second)
				w.nodes[at].power(false)
				if e := w.nodes[(at+1)%3].end(a.Version); e.Outcome != versions.Undone || !strings.HasPrefix(e.Why, name+" has become unreachable") && e.Why != name+" is unreachable" {
					t.Errorf("the outcome is %s: %s", e.Outcome, e.Why)
				}
				w.run(1)
				w.nodes[at].power(true)
				time.Sleep(time.Minute)
				w.run(1)
			})
		})
	}
}

// Right after a join, gossip may not show the backup yet.
func TestHandOverWaitsForTheMembersGossip(t *testing.T) {
	play(t, 2, func(t *testing.T, w *world) {
		n := w.nodes[0]
		snap := n.snapshot()
		arrives := time.Now().Add(3 * time.Second)
		late := &Pusher{host: lateGossip{n, arrives}}
		if members := late.currentMembers(t.Context(), &snap); !host.HasBackup(members, &snap.Instances[0]) {
			t.Errorf("no backup among %+v", members)
		}
	})
}

// lateGossip is a node that lacks the members' digests until they arrive.
type lateGossip struct {
	*node
	arrives time.Time
}

func (l lateGossip) Members() []mesh.Node {
	members := l.node.Members()
	for n := range members {
		if time.Now().Before(l.arrives) {
			members[n].Digest = mesh.Digest{}
		}
	}
	return members
}

func TestNodeHandsOverBeforeATrial(t *testing.T) {
	play(t, 2, func(t *testing.T, w *world) {
		n := w.nodes[0]
		began := time.Now()
		n.push.handOver(t.Context(), "has version 2 on trial", time.Minute)
		if time.Since(began) != handOverTime {
			t.Errorf("the node waited %s for the handover", time.Since(began))
		}
		x := n.snapshot().Instances[0]
		if gotOverride := n.wantOverride(&x); !gotOverride.Leaves() {
			t.Errorf("the override is %+v", gotOverride)
		}
		time.Sleep(2 * time.Minute)
		if gotOverride := n.wantOverride(&x); gotOverride.Leaves() {
			t.Error("the override never expires")
		}
		if n.push.takeBack(t.Context()); n.wantOverride != nil {
			t.Error("takeBack does not remove the override")
		}
	})
}

// A full disk rejects a push, and a disk that fills just afterwards is named as the cause. Such a
// node does not follow the log either.
func TestPushToAFullDisk(t *testing.T) {
	play(t, 3, func(t *testing.T, w *world) {
		w.inForce(withMore())
		full := func(is bool) {
			w.mu.Lock()
			defer w.mu.Unlock()
			w.nodes[2].full, w.nodes[2].behind = is, true
		}
		full(true)
		a, err := w.nodes[0].pushes(withMore("10.0.0.101/24"), versions.Options{})
		if err != nil || a.ID != "" || !strings.Contains(a.Checks[2].Error, "no space left") {
			t.Errorf("the push was accepted: %+v, %v", a, err)
		}
		full(false)
		if a, err = w.nodes[0].pushes(withMore("10.0.0.101/24"), versions.Options{Watch: 10 * time.Second}); err != nil || a.ID == "" {
			t.Fatal(a, err)
		}
		full(true)
		began := time.Now()
		if e := w.nodes[0].end(a.Version); !strings.HasPrefix(e.Why, "lb3: no space left") || time.Since(began) > time.Minute {
			t.Errorf("after %s the outcome is %s: %s", time.Since(began), e.Outcome, e.Why)
		}
	})
}

// If a node loses power while it validates a configuration, the push continues without it. If the
// mesh still sees a node but its port is filtered, the error names the node and the fix.
func TestNodeUnreachableDuringValidation(t *testing.T) {
	play(t, 3, func(t *testing.T, w *world) {
		dies := func(at time.Time) {
			w.mu.Lock()
			defer w.mu.Unlock()
			w.nodes[2].died = at
		}
		dies(time.Now().Add(time.Hour))
		a, err := w.nodes[0].pushes(withMore("10.0.0.101/24"), versions.Options{Now: true})
		if err != nil || a.ID != "" || !slices.ContainsFunc(a.Checks, func(c client.ConfigCheck) bool { return strings.Contains(c.Error, "--skip lb3") }) {
			t.Errorf("filtered: %+v, %v", a, err)
		}
		began := time.Now()
		dies(began)
		a, err = w.nodes[0].pushes(withMore("10.0.0.101/24"), versions.Options{Now: true})
		if err != nil || a.ID == "" || !slices.Equal(a.Away, []string{"lb3"}) || time.Since(began) > checkTime/2 {
			t.Errorf("after %s: %+v, %v", time.Since(began), a, err)
		}
	})
}

// The leader dies as a push starts, and the next leader accepts the push.
func TestPushOutlivesTheLeader(t *testing.T) {
	play(t, 3, func(t *testing.T, w *world) {
		w.mu.Lock()
		w.nodes[1].elects = true
		w.mu.Unlock()
		if a, err := w.nodes[1].pushes(withMore(), versions.Options{Now: true}); err != nil || a.ID == "" {
			t.Errorf("%+v, %v", a, err)
		}
	})
}
