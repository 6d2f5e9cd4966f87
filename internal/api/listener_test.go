package api

import (
	"net/http"
	"net/http/httptest"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/config"
)

// Anonymous and malformed requests at http_listen get the right status code.
func TestMethodsOverTheNetwork(t *testing.T) {
	mux := http.NewServeMux()
	newServer(new(fakeNode)).networkRoutes(mux, &config.Mesh{DataDir: t.TempDir()}, nil)
	for request, want := range map[string]int{
		"POST /v1/status": http.StatusMethodNotAllowed, "GET /v1/nothing": http.StatusNotFound, "PUT /v1/kv?key=x": http.StatusForbidden,
		"GET /v1/kv?key=x": http.StatusForbidden, "GET /v1/vrids": http.StatusOK, "GET /v1/events?age=30": http.StatusBadRequest,
		"GET /v1/cluster/events?from=abc": http.StatusBadRequest, "GET /v1/events?age=zzz": http.StatusBadRequest,
		"GET /v1/events?aeg=10m": http.StatusBadRequest, "GET /v1/status?node=lb1": http.StatusBadRequest, "GET /v1/explain": http.StatusBadRequest,
		"GET /v1/events?age=10m&age=zzz": http.StatusBadRequest, "GET /v1/explain?what=a;b": http.StatusBadRequest,
	} {
		method, path, _ := strings.Cut(request, " ")
		w := httptest.NewRecorder()
		mux.ServeHTTP(w, httptest.NewRequest(method, path, nil))
		if w.Code != want {
			t.Errorf("%s gives %d, not %d: %s", request, w.Code, want, w.Body)
		}
		if reads := method == http.MethodGet; want == http.StatusForbidden && strings.Contains(w.Body.String(), "read-only") == reads {
			t.Errorf("%s is refused with %s", request, w.Body)
		}
	}
}

// awaitOpen waits until a listener has opened its port. Otherwise that could happen during a later test
// that replaces sockets.Listen.
func awaitOpen(t *testing.T, l *Listener) {
	t.Helper()
	for deadline := time.Now().Add(time.Minute); time.Now().Before(deadline); time.Sleep(time.Millisecond) {
		if _, err := os.Stat(l.addressFile); err == nil {
			return
		}
	}
	t.Fatal("the listener has not opened its port")
}

func TestTokensComeFromTheConfiguredDataDir(t *testing.T) {
	cfg := &config.Mesh{DataDir: t.TempDir(), HTTPListen: netip.MustParseAddrPort("127.0.0.1:0")}
	if err := os.WriteFile(filepath.Join(cfg.DataDir, tokensFile), []byte("read 0123456789abcdef wall\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	l := newServer(new(fakeNode)).Listen(cfg, t.TempDir())
	defer l.Close()
	awaitOpen(t, l)
	if l.server.IdleTimeout == 0 {
		t.Error("idle connections never time out")
	}
	for token, want := range map[string]int{"": http.StatusUnauthorized, "0123456789abcdef": http.StatusOK} {
		w, r := httptest.NewRecorder(), httptest.NewRequest(http.MethodGet, "http://localhost/v1/vrids", nil)
		r.Header.Set("Authorization", "Bearer "+token)
		if l.server.Handler.ServeHTTP(w, r); w.Code != want {
			t.Errorf("with the token %q: %d, %d expected", token, w.Code, want)
		}
	}
}
