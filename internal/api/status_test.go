package api

import (
	"context"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/daemon/client"
	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/internal/diagnose"
	"github.com/keepmesh/keepmesh/internal/service/host"
)

// stuck is a client that reads nothing until it is released.
type stuck struct {
	http.ResponseWriter
	reached, let chan struct{}
}

func (s stuck) Write(b []byte) (int, error) {
	close(s.reached)
	<-s.let
	return len(b), nil
}

func TestSlowStatusClientBlocksNoOther(t *testing.T) {
	s := newServer(new(fakeNode))
	s.cache.last = &cachedStatus{at: time.Now().Add(time.Hour), json: func() ([]byte, error) { return []byte("{}"), nil }}
	slow := stuck{httptest.NewRecorder(), make(chan struct{}), make(chan struct{})}
	defer close(slow.let)
	asked := httptest.NewRequest(http.MethodGet, "/v1/status", nil)
	go s.serveCachedStatus(slow, asked)
	<-slow.reached
	served := make(chan string, 1)
	go func() {
		w := httptest.NewRecorder()
		s.serveCachedStatus(w, asked)
		served <- w.Body.String()
	}()
	select {
	case got := <-served:
		if got != "{}" {
			t.Errorf("got %q", got)
		}
	case <-time.After(time.Minute):
		t.Error("the next reader waits for the first")
	}
}

// busyCluster is a node whose peer replies only within the long timeouts.
type busyCluster struct{ fakeNode }

func (*busyCluster) Status(ctx context.Context) status.Status {
	peer := status.Peer{Node: "n2", State: string(ipc.Backup), Live: host.HasLongTimeouts(ctx)}
	return status.Status{
		Node: "n1", Members: []status.Member{{Name: "n2", Status: status.MemberAlive}},
		Instances: []status.Instance{{Name: "VI_1", State: string(ipc.Master), Peers: []status.Peer{peer}}},
	}
}

func TestOnlyADecisionWaitsForABusyNode(t *testing.T) {
	s := newServer(new(fakeNode))
	s.node = new(busyCluster)
	runDir := t.TempDir()
	socket, err := ListenSocket(runDir)
	if err != nil {
		t.Fatal(err)
	}
	defer socket.Close()
	socket.Serve(s)
	c := client.New(runDir)
	if shown, err := c.Status(t.Context()); err != nil || shown.Answers("n2") {
		t.Errorf("Status has waited for n2, or failed: %v", err)
	}
	if decided, err := c.StatusForDecision(t.Context()); err != nil || !decided.Answers("n2") {
		t.Errorf("StatusForDecision lacks the report of n2, or failed: %v", err)
	}
}

// countingListener returns the handler of http_listen, and the number of collections for its cache.
func countingListener(t *testing.T, tokens string) (http.Handler, *int) {
	s, dir, collections := newServer(new(fakeNode)), t.TempDir(), 0
	s.addRoutes = func(mux *http.ServeMux) {
		mux.HandleFunc("POST /v1/failover", func(http.ResponseWriter, *http.Request) {})
	}
	s.cache = NewStatusCache(func(context.Context) diagnose.Input {
		collections++
		return diagnose.Input{}
	})
	if tokens != "" {
		writeTokens(t, dir, tokens)
	}
	return listening(s, config.Mesh{DataDir: dir}), &collections
}

func TestOnlyAnAuthenticatedDecisionBypassesTheCache(t *testing.T) {
	for tokens, wantsCache := range map[string]bool{"": true, threeTokens: false} {
		h, _ := countingListener(t, tokens)
		w, r := httptest.NewRecorder(), httptest.NewRequest(http.MethodGet, "http://localhost/v1/status", nil)
		r.Header.Set("Authorization", "Bearer "+tokenOf(mayRead))
		r.Header.Set("Prefer", "wait=15")
		h.ServeHTTP(w, r)
		if isCached := w.Body.String() == "{}"; w.Code != http.StatusOK || isCached != wantsCache {
			t.Errorf("with the tokens %q: %d %s", tokens, w.Code, w.Body)
		}
	}
}

func TestWriteDropsTheCachedStatus(t *testing.T) {
	h, collections := countingListener(t, threeTokens)
	for _, step := range []struct {
		granted right
		want    int
	}{{mayRead, 0}, {mayOperate, 1}} { // the first write is refused
		codeOf(h, "POST /v1/failover", tokenOf(step.granted))
		codeOf(h, "GET /v1/status", tokenOf(mayRead))
		if *collections != step.want {
			t.Errorf("%d collections after a write with the right %s, want %d", *collections, step.granted, step.want)
		}
	}
}
