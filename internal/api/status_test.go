package api

import (
	"context"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/daemon/client"
	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/daemon/status"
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
