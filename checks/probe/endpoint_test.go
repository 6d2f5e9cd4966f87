package probe

import (
	"context"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/keepmesh/keepmesh/checks"
)

func endpoint(t testing.TB, c EndpointConfig) *Endpoint {
	t.Helper()
	e, err := NewEndpoint(c, os.ReadFile)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(e.Close)
	return e
}

func wantCheck(t *testing.T, e *Endpoint, ok bool, reason string) {
	t.Helper()
	timeout := longTimeout
	if strings.Contains(reason, "timed out") {
		timeout = 500 * time.Millisecond
	}
	if got := e.Check(t.Context(), timeout); got != (checks.Result{OK: ok, Reason: reason}) {
		t.Errorf("got %v %q, want %v %q", got.OK, got.Reason, ok, reason)
	}
}

func TestEndpointHTTP(t *testing.T) {
	raw := func(w http.ResponseWriter, text string) {
		conn, _, _ := http.NewResponseController(w).Hijack()
		io.WriteString(conn, text)
		conn.Close()
	}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch r.RequestURI {
		case "/":
		case "/a%20b?c=d":
			w.WriteHeader(http.StatusNoContent)
		case "/moved":
			http.Redirect(w, r, "/", http.StatusFound)
		case "/host":
			if r.Host != "www.example.com" {
				w.WriteHeader(http.StatusNotFound)
			}
		case "/hangs":
			<-r.Context().Done()
		case "/stream":
			http.NewResponseController(w).Flush()
			<-r.Context().Done()
		case "/closes":
			raw(w, "")
		case "/smtp":
			raw(w, "smtp 220 \x1b[2J\r\n\r\n")
		default:
			w.WriteHeader(http.StatusServiceUnavailable)
		}
	}))
	defer server.Close()
	for _, c := range []struct {
		config EndpointConfig
		ok     bool
		reason string
	}{
		{EndpointConfig{}, true, "status 200"},
		{EndpointConfig{URL: "/a%20b?c=d"}, true, "status 204"},
		{EndpointConfig{URL: "/replica"}, false, "status 503"},
		{EndpointConfig{URL: "/replica", Status: []StatusRange{{503, 503}}}, true, "status 503"},
		{EndpointConfig{Status: []StatusRange{{503, 503}}}, false, "status 200"},
		{EndpointConfig{URL: "/moved"}, false, "status 302, a redirect (accept it with status_code 200-399)"},
		{EndpointConfig{URL: "/host"}, false, "status 404"},
		{EndpointConfig{URL: "/host", Host: "www.example.com"}, true, "status 200"},
		{EndpointConfig{URL: "/hangs"}, false, "timed out after 0.5 s without a response"},
		{EndpointConfig{URL: "/stream"}, true, "status 200"},
		{EndpointConfig{URL: "/closes"}, false, "connection closed without a response"},
		{EndpointConfig{URL: "/smtp"}, false, "not an HTTP response"},
	} {
		c.config.URL = server.URL + c.config.URL
		// The clock of a bubble does not advance during real I/O, so connecting cannot time out.
		// Only the wait for the response can, because a socket's deadline uses the real clock.
		synctest.Test(t, func(t *testing.T) { wantCheck(t, endpoint(t, c.config), c.ok, c.reason) })
	}

	tcp := endpoint(t, EndpointConfig{URL: "tcp://" + server.Listener.Addr().String()})
	wantCheck(t, tcp, true, "connected")
	server.Close()
	wantCheck(t, tcp, false, "connection refused")
}

func TestEndpointTLS(t *testing.T) {
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	server.Config.ErrorLog = log.New(io.Discard, "", 0)
	server.StartTLS() // its certificate is for example.com and 127.0.0.1
	defer server.Close()
	wantCheck(t, endpoint(t, EndpointConfig{URL: server.URL}), false, "certificate signed by an unknown authority (set tls_ca, or tls_verify off)")
	wantCheck(t, endpoint(t, EndpointConfig{URL: server.URL, Insecure: true}), true, "status 200")

	ca := filepath.Join(t.TempDir(), "ca.pem")
	write := func(data []byte) {
		if err := os.WriteFile(ca, data, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	e := endpoint(t, EndpointConfig{URL: server.URL, CAFile: ca, Host: "other.test"})
	wantCheck(t, e, false, "cannot read the CA file: open "+ca+": no such file or directory")
	write([]byte("text"))
	wantCheck(t, e, false, "the CA file "+ca+" contains no PEM certificate")
	write(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw}))
	wantCheck(t, e, true, "status 200")

	named := func(host string) *Endpoint {
		e := endpoint(t, EndpointConfig{URL: strings.Replace(server.URL, "127.0.0.1", "db.test", 1), CAFile: ca, Host: host})
		e.resolver.lookup = func(context.Context, string, string) ([]netip.Addr, error) {
			// Nothing listens on the first.
			return []netip.Addr{netip.MustParseAddr("127.0.0.2"), netip.MustParseAddr("127.0.0.1")}, nil
		}
		return e
	}
	wantCheck(t, named(""), false, "certificate is not valid for db.test (set host_header to one of its names, or tls_verify off)")
	wantCheck(t, named("example.com:443"), true, "status 200")
}

func TestEndpointSurvivesANameServerOutage(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	defer server.Close()
	e := endpoint(t, EndpointConfig{URL: strings.Replace(server.URL, "127.0.0.1", "db.test", 1)})
	replies := make(chan lookupResult)
	var lookups atomic.Int32
	e.resolver.lookup = func(context.Context, string, string) ([]netip.Addr, error) {
		lookups.Add(1)
		r := <-replies
		return r.addrs, r.err
	}
	reply := func(r lookupResult) {
		replies <- r
		e.resolver.store(<-e.resolver.running)
		e.resolver.refreshAt = time.Time{}
	}

	wantCheck(t, e, false, "the lookup of db.test timed out")
	wantCheck(t, e, false, "the lookup of db.test timed out")
	if n := lookups.Load(); n != 1 {
		t.Errorf("%d lookups are running, want 1", n)
	}
	reply(lookupResult{addrs: []netip.Addr{netip.MustParseAddr("127.0.0.1")}})
	wantCheck(t, e, true, "status 200") // while the next lookup hangs
	reply(lookupResult{err: errors.New("server failure")})
	wantCheck(t, e, true, "status 200")
	reply(lookupResult{err: &net.DNSError{IsNotFound: true}})
	e.resolver.refreshAt = time.Now().Add(time.Hour)
	wantCheck(t, e, false, "host db.test not found")
}

func TestEndpointConnectTimeout(t *testing.T) {
	// A listener with a full queue drops every further SYN.
	fd, err := syscall.Socket(syscall.AF_INET6, syscall.SOCK_STREAM, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer syscall.Close(fd)
	if err := errors.Join(syscall.Bind(fd, &syscall.SockaddrInet6{Addr: netip.IPv6Loopback().As16()}), syscall.Listen(fd, 0)); err != nil {
		t.Fatal(err)
	}
	addr, _ := syscall.Getsockname(fd)
	e := endpoint(t, EndpointConfig{URL: fmt.Sprintf("tcp://[::1]:%d", addr.(*syscall.SockaddrInet6).Port)})
	wantCheck(t, e, true, "connected")
	awaitQueued(t, fd)
	wantCheck(t, e, false, "connection timed out after 0.5 s")

	ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
	defer cancel()
	if r := e.Check(ctx, time.Hour); r.OK {
		t.Error("a cancelled check passed")
	}

	// Once there is room, the retransmitted SYN succeeds.
	time.AfterFunc(100*time.Millisecond, func() {
		if conn, _, err := syscall.Accept(fd); err == nil {
			syscall.Close(conn)
		}
	})
	wantCheck(t, e, true, "connected")
}
