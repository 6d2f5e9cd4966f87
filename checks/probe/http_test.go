package probe

import (
	"bufio"
	"bytes"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/md5"
	"crypto/rand"
	"crypto/rsa"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"fmt"
	"io"
	"math/big"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"
)

// serve starts a server that calls fn with each connection and its request header.
func serve(t *testing.T, fn func(c net.Conn, header string)) Conn {
	t.Helper()
	return serveOn(t, listen(t, "127.0.0.1:0"), fn)
}

func serveOn(t *testing.T, l net.Listener, fn func(c net.Conn, header string)) Conn {
	go func() {
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			go func() {
				defer c.Close()
				fn(c, readHeader(c))
			}()
		}
	}()
	return at(l, longTimeout)
}

func readHeader(c net.Conn) string {
	var header strings.Builder
	for r := bufio.NewReader(c); ; {
		line, err := r.ReadString('\n')
		header.WriteString(line)
		if err != nil || line == "\r\n" {
			return header.String()
		}
	}
}

// says starts a server that responds to each request with the same bytes.
func says(t *testing.T, answer string) Conn {
	return serve(t, func(c net.Conn, _ string) { io.WriteString(c, answer) })
}

func get(c Conn, u URL) *HTTP {
	if u.Path == "" {
		u.Path = "/"
	}
	return &HTTP{Conn: c, URLs: []URL{u}}
}

func sum(s string) []byte {
	h := md5.Sum([]byte(s))
	return h[:]
}

func TestRequestMatchesKeepalivedByteForByte(t *testing.T) {
	for _, row := range []struct {
		to, host string
		protocol Protocol
		want     string
	}{
		{"10.0.0.1:80", "", HTTP10, "GET /a?b HTTP/1.0\r\nUser-Agent: KeepAliveClient\r\nHost: 10.0.0.1:80\r\n\r\n"},
		{"10.0.0.1:80", "", HTTP10Close, "GET /a?b HTTP/1.0\r\nUser-Agent: KeepAliveClient\r\nConnection: close\r\nHost: 10.0.0.1:80\r\n\r\n"},
		{"10.0.0.1:80", "www", HTTP11, "GET /a?b HTTP/1.1\r\nUser-Agent: KeepAliveClient\r\nConnection: close\r\nHost: www\r\n\r\n"},
		{"[2001:db8::1]:8080", "", HTTP10, "GET /a?b HTTP/1.0\r\nUser-Agent: KeepAliveClient\r\nHost: [2001:db8::1]:8080\r\n\r\n"},
		{"[fe80::1%d0]:80", "", HTTP10, "GET /a?b HTTP/1.0\r\nUser-Agent: KeepAliveClient\r\nHost: [fe80::1]:80\r\n\r\n"},
	} {
		h := &HTTP{Conn: to(row.to, longTimeout), Protocol: row.protocol}
		if got := string(request(h, &URL{Path: "/a?b", Host: row.host})); got != row.want {
			t.Errorf("to %s:\n%q, want\n%q", row.to, got, row.want)
		}
	}
}

func TestRequestArrives(t *testing.T) {
	d := newHarness(t)
	got := make(chan string, 1)
	c := serve(t, func(c net.Conn, header string) {
		got <- header
		io.WriteString(c, "HTTP/1.0 200 OK\r\n\r\n")
	})
	h := &HTTP{Conn: c, URLs: []URL{{Path: "/first"}, {Path: "/second", Host: "www.example.org"}}}
	if s := d.askPart(h, 1); s != "up: status 200" {
		t.Errorf("got %q", s)
	}
	if header := <-got; !strings.HasPrefix(header, "GET /second HTTP/1.0\r\n") || !strings.Contains(header, "\r\nHost: www.example.org\r\n") {
		t.Errorf("request %q", header)
	}
}

func TestStatus(t *testing.T) {
	d := newHarness(t)
	for answer, want := range map[string]string{
		"HTTP/1.1 200 OK\r\n\r\n":                        "up: status 200",
		"HTTP/1.1 204 No Content\r\n\r\n":                "up: status 204",
		"HTTP/1.1 503 Service Unavailable\r\n\r\nsorry":  "down: status 503",
		"HTTP/1.1 302 Found\r\nLocation: /\r\n\r\n":      "down: status 302",
		"HTTP/1.1 200\r\n\r\n":                           "up: status 200",
		"HTTP/1.1 2x0 OK\r\n\r\n":                        `down: no status in "HTTP/1.1 2x0 OK"`,
		"\x00\x01\x02 rubbish\xff\r\n\r\n":               `down: no status in "\x00\x01\x02 rubbish\xff"`,
		"SSH-2.0-OpenSSH_9.2\r\n":                        `down: not an HTTP response: "SSH-2.0-OpenSSH_9.2"`,
		"":                                               "down: no data received",
		strings.Repeat("X-Long: header\r\n", 5000):       "down: the header does not end within 65550 bytes",
		"HTTP/1.0 299 OK\r\nA: b\r\n\r\n\r\n\r\nmore":    "up: status 299",
		"HTTP/1.0 200 OK\nUnix: line ends\n\nthe body\n": "down: not an HTTP response: \"HTTP/1.0 200 OK\\nUnix: line ends\\n\\nthe body\"",
	} {
		got := d.ask(get(says(t, answer), URL{}))
		if strings.Contains(want, "the header does not end") {
			got, want = got[:30], want[:30] // the count depends on how it is read
		}
		if got != want {
			t.Errorf("answer %.40q: %q, want %q", answer, got, want)
		}
	}
	u := URL{Status: []StatusRange{{301, 302}, {404, 404}}}
	d.want(get(says(t, "HTTP/1.1 404 Gone\r\n\r\n"), u), "up: status 404")
	d.want(get(says(t, "HTTP/1.1 200 OK\r\n\r\n"), u), "down: status 200")
}

func TestDigestIsOfTheRawBody(t *testing.T) {
	d := newHarness(t)
	for _, row := range []struct{ header, body, digested string }{
		{"", "hello\r\n\r\nworld", "hello\r\n\r\nworld"},
		{"", "", ""},
		{"Content-Length: 5\r\n", "hello, world", "hello"},
		{"Content-Length:5\r\n", "hello, world", "hello"},
		{"Content-Length: 50\r\n", "hello", "hello"},
		{"content-length: 5\r\n", "hello, world", "hello, world"},
		{"Content-Length: 5 \r\n", "hello, world", "hello, world"},
		{"Transfer-Encoding: chunked\r\n", "5\r\nhello\r\n0\r\n\r\n", "5\r\nhello\r\n0\r\n\r\n"},
	} {
		c := says(t, "HTTP/1.1 200 OK\r\n"+row.header+"\r\n"+row.body)
		d.want(get(c, URL{Digest: sum(row.digested)}), "up: status 200")
		d.want(get(c, URL{Digest: sum("else")}), fmt.Sprintf("down: digest differs: %x", sum(row.digested)))
	}
	d.want(get(says(t, "HTTP/1.1 500 Oops\r\n\r\nx"), URL{Digest: sum("x")}), "down: status 500")
}

func TestRegexOfTheReturnedData(t *testing.T) {
	d := newHarness(t)
	c := says(t, "HTTP/1.1 200 OK\r\nServer: x\r\n\r\nall is well")
	p, err := Compile("is w.ll", nil)
	if err != nil {
		t.Fatal(err)
	}
	d.want(get(c, URL{Regex: p}), "up: status 200")
	not := *p
	not.NoMatch = true
	d.want(get(c, URL{Regex: &not}), "down: regex matches")
	d.want(get(says(t, "HTTP/1.1 200 OK\r\n\r\nno"), URL{Regex: p}), "down: regex does not match")
	header, err := Compile("^HTTP/1.1 200", nil)
	if err != nil {
		t.Fatal(err)
	}
	d.want(get(c, URL{Regex: header}), "up: status 200")
	d.want(get(says(t, "HTTP/1.1 200 OK\r\n\r\n"), URL{Regex: header}), "down: regex does not match")
}

func TestFragmentedResponse(t *testing.T) {
	d := newHarness(t)
	const answer = "HTTP/1.1 200 OK\r\nContent-Length: 10\r\n\r\n0123456789"
	c := serve(t, func(c net.Conn, _ string) {
		for i := range len(answer) {
			io.WriteString(c, answer[i:i+1])
			time.Sleep(time.Millisecond)
		}
	})
	p, err := Compile("345", nil)
	if err != nil {
		t.Fatal(err)
	}
	d.want(get(c, URL{Digest: sum("0123456789"), Regex: p}), "up: status 200")
}

func hang(c net.Conn) { io.Copy(io.Discard, c) }

func TestRedirectIsNotFollowed(t *testing.T) {
	d := newHarness(t)
	asked := 0
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		asked++
		http.Redirect(w, r, r.URL.Path, http.StatusFound)
	}))
	defer s.Close()
	d.want(get(at(s.Listener, longTimeout), URL{Path: "/circle"}), "down: status 302")
	if asked != 1 {
		t.Errorf("got %d requests", asked)
	}
}

func TestHTTPConnectionFailures(t *testing.T) {
	d := newHarness(t)
	d.want(get(to("127.0.0.1:1", longTimeout), URL{}), "down: refused")
	d.want(get(to("192.0.2.1:80", longTimeout), URL{}), "down: no route")
	d.want(get(full(t), URL{}), "down: timed out after 0.3 s")
	d.want(get(serve(t, func(c net.Conn, _ string) { hangUp(c) }), URL{}), "down: reset by the server")
}

func certificate(t *testing.T) tls.Certificate {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	// The certificate expired long ago and matches no host.
	template := &x509.Certificate{
		SerialNumber: big.NewInt(1), Subject: pkix.Name{CommonName: "nobody"},
		NotBefore: time.Unix(0, 0), NotAfter: time.Unix(1, 0),
	}
	der, err := x509.CreateCertificate(rand.Reader, template, template, &key.PublicKey, key)
	if err != nil {
		t.Fatal(err)
	}
	return tls.Certificate{Certificate: [][]byte{der}, PrivateKey: key}
}

func serveTLS(t *testing.T, cfg *tls.Config, fn func(c net.Conn, header string)) Conn {
	cfg.Certificates = []tls.Certificate{certificate(t)}
	return serveOn(t, tls.NewListener(listen(t, "127.0.0.1:0"), cfg), fn)
}

func TestTLSVersionsAndNoVerification(t *testing.T) {
	d := newHarness(t)
	for _, version := range []uint16{tls.VersionTLS10, tls.VersionTLS11, tls.VersionTLS12, tls.VersionTLS13} {
		cfg := &tls.Config{MinVersion: version, MaxVersion: version}
		c := serveTLS(t, cfg, func(c net.Conn, _ string) { io.WriteString(c, "HTTP/1.0 200 OK\r\n\r\nhi") })
		h := get(c, URL{Digest: sum("hi")})
		h.TLS = &TLS{}
		d.want(h, "up: status 200")
	}
}

// The check does not validate certificates, so those of very old devices must pass.
func TestUntrustworthyCertificatesAreAccepted(t *testing.T) {
	d := newHarness(t)
	short, err := rsa.GenerateKey(rand.Reader, 768)
	if err != nil {
		t.Fatal(err)
	}
	form := &x509.Certificate{SerialNumber: big.NewInt(0x55), NotAfter: time.Now().Add(-time.Hour)}
	weak, err := x509.CreateCertificate(rand.Reader, form, form, &short.PublicKey, short)
	if err != nil {
		t.Fatal(err)
	}
	negative := certificate(t)
	serial := []byte{2, 1, 1} // INTEGER 1
	if !bytes.Contains(negative.Certificate[0], serial) {
		t.Fatal("the certificate has another serial number")
	}
	negative.Certificate[0] = bytes.Replace(negative.Certificate[0], serial, []byte{2, 1, 0xff}, 1)
	for name, shown := range map[string]tls.Certificate{
		"expired, of 768 bits": {Certificate: [][]byte{weak}, PrivateKey: short}, "serial number -1": negative,
	} {
		cfg := &tls.Config{Certificates: []tls.Certificate{shown}}
		h := get(serveOn(t, tls.NewListener(listen(t, "127.0.0.1:0"), cfg), func(c net.Conn, _ string) { io.WriteString(c, "HTTP/1.0 200 OK\r\n\r\n") }), URL{})
		h.TLS = &TLS{}
		if got := d.ask(h); got != "up: status 200" {
			t.Errorf("%s: %s", name, got)
		}
	}
}

func TestServerNameIsSentWhenConfigured(t *testing.T) {
	d := newHarness(t)
	name := make(chan string, 1)
	cfg := &tls.Config{GetConfigForClient: func(h *tls.ClientHelloInfo) (*tls.Config, error) {
		name <- h.ServerName
		return nil, nil
	}}
	c := serveTLS(t, cfg, func(c net.Conn, _ string) { io.WriteString(c, "HTTP/1.0 200 OK\r\n\r\n") })
	h := get(c, URL{Host: "www", ServerName: "sni.example"})
	for want, sni := range map[string]bool{"": false, "sni.example": true} {
		h.TLS = &TLS{SNI: sni}
		d.want(h, "up: status 200")
		if got := <-name; got != want {
			t.Errorf("SNI %v: name %q, want %q", sni, got, want)
		}
	}
}

// recorder records the bytes that a client sends.
type recorder struct {
	net.Conn
	bytes []byte
}

func (r *recorder) Read(b []byte) (int, error) {
	n, err := r.Conn.Read(b)
	r.bytes = append(r.bytes, b[:n]...)
	return n, err
}

// lastRecord returns the type of the last TLS record sent.
func (r *recorder) lastRecord() (kind byte) {
	for b := r.bytes; len(b) >= 5; {
		kind = b[0]
		b = b[min(len(b), 5+int(b[3])<<8+int(b[4])):]
	}
	return kind
}

// tls_compliant controls how the client closes the connection.
func TestTLSCompliantClosesWithAnAlert(t *testing.T) {
	d := newHarness(t)
	const applicationData, alert = 23, 21
	for want, compliant := range map[byte]bool{alert: true, applicationData: false} {
		l := listen(t, "127.0.0.1:0")
		last := make(chan byte, 1)
		cert := certificate(t)
		go func() {
			c, err := l.Accept()
			if err != nil {
				return
			}
			r := &recorder{Conn: c}
			s := tls.Server(r, &tls.Config{Certificates: []tls.Certificate{cert}, MaxVersion: tls.VersionTLS12})
			s.Read(make([]byte, 1000))
			io.WriteString(s, "HTTP/1.0 200 OK\r\n\r\n")
			s.CloseWrite()
			s.Read(make([]byte, 1))
			c.Close()
			last <- r.lastRecord()
		}()
		h := get(at(l, longTimeout), URL{})
		h.TLS = &TLS{Compliant: compliant}
		d.want(h, "up: status 200")
		if got := <-last; got != want {
			t.Errorf("compliant %v: the last record has type %d, want %d", compliant, got, want)
		}
	}
}

func TestBrokenTLS(t *testing.T) {
	d := newHarness(t)
	secure := func(c Conn) *HTTP {
		h := get(c, URL{})
		h.TLS = &TLS{}
		return h
	}
	raw := func(fn func(c net.Conn)) *HTTP {
		l := listen(t, "127.0.0.1:0")
		go func() {
			for {
				c, err := l.Accept()
				if err != nil {
					return
				}
				go func() { defer c.Close(); fn(c) }()
			}
		}()
		return secure(at(l, longTimeout))
	}
	hello := make([]byte, 200)
	d.want(raw(func(c net.Conn) { c.Read(hello); io.WriteString(c, "HTTP/1.0 400 Bad\r\n\r\n") }),
		"down: TLS handshake: tls: first record does not look like a TLS handshake")
	d.want(raw(func(c net.Conn) { c.(*net.TCPConn).CloseWrite(); io.Copy(io.Discard, c) }),
		"down: TLS handshake: the server closed the connection")
	d.want(raw(func(c net.Conn) { c.Read(hello); c.(*net.TCPConn).SetLinger(0) }),
		"down: TLS handshake: reset by the server")
	d.want(raw(func(c net.Conn) {
		for b := byte(0x16); ; b = 0 {
			if _, err := c.Write([]byte{b}); err != nil {
				return
			}
			time.Sleep(3 * time.Millisecond)
		}
	}), "down: TLS handshake: local error: tls: unexpected message")
	// As in keepalived, a truncated TLS response is judged by the part that arrived.
	cut := serveTLS(t, &tls.Config{}, func(c net.Conn, _ string) {
		io.WriteString(c, "HTTP/1.0 200 OK\r\nContent-Length: 100\r\n\r\nhalf")
		c.(*tls.Conn).NetConn().Close()
	})
	d.want(secure(cut), "up: status 200")
}

// FuzzAnswer checks that the result does not depend on how a response is fragmented.
func FuzzAnswer(f *testing.F) {
	f.Add([]byte("HTTP/1.1 200 OK\r\nContent-Length: 5\r\n\r\nhello, world"), 3)
	f.Add([]byte("HTTP/1.1 200\r\n\r\n\r\n\r\n"), 1)
	f.Add([]byte("\r\n\r\n\r\n"), 2)
	p, err := Compile(`he(l)\1o\b`, nil)
	if err != nil {
		f.Fatal(err)
	}
	u := &URL{Digest: sum("hello"), Regex: p}
	f.Fuzz(func(t *testing.T, data []byte, size int) {
		if size < 1 {
			size = 1
		}
		whole, pieces := newAnswer(u, nil), newAnswer(u, nil)
		whole.take(data)
		for rest := data; len(rest) > 0; rest = rest[min(size, len(rest)):] {
			pieces.take(rest[:min(size, len(rest))])
		}
		if a, b := whole.judge(), pieces.judge(); a != b {
			t.Errorf("%q by %d: %+v, in one piece %+v", data, size, b, a)
		}
	})
}
