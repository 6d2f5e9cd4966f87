package virtual

import (
	"net"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/keepmesh/keepmesh/internal/util/sockets"
)

// NewServer starts an HTTP server on 127.0.0.1, with TLS if secure is set. Inside Test it listens on
// the test's network, and otherwise on the kernel's. The caller closes it.
func NewServer(t testing.TB, handler http.Handler, secure bool) *httptest.Server {
	t.Helper()
	listener, err := sockets.Listen(t.Context(), new(net.ListenConfig), "tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	server := &httptest.Server{Listener: listener, Config: &http.Server{Handler: handler}}
	if secure {
		server.StartTLS()
	} else {
		server.Start()
	}
	return server
}
