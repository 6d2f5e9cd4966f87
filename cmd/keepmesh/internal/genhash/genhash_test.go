package genhash

import (
	"bytes"
	"context"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
)

// page starts a listener that responds to every request with the same bytes.
func page(t *testing.T, answer string) netip.AddrPort {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	go func() {
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			c.Read(make([]byte, 4096))
			io.WriteString(c, answer)
			c.Close()
		}
	}()
	return l.Addr().(*net.TCPAddr).AddrPort()
}

const answer = "HTTP/1.1 200 OK\r\nServer: x\r\nContent-Length: 28\r\n\r\nhello world, this is a body\n\x00\x01tail"

func TestDigestAlone(t *testing.T) {
	var out bytes.Buffer
	q := Query{Server: page(t, answer), Path: "/index.html", Timeout: time.Minute}
	if err := Run(context.Background(), q, &out); err != nil {
		t.Fatal(err)
	}
	if got, want := out.String(), "7f549801f6775027e4641d15488e5529\n"; got != want {
		t.Errorf("printed %q, want %q", got, want)
	}
}

// verbose is what keepalived 2.2.7 prints for the same response.
const verbose = `-----------------------[    HTTP Header Buffer    ]-----------------------
0000  48 54 54 50 2f 31 2e 31 - 20 32 30 30 20 4f 4b 0d   HTTP/1.1 200 OK.
0016  0a 53 65 72 76 65 72 3a - 20 78 0d 0a 43 6f 6e 74   .Server: x..Cont
0032  65 6e 74 2d 4c 65 6e 67 - 74 68 3a 20 32 38 0d 0a   ent-Length: 28..
0048  0d 0a                   -                           ..              
-----------------------[ HTTP Header Ascii Buffer ]-----------------------
HTTP/1.1 200 OK
Server: x
Content-Length: 28


-----------------------[        HTML Buffer        ]-----------------------
0000  68 65 6c 6c 6f 20 77 6f - 72 6c 64 2c 20 74 68 69   hello world, thi
0016  73 20 69 73 20 61 20 62 - 6f 64 79 0a               s is a body.    

-----------------------[    HTML hash resulting    ]-----------------------
0000  7f 54 98 01 f6 77 50 27 - e4 64 1d 15 48 8e 55 29   .T...wP'.d..H.U)
-----------------------[ HTML hash final resulting ]-----------------------
7f549801f6775027e4641d15488e5529

Global response time for [/index.html] = N usecs
`

func TestVerbose(t *testing.T) {
	var out bytes.Buffer
	q := Query{Server: page(t, answer), Path: "/index.html", Timeout: time.Minute, Verbose: true}
	if err := Run(context.Background(), q, &out); err != nil {
		t.Fatal(err)
	}
	got := strings.ReplaceAll(out.String(), "\r", "")
	got = regexp.MustCompile(`= \d+ usecs`).ReplaceAllString(got, "= N usecs")
	if diff := cmp.Diff(verbose, got); diff != "" {
		t.Errorf("output (-want +got):\n%s", diff)
	}
}

func TestOverTLS(t *testing.T) {
	s := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		io.WriteString(w, r.Host)
	}))
	defer s.Close()
	var out bytes.Buffer
	q := Query{
		Server: netip.MustParseAddrPort(s.Listener.Addr().String()), Path: "/", VirtualHost: "www",
		TLS: true, SNI: true, Timeout: time.Minute,
	}
	if err := Run(context.Background(), q, &out); err != nil {
		t.Fatal(err)
	}
	if got, want := out.String(), "4eae35f1b35977a00ebd8086c259d4c9\n"; got != want { // md5 of "www"
		t.Errorf("printed %q, want %q", got, want)
	}
}

func TestNoAnswer(t *testing.T) {
	for answer, want := range map[string]string{"": "no data received", "rubbish": `not an HTTP response: "rubbish"`} {
		err := Run(context.Background(), Query{Server: page(t, answer), Path: "/", Timeout: time.Minute}, io.Discard)
		if err == nil || err.Error() != want {
			t.Errorf("answer %q: error %v, want %q", answer, err, want)
		}
	}
}
