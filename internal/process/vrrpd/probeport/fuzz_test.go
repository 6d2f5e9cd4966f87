package probeport

import (
	"bytes"
	"regexp"
	"strings"
	"testing"

	"golang.org/x/sys/unix"
)

// FuzzRequest sends a request in pieces of any size. The reply depends only on the method, comes
// with the first empty line, and ends the connection.
func FuzzRequest(f *testing.F) {
	for _, seed := range []string{
		"GET / HTTP/1.1\r\nHost: x\r\n\r\n", "HEAD / HTTP/1.0\n\nrest", "OPTIONS * HTTP/1.1\r\n\r\n", "POST /\n\n", "GET /\r\n", "\n\n",
		"\x16\x03\x01\x00", "GET " + strings.Repeat("x", longest-6) + "\n\n", "GET " + strings.Repeat("x", longest) + "\n\n",
	} {
		f.Add([]byte(seed), uint16(0))
		f.Add([]byte(seed), uint16(1023))
	}
	emptyLine := regexp.MustCompile(`\n\r*\n`)
	f.Fuzz(func(t *testing.T, request []byte, size uint16) {
		fds, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_NONBLOCK|unix.SOCK_CLOEXEC, 0)
		if err != nil {
			t.Fatal(err)
		}
		defer unix.Close(fds[1])
		p := new(Port)
		c := &p.connections[0]
		c.fd = fds[0]
		defer p.end(c)

		sent := 0
		for c.fd != 0 && sent < len(request) {
			n, err := unix.Write(fds[1], request[sent:min(len(request), sent+int(size)%len(p.piece)+1)])
			if err != nil {
				t.Fatal(err)
			}
			sent += n
			p.read(c)
		}
		reply := make([]byte, 1024)
		n, _ := unix.Read(fds[1], reply)
		reply = reply[:max(n, 0)]

		var want []byte
		complete := emptyLine.Match(request[:sent])
		if complete && sent <= longest {
			want = refusal
			for method, answer := range map[string][]byte{"GET ": withBody, "HEAD ": headOnly, "OPTIONS ": options} {
				if bytes.HasPrefix(request, []byte(method)) {
					want = answer
				}
			}
		}
		if closed := c.fd == 0; !bytes.Equal(reply, want) || closed != (complete || sent > longest) {
			t.Errorf("after %d bytes of %.80q: reply %q, want %q; closed: %t", sent, request, reply, want, closed)
		}
	})
}
