package push

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/keepmesh/keepmesh/internal/service/host"
)

func TestInvalidBodyIsExplained(t *testing.T) {
	mux := http.NewServeMux()
	Routes(mux, func() (*Pusher, error) { return new(Pusher), nil }, nil)
	for body, want := range map[string]string{"": "the body is empty", `{"text":7}`: "cannot be a number", "{": "unexpected EOF", "{\"text\":\"\xfc\"}": "must be UTF-8"} {
		for _, path := range []string{"/v1/config/push", "/v1/config/plan"} {
			w := httptest.NewRecorder()
			mux.ServeHTTP(w, httptest.NewRequest(http.MethodPost, path, strings.NewReader(body)))
			if w.Code != http.StatusBadRequest || !strings.Contains(w.Body.String(), want) {
				t.Errorf("%s with %q: %d %s", path, body, w.Code, w.Body)
			}
		}
	}
}

func TestBodySizeIsLimited(t *testing.T) {
	mux := http.NewServeMux()
	Find(func() (*Pusher, error) { return new(Pusher), nil }).handle(mux, "POST /", func(_ *Pusher, r *http.Request) (any, error) {
		if _, err := io.Copy(io.Discard, r.Body); err != nil {
			return nil, host.BodyError(err)
		}
		return nil, nil
	})
	for size, want := range map[int]int{maxConfigBody: http.StatusOK, maxConfigBody + 1: http.StatusRequestEntityTooLarge} {
		w := httptest.NewRecorder()
		mux.ServeHTTP(w, httptest.NewRequest(http.MethodPost, "/", strings.NewReader(strings.Repeat("x", size))))
		if w.Code != want {
			t.Errorf("%d bytes: %d, %d expected", size, w.Code, want)
		}
	}
}
