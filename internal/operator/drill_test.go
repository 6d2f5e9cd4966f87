package operator

import (
	"context"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/daemon/client"
	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/internal/lan"
)

func TestADrillMeasuresTheTakeoverAndTheReturn(t *testing.T) {
	play(t, []int{200, 150, 100}, func(w *world) {
		drill := func(way string) (client.Drilled, error) {
			return w.node("lb3").op.drill(context.Background(), &client.Drill{What: "VI_1", Way: way, By: "root"})
		}
		if _, err := drill("sideways"); err == nil || !strings.Contains(err.Error(), "frozen or killed") {
			t.Error(err)
		}
		w.change(func() {
			w.fault = func(_ int, c call) fault {
				if c.path == "/v1/node/fail" {
					return lost
				}
				return none
			}
		})
		if _, err := drill(client.Frozen); err == nil || w.summary() != "lb1 MASTER 200, lb2 BACKUP 150, lb3 BACKUP 100" {
			t.Errorf("%v: %s", err, w.summary())
		}
		w.change(func() { w.fault = nil })
		out, err := drill(client.Frozen)
		if err != nil || out.From != "lb1" || out.To != "lb2" || out.Back == nil || out.Back.To != "lb1" || out.Reached.Before(out.Released) || w.node("lb1").failed == nil {
			t.Errorf("%+v, %v", out, err)
		}
	})
}

// A backup that only hears another holder has no transition, so nothing refreshes its cached snapshot.
func TestDrillSeesATakeoverByAnotherRouter(t *testing.T) {
	play(t, []int{200, 150, 100}, func(w *world) {
		watcher := w.node("lb2")
		cached, _ := watcher.last()
		watcher.op.set.Last = func() (ipc.Snapshot, <-chan struct{}) { return cached, nil }
		r := rehearsing{
			o: watcher.op, order: &rehearsal{Instance: "VI_1", Holder: "lb1"}, out: new(client.Drilled),
			w: &lan.Watch{Announced: time.Now()}, usual: w.node("lb1").source(),
		}
		w.change(func() {
			w.node("lb1").become("BACKUP")
			w.node("lb3").become("MASTER")
		})
		isDone, err := r.takenOver(w.t.Context())
		if want := watcher.op.nameOf(w.node("lb3").source()); err != nil || !isDone || r.out.To != want {
			t.Errorf("got %t, %v and the successor %q, want %q", isDone, err, r.out.To, want)
		}
	})
}

// The status code separates client errors, such as a misspelt name, from unreachable nodes.
func TestRouteStatusCodes(t *testing.T) {
	play(t, []int{200, 150, 100}, func(w *world) {
		w.change(func() { w.node("lb3").off = true })
		mux := http.NewServeMux()
		w.node("lb1").op.Routes(mux)
		for _, c := range []struct {
			path, body string
			code       int
		}{
			{"/v1/maintenance", `{"node": "lb9", "on": true}`, http.StatusNotFound},
			{"/v1/maintenance", `{"node": "lb3", "on": true}`, http.StatusGatewayTimeout},
			{"/v1/maintenance", `{"node": "lb2", "on": "yes"}`, http.StatusBadRequest},
			{"/v1/failover", `{"what": "VI_1", "to": "lb9"}`, http.StatusNotFound},
			{"/v1/failover", `{"what": "VI_1", "to": "lb3"}`, http.StatusGatewayTimeout},
			{"/v1/failover", `{"what": "VI_1", "to": "lb1"}`, http.StatusConflict},
			{"/v1/failover", `{"what": "VI_1", "dry_run": true}`, http.StatusOK},
			{"/v1/failover", `{"plan": "unheard"}`, http.StatusConflict},
			{"/v1/drill", `{"what": "VI_1", "way": "sideways"}`, http.StatusBadRequest},
			{"/v1/drill", `{"what": "VI_9", "way": "frozen"}`, http.StatusConflict},
			{"/v1/drill", `{"what": "VI_1", "way": "killed"}`, http.StatusOK},
			{"/v1/failover", `{"what": "VI_1"}`, http.StatusOK},
			{"/v1/maintenance", `{"on": true}`, http.StatusOK},
		} {
			rec := httptest.NewRecorder()
			mux.ServeHTTP(rec, httptest.NewRequest(http.MethodPost, c.path, strings.NewReader(c.body)))
			if rec.Code != c.code {
				t.Errorf("%s %s: %d, %s", c.path, c.body, rec.Code, rec.Body)
			}
			time.Sleep(10 * advert)
		}
	})
}

// A node that was down does not know that its address has been moved again meanwhile.
func TestReturningNodeDropsSupersededOverride(t *testing.T) {
	play(t, []int{200, 150, 100}, func(w *world) {
		lb2 := w.node("lb2")
		if _, err := w.node("lb1").failover(client.Failover{To: "lb2"}); err != nil {
			t.Fatal(err)
		}
		w.mu.Lock()
		lb2.off = true
		lb2.become("BACKUP")
		w.mu.Unlock()
		w.calm()
		if _, err := w.node("lb1").failover(client.Failover{To: "lb3"}); err != nil {
			t.Fatal(err)
		}
		w.calm()
		w.mu.Lock()
		lb2.off = false
		w.mu.Unlock()
		w.node("lb3").op.Returned("lb2")
		w.calm()
		if got := w.summary(); got != "lb1 BACKUP 200, lb2 BACKUP 150, lb3 MASTER 201 held" {
			t.Error(got)
		}
	})
}

func TestFrozenHolderWithoutALeaseIsReplacedByTheTimer(t *testing.T) {
	for policy, want := range map[string]time.Duration{"availability": 0, "quorum": 250 * time.Millisecond} {
		i := &status.Instance{Fencing: status.Fencing{Policy: policy}, Replaced: &status.Replaced{WithinMS: 250}}
		if got := predictedTime(i, client.Frozen); got != want {
			t.Errorf("%s: got a prediction of %s, want %s", policy, got, want)
		}
	}
}
