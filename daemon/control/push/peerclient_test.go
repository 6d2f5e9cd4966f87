package push

import (
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"testing"
)

// A host that has lost power resets the connections that other nodes have kept open.
func TestRequestIsRetriedOnStaleConnection(t *testing.T) {
	seen := map[string]bool{}
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !seen[r.RemoteAddr] {
			seen[r.RemoteAddr] = true
			_, _ = io.Copy(io.Discard, r.Body)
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
	defer s.Close()
	a := &peerClient{http: s.Client()}
	for range 2 {
		if err := a.post(t.Context(), s.URL, []byte("{}"), &struct{}{}); err != nil {
			t.Error(err)
		}
	}
	if len(seen) != 2 {
		t.Errorf("%d connections, want a second one", len(seen))
	}
}
