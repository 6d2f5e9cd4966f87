package probe

import (
	"io"
	"net"
	"testing"
	"time"
)

// hangUp resets the connection once the written data has been sent.
func hangUp(c net.Conn) {
	time.Sleep(20 * time.Millisecond)
	c.(*net.TCPConn).SetLinger(0)
}

// How a connection ends is irrelevant after a complete response, but decides the result after an
// incomplete one.
func TestEndOfAResponse(t *testing.T) {
	d := newHarness(t)
	const ok, chunked = "HTTP/1.1 200 OK\r\n", "HTTP/1.1 200 OK\r\ntransfer-encoding: gzip, Chunked\r\n\r\n"
	for _, row := range []struct{ answer, reset, silent string }{
		{ok + "Content-Length: 5\r\n\r\nhello", "up: status 200", "up: status 200"},
		{ok + "content-length:  5\r\n\r\nhello", "up: status 200", "up: status 200"},
		{ok + "Content-Length: 0\r\n\r\n", "up: status 200", "up: status 200"},
		{"HTTP/1.1 204 No Content\r\n\r\n", "up: status 204", "up: status 204"},
		{"HTTP/1.1 503 Busy\r\nContent-Length: 1\r\n\r\nx", "down: status 503", "down: status 503"},
		{chunked + "5;x=y\r\nhello\r\n0a\r\n0123456789\r\n0\r\n\r\n", "up: status 200", "up: status 200"},
		{chunked + "5\r\nhello\r\n0\r\nTrailer: x\r\n\r\n", "up: status 200", "up: status 200"},
		{ok + "\r\nhello", "up: status 200", "down: timed out after 0.3 s: the response did not end within 24 bytes"},
		{ok + "Content-Length: 9\r\n\r\nhello", "down: reset by the server, which had sent 5 bytes of the body", "down: timed out after 0.3 s: the response did not end within 43 bytes"},
		{chunked + "5\r\nhello\r\n", "down: reset by the server, which had sent 10 bytes of the body", "down: timed out after 0.3 s: the response did not end within 63 bytes"},
		{chunked + "5\r\nhello0\r\n\r\n", "down: reset by the server, which had sent 13 bytes of the body", "down: timed out after 0.3 s: the response did not end within 66 bytes"},
		{ok + "Content-Le", "down: reset by the server", "down: timed out after 0.3 s: the response did not end within 27 bytes"},
	} {
		c := serve(t, func(c net.Conn, _ string) { io.WriteString(c, row.answer); hangUp(c) })
		if got := d.ask(get(c, URL{})); got != row.reset {
			t.Errorf("%q, then a reset: %q, want %q", row.answer, got, row.reset)
		}
		if got := virtualHTTP(t, URL{}, func(c net.Conn) { io.WriteString(c, row.answer); hang(c) }); got != row.silent {
			t.Errorf("%q, then silence: %q, want %q", row.answer, got, row.silent)
		}
	}
}

// Minimal servers respond as soon as a client connects, and close before the request arrives.
func TestServersThatDoNotRead(t *testing.T) {
	d := newHarness(t)
	l := listen(t, "127.0.0.1:0")
	go func() {
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			io.WriteString(c, "HTTP/1.0 200 OK\r\n\r\nhello")
			c.Close()
		}
	}()
	for range 200 {
		d.want(get(at(l, longTimeout), URL{Digest: sum("hello")}), "up: status 200")
		if t.Failed() {
			return
		}
	}
}

func TestInterimResponsesAreSkipped(t *testing.T) {
	d := newHarness(t)
	const early = "HTTP/1.1 103 Early Hints\r\nLink: </a>\r\n\r\n"
	c := says(t, "HTTP/1.1 100 Continue\r\n\r\n"+early+"HTTP/1.1 200 OK\r\n\r\nhello")
	d.want(get(c, URL{Digest: sum("hello")}), "up: status 200")
	d.want(get(c, URL{Status: []StatusRange{{103, 103}}}), "up: status 103")
	d.want(get(says(t, early), URL{}), "down: no data received")
	d.want(get(says(t, "HTTP/1.1 101 Switching\r\n\r\n"), URL{}), "down: status 101")
}

// The checker treats a connection that is reset immediately like one that is reset a moment later.
func TestConnectionResetAtOnceCountsAsConnected(t *testing.T) {
	d := newHarness(t)
	l := listen(t, "127.0.0.1:0")
	go func() {
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			c.(*net.TCPConn).SetLinger(0)
			c.Close()
		}
	}()
	for range 500 {
		d.want(&TCP{at(l, longTimeout)}, "up: ")
		if t.Failed() {
			return
		}
	}
}
