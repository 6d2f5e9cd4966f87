package operator

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/daemon/client"
	"github.com/keepmesh/keepmesh/daemon/status"
)

func (n *node) maintenance(want client.Maintenance) (client.Maintained, error) {
	want.By = "root on " + n.name
	return n.op.maintain(context.Background(), &want)
}

func TestMaintenanceHandsAddressesOver(t *testing.T) {
	play(t, []int{200, 100}, func(w *world) {
		lb1 := w.node("lb1")
		lb1.reals.has = []string{"10.0.0.1"}
		out, err := lb1.maintenance(client.Maintenance{On: true, For: time.Hour, Reason: "new kernel", Drain: true})
		if err != nil || len(out.Done) != 1 || out.Done[0].To != "lb2" || out.Maintenance.Reason != "new kernel" {
			t.Fatalf("%+v, %v", out, err)
		}
		const during = "lb1 BACKUP 1 maintained drained [10.0.0.1], lb2 MASTER 100"
		if got := w.summary(); got != during {
			t.Error(got)
		}
		// Changing the reason keeps the drains, and they still end with the maintenance.
		if _, err := lb1.maintenance(client.Maintenance{On: true, Reason: "another disk"}); err != nil {
			t.Fatal(err)
		}
		// The maintenance survives a restart.
		lb1.op.Close()
		lb1.start()
		w.calm()
		if got := w.summary(); got != during {
			t.Error(got)
		}
		for _, idle := range []bool{false, true} {
			if out, err := lb1.maintenance(client.Maintenance{}); err != nil || out.Idle != idle {
				t.Errorf("%+v, %v", out, err)
			}
		}
		w.calm()
		if got := w.summary(); got != "lb1 MASTER 200, lb2 BACKUP 100" {
			t.Error(got)
		}
	})
}

// An address that the cloud provider does not move stays, unless forced. The maintenance and its
// duration start when the provider has responded.
func TestMaintenanceWaitsForTheProvider(t *testing.T) {
	for _, c := range []struct {
		refused, force bool
		want           string
	}{
		{false, false, "lb1 BACKUP 1 maintained drained [10.0.0.1], lb2 MASTER 100"},
		{true, false, "lb1 MASTER 200, lb2 BACKUP 100"},
		{true, true, "lb1 BACKUP 1 maintained drained [10.0.0.1], lb2 MASTER 100"},
	} {
		play(t, []int{200, 100}, func(w *world) {
			lb1 := w.node("lb1")
			lb1.reals.has = []string{"10.0.0.1"}
			w.change(func() {
				w.cloud = func() error {
					time.Sleep(time.Minute)
					if m, _ := lb1.op.Now(); m != nil || len(lb1.reals.drained) > 0 {
						t.Errorf("%+v: during the move the maintenance is %+v, and %q are drained", c, m, lb1.reals.drained)
					}
					if c.refused {
						return errors.New("no right to move it")
					}
					return nil
				}
			})
			out, err := lb1.maintenance(client.Maintenance{On: true, Force: c.force, Drain: true, For: time.Minute})
			if stays := c.refused && !c.force; stays != (err != nil) || stays && !strings.Contains(err.Error(), "no right to move it; --force enters") || len(out.Done) == 1 == stays {
				t.Errorf("%+v: got %+v, %v", c, out, err)
			}
			if len(out.Done) == 1 && (!out.Done[0].Reached.IsZero() || strings.Contains(out.Done[0].Problem, "not moved it yet") != c.refused) {
				t.Errorf("%+v: the move is reported as %+v", c, out.Done[0])
			}
			w.calm()
			if got := w.summary(); got != c.want {
				t.Errorf("%+v: %s", c, got)
			}
		})
	}
}

// A reload may remove an instance while its provider moves it.
func TestInstanceRemovedDuringProviderMove(t *testing.T) {
	play(t, []int{200, 100}, func(w *world) {
		lb1 := w.node("lb1")
		w.change(func() {
			w.cloud = func() error {
				w.change(func() { lb1.removed = true })
				return nil
			}
		})
		if out, err := lb1.maintenance(client.Maintenance{On: true}); err != nil || len(out.Done) != 1 || strings.Contains(out.Done[0].Problem, "not moved it yet") {
			t.Errorf("%+v, %v", out, err)
		}
		w.calm()
	})
}

func TestTheLastNodeNeedsForceAndHoldsNothingIfStrict(t *testing.T) {
	play(t, []int{255}, func(w *world) {
		lb1 := w.node("lb1")
		if _, err := lb1.maintenance(client.Maintenance{On: true}); err == nil || !strings.Contains(err.Error(), "--force") {
			t.Error(err)
		}
		if _, err := lb1.maintenance(client.Maintenance{On: true, Reason: strings.Repeat("x", maxReason+1)}); err == nil || !strings.Contains(err.Error(), "shorten it") {
			t.Error(err)
		}
		if _, err := lb1.maintenance(client.Maintenance{On: true, Force: true, Strict: true, For: time.Minute}); err != nil {
			t.Error(err)
		}
		if got := w.summary(); got != "lb1 FAULT 255 maintained" {
			t.Error(got)
		}
		w.calm()
		w.calm()
		if got := fmt.Sprint(w.summary(), lb1.events); !strings.HasPrefix(got, "lb1 MASTER 255[") || !strings.Contains(got, "maintenance expired") {
			t.Error(got)
		}
	})
}

// After any fault, the node is either fully in maintenance or not at all.
func TestMaintenanceIsAtomic(t *testing.T) {
	const before = "lb1 MASTER 200, lb2 BACKUP 100"
	for name, fail := range map[string]func(*node) (undoFault func()){
		"load balancing": func(n *node) func() {
			n.reals.fail(errors.New("no room"), nil)
			return func() { n.reals.fail(nil, nil) }
		},
		"the vrrp process":   func(n *node) func() { n.w.change(func() { n.hung = true }); return func() { n.hung = false } },
		"the disk afterward": func(n *node) func() { n.reals.fail(errors.New("no room"), n.fill); return n.room },
	} {
		play(t, []int{200, 100}, func(w *world) {
			lb1 := w.node("lb1")
			lb1.reals.has = []string{"10.0.0.1"}
			undoFault := fail(lb1)
			_, err := lb1.maintenance(client.Maintenance{On: true, Drain: true})
			if err == nil {
				t.Errorf("%s: no error", name)
				return
			}
			w.mu.Lock()
			undoFault()
			w.mu.Unlock()
			lb1.reals.fail(nil, nil)
			w.calm()
			if got := w.summary(); got != before {
				t.Errorf("%s: %v\n%s", name, err, got)
			}
		})
		// Ending the maintenance is atomic too.
		play(t, []int{200, 100}, func(w *world) {
			lb1 := w.node("lb1")
			lb1.reals.has = []string{"10.0.0.1"}
			if _, err := lb1.maintenance(client.Maintenance{On: true, Drain: true}); err != nil {
				t.Fatal(err)
			}
			if name == "the disk afterward" {
				return
			}
			undoFault := fail(lb1)
			_, err := lb1.maintenance(client.Maintenance{})
			w.mu.Lock()
			undoFault()
			w.mu.Unlock()
			w.calm()
			if got := w.summary(); got != before {
				t.Errorf("ending, %s: %v\n%s", name, err, got)
			}
		})
	}
}

// Retrying cannot remove a directory from the place of the file.
func TestMaintenanceIsRefusedIfItsFileIsBlocked(t *testing.T) {
	play(t, []int{200, 100}, func(w *world) {
		lb1 := w.node("lb1")
		file := filepath.Join(lb1.dir, fileName)
		_ = os.Remove(file)
		if err := os.MkdirAll(filepath.Join(file, "other"), 0o700); err != nil {
			t.Fatal(err)
		}
		_, err := lb1.maintenance(client.Maintenance{On: true})
		w.calm()
		if got := w.summary(); err == nil || got != "lb1 MASTER 200, lb2 BACKUP 100" {
			t.Errorf("%v: %s", err, got)
		}
	})
}

func TestMaintenanceWorksWithoutTheDisk(t *testing.T) {
	play(t, []int{200, 100}, func(w *world) {
		lb1 := w.node("lb1")
		restartsWith := func(want string) {
			t.Helper()
			lb1.op.Close()
			lb1.start()
			w.calm()
			if got := w.summary(); got != want {
				t.Errorf("after a restart: %s, want %s", got, want)
			}
		}
		const during = "lb1 BACKUP 1 maintained, lb2 MASTER 100"
		lb1.fill()
		if out, err := lb1.maintenance(client.Maintenance{On: true}); err != nil || !strings.Contains(out.Unsaved, "reboot") {
			t.Fatalf("%+v, %v", out, err)
		}
		restartsWith(during)
		lb1.room()
		time.Sleep(2 * retryDelay)
		if _, err := os.Stat(filepath.Join(lb1.dir, spareFileName)); err == nil || lb1.op.Unsaved() != "" {
			t.Errorf("the state is not saved: %s", lb1.op.Unsaved())
		}
		restartsWith(during)
		lb1.fill()
		if out, err := lb1.maintenance(client.Maintenance{}); err != nil || out.Unsaved == "" {
			t.Fatalf("%+v, %v", out, err)
		}
		restartsWith("lb1 MASTER 200, lb2 BACKUP 100")
	})
}

// Durations are unaffected by wall clock steps and by restarts of the process.
func TestDurationsIgnoreClockSteps(t *testing.T) {
	for _, step := range []time.Duration{-24 * time.Hour, 20 * time.Minute} {
		for _, again := range []bool{false, true} {
			play(t, []int{200, 150, 100}, func(w *world) {
				w.change(func() { w.node("lb3").nopreempt = true })
				if _, err := w.node("lb1").maintenance(client.Maintenance{On: true, For: time.Hour}); err != nil {
					t.Fatal(err)
				}
				if _, err := w.node("lb1").failover(client.Failover{To: "lb3", Hold: time.Hour}); err != nil {
					t.Fatal(err)
				}
				w.mu.Lock()
				w.ahead = step
				w.mu.Unlock()
				if again {
					for _, n := range w.nodes {
						n.op.Close()
						n.start()
					}
				}
				time.Sleep(55 * time.Minute)
				if got := w.summary(); got != "lb1 BACKUP 1 maintained, lb2 BACKUP 150, lb3 MASTER 201 held" {
					t.Errorf("%s, restart %v: after 55 minutes %s", step, again, got)
				}
				m, holds := w.node("lb1").op.Now()
				if left := m.Until.Sub(w.clock().Wall); len(holds) > 0 || left < 4*time.Minute || left > 6*time.Minute {
					t.Errorf("%s, restart %v: %s left", step, again, left)
				}
				time.Sleep(6 * time.Minute)
				if got := w.summary(); got != "lb1 MASTER 200, lb2 BACKUP 150, lb3 BACKUP 100" {
					t.Errorf("%s, restart %v: after 61 minutes %s", step, again, got)
				}
			})
		}
	}
}

// After a reboot the wall clock may be unset. A maintenance of an hour must not end at once.
func TestAMaintenanceOutlivesARebootWithoutAClock(t *testing.T) {
	play(t, []int{200, 100}, func(w *world) {
		if _, err := w.node("lb1").maintenance(client.Maintenance{On: true, For: time.Hour}); err != nil {
			t.Fatal(err)
		}
		w.node("lb1").op.Close()
		w.mu.Lock()
		w.boot, w.ahead = "two", -30*365*24*time.Hour
		w.mu.Unlock()
		w.node("lb1").start()
		w.calm()
		if got := w.summary(); got != "lb1 BACKUP 1 maintained, lb2 MASTER 100" {
			t.Error(got)
		}
	})
}

// The state file of a previous release is loaded.
func TestStateFileOfPreviousReleaseIsLoaded(t *testing.T) {
	play(t, []int{200, 100}, func(w *world) {
		lb1 := w.node("lb1")
		lb1.op.Close()
		now := w.clock().Wall
		text := fmt.Sprintf(`{"maintenance": {"node": "lb1", "since": %q, "until": %q, "reason": "new kernel", "drained": ["10.0.0.1"]},
			"holds": {"VI_9": {"node": "lb1", "instance": "VI_9", "amount": 7, "since": %[1]q, "until": %[2]q, "by": "root"}}}`,
			now.Add(-time.Minute).Format(time.RFC3339Nano), now.Add(time.Hour).Format(time.RFC3339Nano))
		if err := os.WriteFile(filepath.Join(lb1.dir, fileName), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		lb1.start()
		m, holds := lb1.op.Now()
		if m == nil || m.Reason != "new kernel" || !slices.Equal(m.Drained, []string{"10.0.0.1"}) || len(holds) != 1 || holds[0].Amount != 7 {
			t.Errorf("%+v, %+v", m, holds)
		}
		time.Sleep(2 * time.Hour)
		w.calm()
		if got := w.summary(); got != "lb1 MASTER 200, lb2 BACKUP 100" {
			t.Error(got)
		}
	})
}

// A node that joins a mesh while it runs uses data_dir at its next startup. State from an earlier
// run in that directory applies if the current run has none.
func TestTheStateMovesWithTheNode(t *testing.T) {
	play(t, []int{200, 100}, func(w *world) {
		lb1, data := w.node("lb1"), filepath.Join(t.TempDir(), "data")
		previous := lb1.dir
		if _, err := lb1.maintenance(client.Maintenance{On: true, Reason: "new kernel"}); err != nil {
			t.Fatal(err)
		}
		move := func(dir string) {
			if err := lb1.op.Open("lb1", dir, dir); err != nil {
				t.Fatal(err)
			}
			w.calm()
		}
		move(data)
		if _, err := os.Stat(filepath.Join(previous, fileName)); err == nil {
			t.Error("the previous file still exists")
		}
		lb1.op.Close()
		lb1.dir = previous
		lb1.start()
		if m, _ := lb1.op.Now(); m != nil {
			t.Errorf("the node starts with %+v", m)
		}
		move(data)
		if got := w.summary(); got != "lb1 BACKUP 1 maintained, lb2 MASTER 100" {
			t.Error(got)
		}
		lb1.op.Close()
		if err := os.WriteFile(filepath.Join(data, fileName), []byte("{"), 0o600); err != nil {
			t.Fatal(err)
		}
		o := New(lb1, Settings{Last: lb1.last})
		if err := o.Open("lb1", data, data); err == nil || !strings.Contains(err.Error(), "remove the file") {
			t.Error(err)
		}
		lb1.op = o
	})
}

// An instance whose vrrp process has not replied counts as held, because there may be no other node
// to take it.
func TestInstanceInUnknownStateCountsAsHeld(t *testing.T) {
	s := &status.Status{Instances: []status.Instance{{Name: "a", State: "MASTER"}, {Name: "b", State: "UNKNOWN"}, {Name: "c", State: "BACKUP"}}}
	if got, err := heldHere(s, true); err != nil || !slices.Equal(got, []string{"a", "b"}) {
		t.Errorf("%v, %v", got, err)
	}
}

// A maintenance request for a node that has just died fails quickly.
func TestMaintenanceOfADeadNodeIsRefused(t *testing.T) {
	play(t, []int{200, 100}, func(w *world) {
		w.node("lb2").gone = true
		ctx, cancel := context.WithTimeout(context.Background(), orderTime)
		defer cancel()
		people := http.NewServeMux()
		w.node("lb1").op.Routes(people)
		rec := httptest.NewRecorder()
		people.ServeHTTP(rec, httptest.NewRequestWithContext(ctx, http.MethodPost, "/v1/maintenance", strings.NewReader(`{"on":true,"node":"lb2"}`)))
		if rec.Code != http.StatusGatewayTimeout || ctx.Err() != nil || !strings.Contains(rec.Body.String(), "lb2 does not answer") {
			t.Errorf("%d %s, %v", rec.Code, rec.Body, ctx.Err())
		}
	})
}
