package outbound

import (
	"context"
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
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/internal/cloud/provider"
	"github.com/keepmesh/keepmesh/internal/util/clock"
	"github.com/keepmesh/keepmesh/internal/util/sockets"
	"github.com/keepmesh/keepmesh/lab/cloud"
	"github.com/keepmesh/keepmesh/lab/virtual"
)

func TestMain(m *testing.M) { os.Exit(cloud.Trusting(m.Run)) }

// server counts the connections on which its requests arrive.
type server struct {
	*httptest.Server
	mu    sync.Mutex
	lines map[string]int
	said  []string
}

func serve(t *testing.T, secure bool, answer http.HandlerFunc) *server {
	t.Helper()
	s := &server{lines: map[string]int{}}
	s.Server = virtual.NewServer(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, err := io.ReadAll(r.Body)
		if err != nil {
			body = []byte(err.Error())
		}
		s.mu.Lock()
		s.lines[r.RemoteAddr]++
		s.said = append(s.said, fmt.Sprintf("%s %s %s %s", r.Proto, r.Method, r.URL, body))
		s.mu.Unlock()
		answer(w, r)
	}), secure)
	t.Cleanup(s.Close)
	return s
}

func (s *server) seen() (lines, requests int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.lines), len(s.said)
}

func within(t *testing.T, d time.Duration) context.Context {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), d)
	t.Cleanup(cancel)
	return ctx
}

func kind(t *testing.T, err error) provider.Kind {
	t.Helper()
	failed := new(provider.Error)
	if !errors.As(err, &failed) {
		t.Fatalf("%v is not a *provider.Error", err)
	}
	return failed.Kind
}

// An idle connection may have died unnoticed.
func TestEachRequestHasItsOwnConnection(t *testing.T) {
	for _, secure := range []bool{false, true} {
		s := serve(t, secure, func(w http.ResponseWriter, r *http.Request) { fmt.Fprint(w, "yes") })
		c := New(nil)
		do := func(changes bool) {
			t.Helper()
			answer, err := c.Do(within(t, time.Minute), Request{Method: "POST", URL: s.URL + "/x", Body: []byte("body"), Changes: changes, Limit: 3})
			if err != nil || answer.Status != 200 || string(answer.Body) != "yes" {
				t.Fatalf("TLS %v: %+v, %v", secure, answer, err)
			}
		}
		do(false)
		do(false)
		do(true)
		if lines, requests := s.seen(); lines != 3 || requests != 3 {
			t.Errorf("TLS %v: %d connections for %d requests", secure, lines, requests)
		}
		if s.said[0] != "HTTP/1.1 POST /x body" {
			t.Errorf("the server got %q", s.said[0])
		}
	}
}

// An endpoint has an address in each zone, and the first may have failed with the holder.
func TestADeadAddressDelaysARequestBriefly(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		s := serve(t, false, func(http.ResponseWriter, *http.Request) {})
		alive := s.Listener.Addr().String()
		c := New(nil)
		c.resolve = func(context.Context, string) []string { return []string{"127.0.0.9:80", alive} }
		c.connect = func(ctx context.Context, network, address string) (net.Conn, error) {
			if address != alive {
				<-ctx.Done()
				return nil, ctx.Err()
			}
			return sockets.Dial(ctx, new(net.Dialer), network, address)
		}
		if _, err := c.Do(within(t, 500*time.Millisecond), Request{Method: "POST", URL: "http://api.example/", Changes: true}); err != nil {
			t.Error(err)
		}
	})
}

func TestFailuresAreClassified(t *testing.T) {
	virtual.Test(t, testFailuresAreClassified)
}

func testFailuresAreClassified(t *testing.T) {
	gone := virtual.NewServer(t, http.NotFoundHandler(), false)
	gone.Close()
	hang := serve(t, false, func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() })
	tls := serve(t, true, func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() })
	long := serve(t, false, func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, strings.Repeat("x", 1<<20)) })
	half := serve(t, false, func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Length", "10")
		fmt.Fprint(w, "half")
	})
	page := serve(t, false, func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, "<!DOCTYPE html><title>Sign in</title>") })
	untrusted := httptest.NewUnstartedServer(http.NotFoundHandler())
	untrusted.Listener.Close()
	var err error
	if untrusted.Listener, err = sockets.Listen(t.Context(), new(net.ListenConfig), "tcp", "127.0.0.2:0"); err != nil {
		t.Fatal(err)
	}
	untrusted.Config.ErrorLog = log.New(io.Discard, "", 0) // silences the error when the client hangs up
	untrusted.StartTLS()
	defer untrusted.Close()
	for _, c := range []struct {
		url     string
		changes bool
		kind    provider.Kind
		words   string
	}{
		{gone.URL, true, provider.Unreached, "refused"},
		{hang.URL, true, provider.Uncertain, "no response from 127.0.0.1 in time"},
		{hang.URL, false, provider.Unreached, "no response from 127.0.0.1 in time"},
		{tls.URL, true, provider.Uncertain, "no response from 127.0.0.1 in time"},
		{long.URL, true, provider.Uncertain, "unexpectedly large"},
		{long.URL, false, provider.Unreached, "unexpectedly large"},
		{half.URL, true, provider.Uncertain, "before the response was complete"},
		{page.URL, false, provider.Unreached, "a web page, probably from"},
		{untrusted.URL, true, provider.Unreached, "cannot verify the certificate of 127.0.0.2"},
	} {
		_, err := New(nil).Do(within(t, 300*time.Millisecond), Request{Method: "POST", URL: c.url, Changes: c.changes, Limit: 100})
		if got := kind(t, err); got != c.kind || !strings.Contains(err.Error(), c.words) {
			t.Errorf("%s, changes %v: %v, %v; want %v with %q", c.url, c.changes, got, err, c.kind, c.words)
		}
	}
}

// An invalid value of the guard variable permits nothing, not even this test's own server.
func TestRequestRefusedByGuardIsNeverSent(t *testing.T) {
	s := serve(t, false, func(http.ResponseWriter, *http.Request) {})
	t.Setenv(GuardVariable, "typo")
	_, err := New(nil).Do(within(t, time.Minute), Request{Method: "POST", URL: s.URL, Changes: true, Limit: 100})
	if kind(t, err) != provider.Unreached || !strings.Contains(err.Error(), GuardVariable) {
		t.Error(err)
	}
	if _, requests := s.seen(); requests != 0 {
		t.Errorf("%d requests", requests)
	}
}

func TestRedirectIsNotFollowed(t *testing.T) {
	s := serve(t, false, func(w http.ResponseWriter, r *http.Request) { http.Redirect(w, r, "/other", http.StatusFound) })
	answer, err := New(nil).Do(within(t, time.Minute), Request{Method: "GET", URL: s.URL, Limit: 1000})
	if err != nil || answer.Status != http.StatusFound {
		t.Fatal(answer, err)
	}
	if _, requests := s.seen(); requests != 1 {
		t.Errorf("%d requests", requests)
	}
}

// A process that stalled may resume with a request whose deadline has passed.
func TestALateRequestIsNotSent(t *testing.T) {
	s := serve(t, false, func(http.ResponseWriter, *http.Request) {})
	ctx := within(t, time.Minute)
	c := New(nil)
	l, err := c.open(ctx, httptest.NewRequest(http.MethodGet, s.URL, nil))
	if err != nil {
		t.Fatal(err)
	}
	defer l.cut()
	l.begin(clock.Now().Since + 20*time.Millisecond)
	time.Sleep(30 * time.Millisecond)
	if _, err := l.Write([]byte("GET / HTTP/1.1\r\n\r\n")); !errors.Is(err, errLate) || l.sent {
		t.Errorf("%v, sent %v", err, l.sent)
	}
}

// An API stays reachable while DNS is down.
func TestLastAddressIsUsedWithoutDNS(t *testing.T) {
	virtual.Test(t, testLastAddressIsUsedWithoutDNS)
}

func testLastAddressIsUsedWithoutDNS(t *testing.T) {
	s := serve(t, false, func(http.ResponseWriter, *http.Request) {})
	c := New(nil)
	down, asked := false, 0
	c.connect = func(ctx context.Context, network, address string) (net.Conn, error) {
		if address == "api.example:80" {
			asked++
			if down {
				<-ctx.Done()
				return nil, ctx.Err()
			}
			address = s.Listener.Addr().String()
		}
		return sockets.Dial(ctx, new(net.Dialer), network, address)
	}
	for range 2 {
		if _, err := c.Do(within(t, time.Second), Request{Method: "POST", URL: "http://api.example/", Changes: true}); err != nil {
			t.Fatal(err)
		}
		down = true
	}
	if asked != 2 {
		t.Errorf("the name was resolved %d times", asked)
	}
}

func TestErrorTextIsShortAndWithoutSecrets(t *testing.T) {
	if got := Words("a  b\n\x00c\x1b[31m  tok3n tok3n", "tok3n", ""); got != "a b c [31m *** ***" {
		t.Errorf("%q", got)
	}
	if got := Words(strings.Repeat("ä", 1000)); len(got) > maxWords+3 || !strings.HasSuffix(got, "ä...") {
		t.Errorf("%d bytes, ends with %q", len(got), got[len(got)-6:])
	}
}

func TestSecretFileMustBePrivate(t *testing.T) {
	dir := t.TempDir()
	name := filepath.Join(dir, "token")
	for _, c := range []struct {
		text string
		mode os.FileMode
		want string
	}{
		{"abc\n", 0o600, ""},
		{"abc\n", 0o400, ""},
		{"abc\n", 0o640, "chmod 0600 " + name},
		{"abc\n", 0o604, "chmod 0600 " + name},
		{" \n", 0o600, "is empty"},
		{strings.Repeat("x", maxSecret+1), 0o600, "too long"},
	} {
		if err := os.WriteFile(name, []byte(c.text), 0o600); err != nil {
			t.Fatal(err)
		}
		if err := os.Chmod(name, c.mode); err != nil {
			t.Fatal(err)
		}
		text, err := Secret(name)
		if c.want == "" && (err != nil || text != c.text) || c.want != "" && (err == nil || !strings.Contains(err.Error(), c.want)) {
			t.Errorf("mode %o: %q, %v", c.mode, text, err)
		}
		if err := os.Remove(name); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := Secret(dir); err == nil {
		t.Error("a directory was accepted as a credential")
	}
}

// The kernel may pick a virtual address as the source before the provider routes it to this node, so
// that no reply would arrive.
func TestVirtualAddressIsNeverTheSource(t *testing.T) {
	from := make(chan string, 1)
	s := serve(t, false, func(_ http.ResponseWriter, r *http.Request) { from <- r.RemoteAddr })
	moving, stays := netip.MustParseAddr("127.0.0.1"), netip.MustParseAddr("127.0.0.2")
	h := &home{
		moves: func(a netip.Addr) bool { return a == moving },
		route: func(netip.Addr) (netip.Addr, []netip.Addr) {
			return moving, []netip.Addr{moving, netip.IPv6Loopback(), stays}
		},
	}
	c := New(nil)
	c.connect = guarded((&net.Dialer{Control: h.control}).DialContext)
	if _, err := c.Do(within(t, time.Minute), Request{Method: "GET", URL: s.URL, Limit: 1000}); err != nil {
		t.Fatal(err)
	}
	if a := netip.MustParseAddrPort(<-from); a.Addr() != stays {
		t.Errorf("the source address is %s", a)
	}
	if source, others := routeTo(moving); source != moving || !slices.Contains(others, moving) {
		t.Errorf("the route to %s has the source %s, out of %s", moving, source, others)
	}
}
