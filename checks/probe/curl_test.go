package probe

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/rsa"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

const okReply = "HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nok"

// replying starts a server that reads a request, sends a reply and closes. It returns its URL.
func replying(t *testing.T, config *tls.Config, text string) string {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	scheme := "http://"
	if config != nil {
		l, scheme = tls.NewListener(l, config), "https://"
	}
	go func() {
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			c.Read(make([]byte, 4096))
			io.WriteString(c, text)
			c.Close()
		}
	}()
	return scheme + l.Addr().String() + "/"
}

// curlAccepts reports whether curl -f succeeds.
func curlAccepts(t *testing.T, args ...string) bool {
	t.Helper()
	if _, err := exec.LookPath("curl"); err != nil {
		if os.Getenv("HA_REQUIRE") == "all" {
			t.Fatal(err)
		}
		t.Skip(err)
	}
	return exec.Command("curl", append([]string{"-q", "-fs", "--noproxy", "*", "-m", "60", "-o", "/dev/null"}, args...)...).Run() == nil
}

// oddReplies have the reason that a url check must give.
var oddReplies = map[string]string{
	"HTTP/1.1 200 OK\nContent-Length: 3\n\nok\n": "status 200",
	"HTTP/1.1 503 No\n\n":                        "status 503",
	"HTTP/1.0 200 OK\r\n":                        "status 200",
	"HTTP/1.0 503 No\r\nA: b\r\n":                "status 503",
	"HTTP/1.1 200\n":                             "status 200",
	"HTTP/1.1 200 OK":                            "status 200",
	"HTTP/1.1  200  OK\r\n\r\n":                  "status 200",
	"HTTP/1.1 200OK\r\n\r\n":                     "status 200",
	"http/1.1 200 OK\r\n\r\n":                    "status 200",
	"HTTP/2 200\r\n\r\n":                         "status 200",
	"HTTP/1.1 200 OK\r\n\nA: b\r\n":              "status 200",
	// echo adds a line feed, with and without -e.
	"HTTP/1.1 200 OK\r\n\nContent-Type: text/plain\r\n\n\r\n\n": "status 200",
	`HTTP/1.1 200 OK\r\n` + "\n" + `A: b\r\n` + "\n":            "status 200",
	"HTTP/1.1 200 OK\r\nA: b\r\n c\r\n\r\n":                     "status 200",
	"HTTP/1.1 100 Continue\n\nHTTP/1.1 200 OK\n\n":              "status 200",
	"HTTP/1.1 103 Hints\r\n\r\nHTTP/1.1 500 No\r\n\r\n":         "status 500",
	"HTTP/1.1 100 Continue\r\n\r\n":                             "connection closed without a response",
	"":                                                          "connection closed without a response",
	"ok\n":                                                      "not an HTTP response",
	"HTTP/1.1 20":                                               "not an HTTP response",
	"ICY 200 OK\r\n\r\n":                                        "not an HTTP response",
	"HTTP/1.1 200 OK\r\n" + strings.Repeat("A: "+strings.Repeat("b", 9000)+"\r\n", 20) + "\r\n": "status 200",
}

func TestRepliesAgreeWithCurl(t *testing.T) {
	accepted := 0
	for text, reason := range oddReplies {
		url := replying(t, nil, text)
		got := endpoint(t, EndpointConfig{URL: url}).Check(t.Context(), longTimeout)
		if got.Reason != reason || got.OK != (reason == "status 200") {
			t.Errorf("%.60q: got %+v, want %q", text, got, reason)
		}
		// Some versions of curl accept a missing status, or an error whose header does not end.
		complete := strings.HasSuffix(text, "\n\n") || strings.HasSuffix(text, "\r\n\r\n")
		defined := reason == "status 200" || complete && strings.HasPrefix(reason, "status")
		if defined && curlAccepts(t, url) {
			if accepted++; !got.OK {
				t.Errorf("%.60q: curl accepts it, the check reports %q", text, got.Reason)
			}
		}
	}
	if accepted < 5 {
		t.Errorf("curl accepts only %d replies, so little was compared", accepted)
	}
}

// FuzzReply checks that the result does not depend on how a reply is fragmented, and that a reply
// passes only with its status.
func FuzzReply(f *testing.F) {
	for text := range oddReplies {
		f.Add([]byte(text[:min(len(text), 400)]), uint8(1))
	}
	f.Fuzz(func(t *testing.T, data []byte, size uint8) {
		read := func(size int) (r reply) {
			r.expected = &URL{Status: []StatusRange{{200, 200}}}
			for rest := data; len(rest) > 0; rest = rest[min(size, len(rest)):] {
				r.take(rest[:min(size, len(rest))])
			}
			r.closed()
			return r
		}
		whole, pieces := read(len(data)), read(int(size)+1)
		if whole.state != pieces.state || whole.judge() != pieces.judge() || whole.frame.whole() != pieces.frame.whole() {
			t.Errorf("%q by %d: %+v, in one piece %+v", data, int(size)+1, pieces, whole)
		}
		if len(pieces.line) > maxKeptLine || whole.judge().OK && !strings.Contains(string(data), "200") {
			t.Errorf("%q: %+v", data, whole)
		}
	})
}

// selfSigned returns a certificate, and a file with it and its key.
func selfSigned(t *testing.T, key any, name string, ips ...net.IP) (tls.Certificate, string) {
	t.Helper()
	var public any
	if k, ok := key.(*rsa.PrivateKey); ok {
		public = k.Public()
	} else {
		k, _ := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
		key, public = k, k.Public()
	}
	template := &x509.Certificate{Subject: pkix.Name{CommonName: name}, IPAddresses: ips, NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(time.Hour)}
	der, err := x509.CreateCertificate(rand.Reader, template, template, public, key)
	if err != nil {
		t.Fatal(err)
	}
	keyDER, _ := x509.MarshalPKCS8PrivateKey(key)
	text := append(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}), pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: keyDER})...)
	file := filepath.Join(t.TempDir(), "cert.pem")
	if err := os.WriteFile(file, text, 0o600); err != nil {
		t.Fatal(err)
	}
	cert, err := tls.X509KeyPair(text, text)
	if err != nil {
		t.Fatal(err)
	}
	return cert, file
}

func TestTLSServersAgreeWithCurl(t *testing.T) {
	key, _ := rsa.GenerateKey(rand.Reader, 2048)
	loopback := net.IPv4(127, 0, 0, 1)
	for _, c := range []struct {
		name       string
		commonName string
		ips        []net.IP
		maxVersion uint16
		ciphers    []uint16
		ok         bool
	}{
		{name: "only a common name", commonName: "127.0.0.1", ok: true},
		{name: "another common name", commonName: "db.test"},
		{name: "a common name beside other addresses", commonName: "127.0.0.1", ips: []net.IP{net.IPv4(10, 9, 0, 1)}},
		{name: "RSA key exchange", commonName: "a", ips: []net.IP{loopback}, maxVersion: tls.VersionTLS12, ciphers: []uint16{tls.TLS_RSA_WITH_AES_256_GCM_SHA384}, ok: true},
		{name: "TLS 1.0", commonName: "a", ips: []net.IP{loopback}, maxVersion: tls.VersionTLS10, ok: true},
	} {
		cert, ca := selfSigned(t, key, c.commonName, c.ips...)
		url := replying(t, &tls.Config{Certificates: []tls.Certificate{cert}, MinVersion: tls.VersionTLS10, MaxVersion: c.maxVersion, CipherSuites: c.ciphers}, okReply)
		got := endpoint(t, EndpointConfig{URL: url, CAFile: ca}).Check(t.Context(), longTimeout)
		if curl := curlAccepts(t, "--cacert", ca, url); got.OK != c.ok || curl && !got.OK {
			t.Errorf("%s: got %+v, want %v; curl accepts it: %v", c.name, got, c.ok, curl)
		}
	}
	plain := strings.Replace(replying(t, nil, okReply), "http", "https", 1)
	wantCheck(t, endpoint(t, EndpointConfig{URL: plain}), false, "the server does not speak TLS (use an http:// url)")
}

func TestURLCheckSendsAClientCertificate(t *testing.T) {
	server, _ := selfSigned(t, nil, "server")
	client, good := selfSigned(t, nil, "client")
	_, other := selfSigned(t, nil, "other")
	clients := x509.NewCertPool()
	clients.AddCert(client.Leaf)
	for _, version := range []uint16{tls.VersionTLS12, tls.VersionTLS13} {
		url := replying(t, &tls.Config{Certificates: []tls.Certificate{server}, ClientAuth: tls.RequireAndVerifyClientCert, ClientCAs: clients, MaxVersion: version}, okReply)
		want := func(e *Endpoint, reason string) {
			t.Helper()
			if got := e.Check(t.Context(), longTimeout); !strings.Contains(got.Reason, reason) {
				t.Errorf("%s: got %+v, want %q", tls.VersionName(version), got, reason)
			}
		}
		want(endpoint(t, EndpointConfig{URL: url, Insecure: true}), "set certificate and key")
		want(endpoint(t, EndpointConfig{URL: url, Insecure: true, CertFile: good}), "status 200")
		want(endpoint(t, EndpointConfig{URL: url, Insecure: true, CertFile: good, KeyFile: other}), "its unencrypted key")

		certFile, keyFile := filepath.Join(t.TempDir(), "cert"), filepath.Join(t.TempDir(), "key")
		e := endpoint(t, EndpointConfig{URL: url, Insecure: true, CertFile: certFile, KeyFile: keyFile})
		want(e, "cannot read the client certificate")
		copyFile(t, good, certFile)
		copyFile(t, good, keyFile)
		want(e, "status 200")
		copyFile(t, other, certFile)
		want(e, "status 200") // in the middle of a renewal
		copyFile(t, other, keyFile)
		want(e, "refuses the client certificate")
	}
}

func copyFile(t *testing.T, from, to string) {
	t.Helper()
	data, err := os.ReadFile(from)
	if err == nil {
		err = os.WriteFile(to, data, 0o600)
	}
	if err != nil {
		t.Fatal(err)
	}
}

func TestSystemCAsMayChange(t *testing.T) {
	const unknown = "certificate signed by an unknown authority (set tls_ca, or tls_verify off)"
	cert, ca := selfSigned(t, nil, "127.0.0.1")
	_, other := selfSigned(t, nil, "other")
	bundle, dir := filepath.Join(t.TempDir(), "bundle"), t.TempDir()
	t.Setenv("SSL_CERT_FILE", bundle)
	t.Setenv("SSL_CERT_DIR", dir)
	copyFile(t, other, bundle)
	e := endpoint(t, EndpointConfig{URL: replying(t, &tls.Config{Certificates: []tls.Certificate{cert}}, okReply)})
	wantCheck(t, e, false, unknown)
	copyFile(t, ca, bundle)
	wantCheck(t, e, true, "status 200")
	os.Remove(bundle)
	wantCheck(t, e, false, unknown)
	copyFile(t, ca, filepath.Join(dir, "ca.pem"))
	wantCheck(t, e, true, "status 200")
}

func TestRefusedHandshakeWithoutANameSuggestsHostHeader(t *testing.T) {
	url := replying(t, &tls.Config{}, okReply) // it has no certificate for any name
	for host, wantsHint := range map[string]bool{"": true, "www.example": false} {
		got := endpoint(t, EndpointConfig{URL: url, Host: host, Insecure: true}).Check(t.Context(), longTimeout)
		if got.OK || strings.Contains(got.Reason, "host_header") != wantsHint {
			t.Errorf("host_header %q: got %+v", host, got)
		}
	}
}
