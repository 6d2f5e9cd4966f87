package api

import (
	"net/http"
	"net/http/httptest"
	"testing"
	"time"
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
