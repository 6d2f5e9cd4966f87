package track

import (
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/checks/probe"
)

// scripted serves one status for each value that is sent, and otherwise hangs.
func scripted(t *testing.T) (*probe.EndpointConfig, chan<- int) {
	t.Helper()
	statuses := make(chan int)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		select {
		case status := <-statuses:
			w.WriteHeader(status)
		case <-r.Context().Done():
		}
	}))
	t.Cleanup(server.Close)
	return &probe.EndpointConfig{URL: server.URL}, statuses
}

func TestURLCheckCountsLikeAScript(t *testing.T) {
	url, statuses := scripted(t)
	f := newFixture(t)
	cfg := ScriptConfig{ID: "a", URL: url, Interval: 10 * time.Millisecond, Timeout: time.Hour, Rise: 2, Fall: 2, InitFail: true}
	f.Apply([]ScriptConfig{cfg})
	statuses <- 200
	f.want(t, "a up=false status 200, 1 of 2 required successes (init_fail)")
	statuses <- 200
	f.want(t, "a up=true status 200, 2 successes in a row")
	statuses <- 500

	cfg.URL = &probe.EndpointConfig{URL: url.URL} // a reload without a change keeps the count
	f.Apply([]ScriptConfig{cfg})
	statuses <- 503
	f.want(t, "a up=false status 503, 2 failures in a row")
	statuses <- 503
	statuses <- 404
	f.want(t, "a up=false status 404")

	f.mu.Lock()
	f.scripts["a"].reported.at = time.Now().Add(time.Hour) // so that the gap cannot pass
	f.mu.Unlock()
	statuses <- 500
	statuses <- 200
	statuses <- 200
	f.want(t, "a up=true status 200, 2 successes in a row")
}

func TestOverdueURLCheckIsNotSkipped(t *testing.T) {
	url, statuses := scripted(t)
	f := newFixture(t)
	f.Apply([]ScriptConfig{{ID: "a", URL: url, Interval: time.Hour}})
	f.mu.Lock()
	f.startURLLocked(f.scripts["a"]) // as the timer would
	f.mu.Unlock()
	statuses <- 200
	f.want(t, "a up=true status 200, first run")
	go func() { statuses <- 503 }()
	f.want(t, "a up=false status 503")
}

func TestURLCheckTimesOutAfterItsInterval(t *testing.T) {
	url, _ := scripted(t)
	f := newFixture(t)
	f.Apply([]ScriptConfig{{ID: "a", URL: url, Interval: 300 * time.Millisecond}})
	got := f.next(t)
	// On a busy machine, the time may already run out while the check connects.
	if got != "a up=false timed out after 0.3 s without a response, first run" && got != "a up=false connection timed out after 0.3 s, first run" {
		t.Errorf("got event %q, want a timeout after 0.3 s", got)
	}
}
