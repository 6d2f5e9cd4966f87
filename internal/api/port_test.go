package api

import (
	"bufio"
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"io"
	"log"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/internal/util/safepath"
	"github.com/keepmesh/keepmesh/lab/damage"
	"github.com/keepmesh/keepmesh/lab/otheruser"
	"github.com/keepmesh/keepmesh/lab/testlog"
)

var authorizedRequest = []byte("GET /v1/status HTTP/1.1\r\nHost: localhost\r\nAuthorization: Bearer " + tokenOf(mayRead) + "\r\n\r\n")

// openPort serves the routes of http_listen, which include those of metrics_listen. The result sends bytes,
// and reports whether the API has accepted them.
func openPort(t *testing.T) (isAccepted func(request []byte) bool) {
	dir := t.TempDir()
	writeTokens(t, dir, threeTokens)
	routes := listening(newServer(new(fakeNode)), config.Mesh{DataDir: dir})
	server := httptest.NewUnstartedServer(nil)
	server.Config = newLimitedServer(slog.Default(), http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if strings.HasPrefix(r.URL.Path, "/v1/") {
			w.Header().Set("Is-Api", "yes")
		}
		routes.ServeHTTP(w, r)
	}), apiLimits)
	var panics testlog.Log
	server.Config.ErrorLog = log.New(&panics, "", 0)
	server.Start()
	t.Cleanup(server.Close)
	return func(request []byte) bool {
		conn, err := net.DialTCP("tcp", nil, server.Listener.Addr().(*net.TCPAddr))
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		_, _ = conn.Write(request) // the server may have closed
		_ = conn.CloseWrite()
		reply, _ := io.ReadAll(conn)
		if panics.String() != "" {
			t.Fatalf("%q: %s", request, &panics)
		}
		response, err := http.ReadResponse(bufio.NewReader(bytes.NewReader(reply)), nil)
		if err != nil {
			return false
		}
		defer response.Body.Close()
		return response.StatusCode == http.StatusOK && response.Header.Get("Is-Api") != ""
	}
}

func TestEveryFlippedBitOfATokenIsRefused(t *testing.T) {
	t.Parallel()
	isAccepted := openPort(t)
	for request := range damage.Copies(authorizedRequest) {
		if isAccepted(request) && !bytes.Contains(request, []byte(tokenOf(mayRead))) {
			t.Errorf("%q is accepted", request)
		}
	}
	if !isAccepted(authorizedRequest) {
		t.Error("the intact request is refused")
	}
}

func FuzzHTTPPort(f *testing.F) {
	f.Add([]byte("GET /v1/status HTTP/1.1\r\nHost: localhost\r\nAuthorization: Bearer cert\r\n\r\n"))
	f.Add([]byte("PUT /v1/kv/a?cas=1 HTTP/1.1\r\nHost: localhost\r\nTransfer-Encoding: chunked\r\n\r\n1\r\nx\r\n0\r\n\r\n"))
	f.Add([]byte("GET /openapi.json HTTP/1.0\r\n\r\n"))
	f.Fuzz(func(t *testing.T, request []byte) {
		if openPort(t)(request) {
			t.Error("a request without a token is accepted")
		}
	})
}

func TestReplacedClientCAEndsAccessOnAnOpenConnection(t *testing.T) {
	t.Parallel()
	ca, nextCA := rsaCertificate(t, 1024, nil), rsaCertificate(t, 1024, nil)
	client := rsaCertificate(t, 1024, &ca)
	r := httptest.NewRequest(http.MethodGet, "https://localhost/v1/events", nil)
	r.TLS.PeerCertificates = []*x509.Certificate{client.Leaf}
	r.TLS.VerifiedChains = [][]*x509.Certificate{{client.Leaf, ca.Leaf}}
	l := &Listener{cfg: new(config.Mesh)}
	rules := access{dir: t.TempDir(), requireAuth: true, currentTLS: l.tls.Load}
	decideUnder := func(cas ...tls.Certificate) error {
		l.cfg.HTTPTLS = tlsFiles(t, ca, cas...)
		if err := l.ReloadTLS(os.ReadFile); err != nil {
			t.Fatal(err)
		}
		_, err := rules.decide(r, mayRead)
		return err
	}
	if err := decideUnder(nextCA, ca); err != nil {
		t.Errorf("with both CAs: %v", err)
	}
	if err := decideUnder(nextCA); !errors.Is(err, errNoToken) {
		t.Errorf("without the client's CA: got %v, want a refusal", err)
	}
}

func TestTokensOfAnotherUserGrantNothing(t *testing.T) {
	dir := t.TempDir()
	writeTokens(t, dir, threeTokens)
	otheruser.Own(t, filepath.Join(dir, tokensFile))
	cfg := config.Mesh{DataDir: dir}
	if code := codeOf(listening(newServer(new(fakeNode)), cfg), "GET /v1/status", tokenOf(mayWrite)); code != http.StatusInternalServerError {
		t.Errorf("the user's token gets status %d", code)
	}
	if problem, _, _ := Exposure(&cfg, safepath.ThisUser); !strings.Contains(problem, "belongs to user") {
		t.Errorf("the warning is %q", problem)
	}
}
