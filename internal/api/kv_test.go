package api

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"

	"github.com/keepmesh/keepmesh/consensus"
	"github.com/keepmesh/keepmesh/internal/service/host"
	"github.com/keepmesh/keepmesh/internal/service/hosttest"
)

// kvServer serves the KV API as the daemon does, including preconditions.
func kvServer() func(method, path, body string, header ...string) *httptest.ResponseRecorder {
	return serveKV(hosttest.NewStore())
}

func serveKV(kv host.Store) func(method, path, body string, header ...string) *httptest.ResponseRecorder {
	v := &kvHandler{kv: kv, explain: func(err error, _, _ string) error { return err }}
	mux := http.NewServeMux()
	mux.HandleFunc("GET /v1/kv", v.getValue)
	mux.HandleFunc("PUT /v1/kv", v.putValue)
	mux.HandleFunc("DELETE /v1/kv", v.deleteValue)
	handler := new(Server).checkPreconditions(mux)
	return func(method, path, body string, header ...string) *httptest.ResponseRecorder {
		w, r := httptest.NewRecorder(), httptest.NewRequest(method, path, strings.NewReader(body))
		for n := 0; n < len(header); n += 2 {
			r.Header.Add(header[n], header[n+1])
		}
		handler.ServeHTTP(w, r)
		return w
	}
}

// RFC 9110, sections 13.1.1 and 13.1.2.
func TestKVPreconditions(t *testing.T) {
	ask := kvServer()
	for n, x := range []struct {
		method, header, value string
		want                  int
	}{
		{"PUT", "If-Match", "*", 412}, // the key does not exist yet
		{"DELETE", "If-Match", "*", 412},
		{"PUT", "If-Match", `"value-1"`, 412},
		{"PUT", "If-None-Match", `"value-1"`, 200}, // value-1
		{"PUT", "If-None-Match", "*", 412},
		{"DELETE", "If-None-Match", "*", 412},
		{"PUT", "If-None-Match", `"value-9", W/"value-1"`, 412},
		{"GET", "If-None-Match", `"value-1"`, 304},
		{"GET", "If-None-Match", `"value-2"`, 200},
		{"GET", "If-Match", `"value-2", W/"value-1"`, 412},
		{"GET", "If-Match", `"value-1"`, 200},
		{"GET", "If-Match", "*", 200},
		{"PUT", "If-Match", `W/"value-1"`, 412}, // If-Match never matches a weak tag
		{"PUT", "If-Match", "*", 200},           // value-2
		{"PUT", "If-Match", `"value-1"`, 412},
		{"PUT", "If-Match", `"value-1", "value-2"`, 200}, // value-3
		{"PUT", "If-Match", `value-3`, 200},              // value-4
		{"PUT", "If-Match", `"value-4" "value-3`, 400},
		{"PUT", "If-None-Match", `*, "value-1"`, 400},
		{"PUT", "If-Match", "", 412},
		{"PUT", "If-Match", `"x"`, 412},
		{"PUT", "If-Match", `"value-"`, 412},
		{"DELETE", "If-None-Match", `"value-4"`, 412},
		{"DELETE", "If-Match", "*", 200},
		{"PUT", "If-None-Match", "*", 200},
	} {
		if w := ask(x.method, "/v1/kv?key=lock", "me", x.header, x.value); w.Code != x.want {
			t.Errorf("%d: %s with %s: %s gives %d, not %d: %s", n, x.method, x.header, x.value, w.Code, x.want, w.Body)
		} else if etag := w.Header().Get("ETag"); w.Code == http.StatusPreconditionFailed && !strings.Contains(w.Body.String(), fmt.Sprintf(`"etag":%q`, etag)) {
			t.Errorf("%d: the response body lacks the ETag %q: %s", n, etag, w.Body)
		}
	}
}

func TestOneOfManyGetsTheLock(t *testing.T) {
	ask := kvServer()
	var wg sync.WaitGroup
	var mu sync.Mutex
	codes := map[int]int{}
	for n := range 20 {
		wg.Go(func() {
			w := ask("PUT", "/v1/kv?key=lock", fmt.Sprint(n), "If-None-Match", "*")
			mu.Lock()
			defer mu.Unlock()
			codes[w.Code]++
		})
	}
	wg.Wait()
	if codes[200] != 1 || codes[412] != 19 {
		t.Errorf("codes: %v", codes)
	}
}

func TestBinaryValueRoundTrip(t *testing.T) {
	ask := kvServer()
	ask("PUT", "/v1/kv?key=k", "a\xff\x00")
	if w := ask("GET", "/v1/kv?key=k", ""); !strings.Contains(w.Body.String(), `"base64": "Yf8A"`) {
		t.Errorf("got %s", w.Body)
	}
	if w := ask("GET", "/v1/kv?key=k&linearizable=maybe", ""); w.Code != http.StatusBadRequest {
		t.Errorf("an invalid flag gives %d", w.Code)
	}
	if w := ask("PUT", "/v1/kv?key=k", strings.Repeat("a", consensus.MaxValue+1)); w.Code != http.StatusRequestEntityTooLarge || !strings.Contains(w.Body.String(), "at most") {
		t.Errorf("a value that is too large gives %d, %s", w.Code, w.Body)
	}
	if w := ask("PUT", "/v1/kv?key=%ff", ""); w.Code != http.StatusBadRequest {
		t.Errorf("a key that is not UTF-8 gives %d", w.Code)
	}
}

func TestAnUnknownOutcomeNamesTheCommandToCheckIt(t *testing.T) {
	kv := &hosttest.LossyStore{Store: hosttest.NewStore(), Lose: true, Commit: true}
	w := serveKV(kv)("PUT", "/v1/kv?key=k", "v", "If-None-Match", "*")
	if w.Code != http.StatusGatewayTimeout || !strings.Contains(w.Body.String(), "check with `keepmesh cluster get --linearizable k`") {
		t.Errorf("%d %s", w.Code, w.Body)
	}
}
