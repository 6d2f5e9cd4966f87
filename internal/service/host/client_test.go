package host

import (
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"sync"
	"sync/atomic"
	"testing"
)

// A host that has lost power resets the connections that other nodes have kept open.
func TestOnlyIdempotentRequestIsRetriedOnStaleConnection(t *testing.T) {
	for isRetried, do := range map[bool]func(context.Context, http.RoundTripper, string, string, any, any) error{false: Do, true: DoIdempotent} {
		var seen sync.Map
		var requests atomic.Int32
		s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			requests.Add(1)
			_, _ = io.Copy(io.Discard, r.Body)
			if _, isKept := seen.LoadOrStore(r.RemoteAddr, true); !isKept {
				_, _ = io.WriteString(w, "{}")
				return
			}
			c, _, err := w.(http.Hijacker).Hijack()
			if err != nil {
				t.Error(err)
				return
			}
			_ = c.(*net.TCPConn).SetLinger(0)
			c.Close()
		}))
		send := func() error {
			return do(t.Context(), s.Client().Transport, s.Listener.Addr().String(), "/", struct{}{}, &struct{}{})
		}
		if err := send(); err != nil {
			t.Fatal(err)
		}
		if err := send(); (err == nil) != isRetried || (requests.Load() == 3) != isRetried {
			t.Errorf("got %d requests and the error %v; want a retry: %t", requests.Load(), err, isRetried)
		}
		s.Close()
	}
}

func TestFailureIsNoUnknownRoute(t *testing.T) {
	mux := http.NewServeMux()
	mux.HandleFunc("/known", func(w http.ResponseWriter, _ *http.Request) {
		Refuse(w, http.StatusBadGateway, errors.New("it failed"))
	})
	for path, want := range map[string]bool{"/known": false, "/unknown": true} {
		w := httptest.NewRecorder()
		mux.ServeHTTP(w, httptest.NewRequest(http.MethodPost, path, nil))
		if err := ReadResponse(w.Code, w.Body, nil); err == nil || errors.Is(err, ErrUnknownRoute) != want {
			t.Errorf("%s: %v", path, err)
		}
	}
}
