package outbound

import (
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"sync/atomic"
	"testing"
	"time"
)

func TestHTTPSGoesThroughTheProxy(t *testing.T) {
	hello := func(w http.ResponseWriter, _ *http.Request) { io.WriteString(w, "hello") }
	api, plain := serve(t, true, hello), serve(t, false, hello)
	for _, start := range []func(http.Handler) *httptest.Server{httptest.NewServer, httptest.NewTLSServer} {
		var requests atomic.Int32
		proxy := start(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			requests.Add(1)
			if r.Method != http.MethodConnect || r.Host != api.Listener.Addr().String() || r.Header.Get("Proxy-Authorization") != "Basic dTpzM2NyZXQ=" {
				w.WriteHeader(http.StatusProxyAuthRequired)
				return
			}
			far, err := net.Dial("tcp", r.Host)
			if err != nil {
				t.Error(err)
				return
			}
			defer far.Close()
			near, _, _ := http.NewResponseController(w).Hijack()
			io.WriteString(near, "HTTP/1.1 200 OK\r\n\r\n")
			go func() { io.Copy(near, far); near.Close() }()
			io.Copy(far, near)
		}))
		defer proxy.Close()
		get := func(password, target string) error {
			c := New(nil)
			c.proxy = func(*http.Request) (*url.URL, error) {
				return url.Parse(strings.Replace(proxy.URL, "//", "//u:"+password+"@", 1))
			}
			_, err := c.Do(within(t, time.Minute), Request{Method: http.MethodGet, URL: target, Limit: 100})
			return err
		}
		if err := get("s3cret", api.URL); err != nil || requests.Load() != 1 {
			t.Errorf("through %s: %v, after %d proxy requests", proxy.URL, err, requests.Load())
		}
		if err := get("s3cret", plain.URL); err != nil || requests.Load() != 1 {
			t.Errorf("plain HTTP: %v, after %d proxy requests", err, requests.Load())
		}
		// The guard refuses every host name, so this one must not reach the proxy.
		if err := get("s3cret", strings.Replace(api.URL, "127.0.0.1", "localhost", 1)); err == nil || requests.Load() != 1 {
			t.Errorf("a guarded destination: %v, after %d proxy requests", err, requests.Load())
		}
		if err := get("wr0ng", api.URL); err == nil || !strings.Contains(err.Error(), "407") || strings.Contains(err.Error(), "wr0ng") {
			t.Errorf("with a wrong password: %v", err)
		}
	}
}
