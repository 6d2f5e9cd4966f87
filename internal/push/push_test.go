package push

import (
	"strings"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/daemon/client"
	"github.com/keepmesh/keepmesh/daemon/versions"
	"github.com/keepmesh/keepmesh/internal/push/rollout"
	"github.com/keepmesh/keepmesh/internal/util/clock"
	"github.com/keepmesh/keepmesh/lab/virtual"
)

// Pushing the same configuration again delivers the version to a node that was skipped.
func TestRepeatedPushIsNoOpOnlyIfAllNodesRunIt(t *testing.T) {
	runs := func(n uint64) client.ConfigReport { return client.ConfigReport{Runs: versions.Mark{Version: n}} }
	detached, silent := runs(0), runs(0)
	detached.Detached, silent.Silent = true, true
	for name, c := range map[string]struct {
		reports []client.ConfigReport
		want    bool
	}{
		"all run it":                  {[]client.ConfigReport{runs(4), runs(4)}, false},
		"one was left out":            {[]client.ConfigReport{runs(4), runs(3)}, true},
		"one still runs its own file": {[]client.ConfigReport{runs(4), runs(0)}, true},
		"detached, or away":           {[]client.ConfigReport{runs(4), detached, silent}, false},
	} {
		if got := lacks(c.reports, 4); got != c.want {
			t.Errorf("%s: %v", name, got)
		}
	}
}

// Operators were told the confirmation deadline, so a new leader must not restart it.
func TestTimeToConfirmOutlivesALeader(t *testing.T) {
	virtual.Test(t, testTimeToConfirmOutlivesALeader)
}

func testTimeToConfirmOutlivesALeader(t *testing.T) {
	for name, c := range map[string]struct {
		left   time.Duration // by the previous leader's clock
		undone bool          // half a minute later
	}{
		"nearly over": {20 * time.Second, true}, "over": {-time.Minute, true}, "just begun": {10 * time.Minute, false}, "another clock": {time.Hour, false},
	} {
		push := versions.Push{State: versions.Confirming, Deadline: time.Now().Add(c.left), Options: versions.Options{Confirm: 10 * time.Minute}, Nodes: []versions.Node{{Name: "a"}}}
		m := rollout.New(planOf(&push, []client.ConfigReport{{Node: "a"}}, (&Pusher{set: Settings{Now: clock.Now}}).confirmLeft(&push)), rollout.Confirming, "", 0)
		now := 30 * time.Second
		m.Step(now, rollout.Report{Node: "a", Asked: now, Runs: true})
		if undone := m.Why() != ""; undone != c.undone {
			t.Errorf("%s: undone is %v: %s", name, undone, m.Why())
		}
	}
}

// The leader's last report takes precedence over the local wall clock.
func TestTimeToConfirmIsElapsedTime(t *testing.T) {
	push := versions.Push{ID: "p", Deadline: time.Now().Add(-time.Hour), Options: versions.Options{Confirm: 10 * time.Minute}}
	c := Pusher{set: Settings{Now: clock.Now}}
	if left := c.confirmLeft(&push); left != 0 {
		t.Errorf("by the clock alone %s are left", left)
	}
	c.confirm.Store(&confirmation{"p", clock.Now().In(5 * time.Minute)})
	if left := c.confirmLeft(&push); left < 4*time.Minute || left > 5*time.Minute {
		t.Errorf("%s are left of five minutes", left)
	}
	push.ID = "another"
	if left := c.confirmLeft(&push); left != 0 {
		t.Errorf("another push has %s left", left)
	}
}

// Until the last node has switched, its old instance misses the holder's adverts.
func TestNodesSwitchTogetherAlthoughOneIsSlow(t *testing.T) {
	play(t, 3, func(t *testing.T, w *world) {
		w.inForce(withMore())
		slow := w.nodes[2]
		w.mu.Lock()
		slow.behind = true
		w.mu.Unlock()
		a, err := w.nodes[0].pushes(strings.Replace(withMore(), "id 51", "id 52", 1), versions.Options{Now: true})
		if err != nil {
			t.Fatal(err)
		}
		time.Sleep(1500 * time.Millisecond)
		for _, n := range w.nodes {
			if n.ActiveConfig().Version == a.Version {
				t.Errorf("%s has switched before %s has stored the version", n.name, slow.name)
			}
		}
		w.mu.Lock()
		slow.behind = false
		w.mu.Unlock()
		if e := w.nodes[0].end(a.Version); e.Outcome != versions.Kept {
			t.Errorf("the push was rolled back: %s", e.Why)
		}
		w.run(a.Version)
	})
}
