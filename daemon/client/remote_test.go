package client

import (
	"context"
	"crypto/x509"
	"errors"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"
)

const secret = "0123456789abcdef"

func serveTLS(t *testing.T, handler http.HandlerFunc) Remote {
	t.Helper()
	server := httptest.NewUnstartedServer(handler)
	server.Config.ErrorLog = log.New(io.Discard, "", 0)
	server.StartTLS()
	t.Cleanup(server.Close)
	r := Remote{URL: server.URL, Token: secret, RootCAs: x509.NewCertPool()}
	r.RootCAs.AddCert(server.Certificate())
	return r
}

func remoteClient(t *testing.T, r Remote) *Client {
	t.Helper()
	c, err := NewRemote(r)
	if err != nil {
		t.Fatal(err)
	}
	return c.Escaping()
}

func TestRemoteRequestHasTheURLAndTheToken(t *testing.T) {
	var got *http.Request
	handler := func(w http.ResponseWriter, r *http.Request) {
		got = r
		_, _ = io.WriteString(w, "{}")
	}
	plain := httptest.NewServer(http.HandlerFunc(handler))
	defer plain.Close()
	for _, r := range []Remote{serveTLS(t, handler), {URL: plain.URL, Token: secret}} {
		r.URL += "/proxy/"
		if _, err := remoteClient(t, r).Get(t.Context(), "k", false); err != nil {
			t.Fatal(err)
		}
		if got.RequestURI != "/proxy/v1/kv?key=k" || !strings.Contains(r.URL, "//"+got.Host+"/") || got.Header.Get("Authorization") != "Bearer "+secret {
			t.Errorf("%s got %s %s %v", r.URL, got.Host, got.RequestURI, got.Header)
		}
	}
}

func TestTokenLeavesLoopbackOnlyWithTLS(t *testing.T) {
	for address, isAllowed := range map[string]bool{"127.0.0.1:1": true, "[::1]:1": true, "192.0.2.1:1": false, "[2001:db8::1]:1": false, "0.0.0.0:1": false} {
		if err := refuseAllButLoopback("tcp", address, nil); (err == nil) != isAllowed {
			t.Errorf("%s: got %v", address, err)
		}
	}
	server := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { t.Error("the request was sent") }))
	defer server.Close()
	// Linux connects 0.0.0.0 to loopback, so even a failure of this test sends nothing elsewhere.
	url := strings.Replace(server.URL, "127.0.0.1", "0.0.0.0", 1)
	if _, err := remoteClient(t, Remote{URL: url, Token: secret}).Status(t.Context()); !errors.Is(err, ErrRejected) {
		t.Errorf("got %v", err)
	}
}

func TestRemoteErrorsHaveTheirClass(t *testing.T) {
	replying := func(code int) Remote {
		return serveTLS(t, func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Path == "/elsewhere" {
				t.Error("a redirect was followed")
			}
			w.Header().Set("Location", "/elsewhere")
			w.WriteHeader(code)
		})
	}
	untrusted := replying(http.StatusOK)
	untrusted.RootCAs = x509.NewCertPool()
	plain, closed := httptest.NewServer(nil), httptest.NewServer(nil)
	defer plain.Close()
	dropping := serveTLS(t, func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) })
	cases := map[string]struct {
		remote Remote
		want   error
	}{
		"a redirect":      {replying(http.StatusTemporaryRedirect), ErrRejected},
		"a wrong token":   {replying(http.StatusUnauthorized), ErrRejected},
		"a missing right": {replying(http.StatusForbidden), ErrRejected},
		"an unknown CA":   {untrusted, ErrRejected},
		"no TLS":          {Remote{URL: strings.Replace(plain.URL, "http", "https", 1)}, ErrRejected},
		"a closed port":   {Remote{URL: closed.URL}, ErrNoDaemon},
		"a lost reply":    {dropping, ErrNoReply},
	}
	closed.Close()
	for name, c := range cases {
		_, err := remoteClient(t, c.remote).WithTimeouts(&Timeouts{Change: time.Minute}).Failover(t.Context(), Failover{})
		for _, class := range []error{ErrRejected, ErrNoDaemon, ErrNoReply} {
			if errors.Is(err, class) != errors.Is(c.want, class) || strings.Contains(err.Error(), "localhost") {
				t.Errorf("%s: got %v, want %v", name, err, c.want)
			}
		}
	}
}

func TestHungRemoteDaemonTimesOut(t *testing.T) {
	listener, err := net.Listen("tcp", "127.0.0.1:0") // the kernel accepts, and nobody replies
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	c := remoteClient(t, Remote{URL: "https://" + listener.Addr().String()}).WithTimeouts(&Timeouts{Query: time.Second})
	if _, err := c.Status(t.Context()); !errors.Is(err, context.DeadlineExceeded) || errors.Is(err, ErrNoReply) {
		t.Errorf("got %v", err)
	}
}

func TestInvalidRemoteIsRefusedWithoutQuotingIt(t *testing.T) {
	for _, r := range []Remote{
		{URL: "lb1:7980"}, {URL: "https://"}, {URL: "ftp://lb1"}, {URL: "https://job:" + secret + "@lb1"}, {URL: "https://lb1/?token=" + secret},
		{URL: "https://lb1:" + secret}, {URL: "https://lb1", Token: "write " + secret + " job"},
	} {
		if _, err := NewRemote(r); err == nil || strings.Contains(err.Error(), secret) {
			t.Errorf("%+v: got %v", r, err)
		}
	}
}
