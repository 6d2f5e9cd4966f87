package probe

import (
	"io"
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// virtualConn has the timeout of all checks that run in virtual time.
var virtualConn = to("127.0.0.1:80", 300*time.Millisecond)

// virtualCheck runs a check in virtual time, against a server at the other end of a pipe. It
// returns "up: reason" or "down: reason".
func virtualCheck(t *testing.T, server func(net.Conn), check func(*Prober, net.Conn) outcome) (result string) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		near, far := net.Pipe()
		ended := make(chan struct{})
		go func() {
			defer close(ended)
			defer far.Close()
			server(far)
		}()
		o := check(&Prober{stopped: t.Context()}, near)
		near.Close()
		<-ended
		result = "down: " + o.Reason
		if o.OK {
			result = "up: " + o.Reason
		}
	})
	return result
}

func httpCheck(h *HTTP) func(*Prober, net.Conn) outcome {
	return func(p *Prober, conn net.Conn) outcome {
		a, o := p.exchangeHTTP(conn, time.Now(), h, &h.URLs[0], nil)
		if o != nil {
			return *o
		}
		return a.judge()
	}
}

// virtualHTTP is virtualCheck for a server that has read the request when respond is called.
func virtualHTTP(t *testing.T, u URL, respond func(net.Conn)) string {
	t.Helper()
	return virtualCheck(t, func(c net.Conn) {
		readHeader(c)
		respond(c)
	}, httpCheck(get(virtualConn, u)))
}

func virtualSMTP(t *testing.T, server func(net.Conn)) string {
	t.Helper()
	return virtualCheck(t, server, func(p *Prober, conn net.Conn) outcome { return p.exchangeSMTP(conn, &SMTP{Conn: virtualConn}) })
}

// writeForever writes a text every 7 ms until the connection is closed.
func writeForever(c net.Conn, text string) {
	for {
		if _, err := io.WriteString(c, text); err != nil {
			return
		}
		time.Sleep(7 * time.Millisecond)
	}
}

// The step that times out depends on the machine's load. The tests below cover each step in
// virtual time.
func TestChecksTimeOutOnRealSockets(t *testing.T) {
	d := newHarness(t)
	c := shortTimeout(at(listen(t, "127.0.0.1:0"), 0))
	secure := get(c, URL{})
	secure.TLS = &TLS{}
	for _, target := range []Target{get(c, URL{}), secure, &SMTP{Conn: c}} {
		if got := d.ask(target); !strings.HasPrefix(got, "down: ") || !strings.Contains(got, "timed out after 0.3 s") {
			t.Errorf("%T: %q, want a timeout", target, got)
		}
	}
}

func TestServersThatNeverEnd(t *testing.T) {
	repeating := func(text string) func(net.Conn) {
		return func(c net.Conn) {
			io.WriteString(c, "HTTP/1.1 200 OK\r\n\r\n")
			writeForever(c, text)
		}
	}
	for name, c := range map[string]struct {
		respond func(net.Conn)
		want    string
	}{
		"silence":          {hang, "down: timed out after 0.3 s: no response"},
		"byte by byte":     {repeating("x"), "down: timed out after 0.3 s: the response did not end within "},
		"endless response": {repeating(strings.Repeat("x", progress)), "down: timed out after 1.2 s: the response did not end within "},
	} {
		if got := virtualHTTP(t, URL{Digest: sum("")}, c.respond); !strings.HasPrefix(got, c.want) {
			t.Errorf("%s: %q, want %q", name, got, c.want)
		}
	}
}

// A long response may exceed the timeout as long as it makes progress.
func TestLongResponseMayExceedTheTimeout(t *testing.T) {
	got := virtualHTTP(t, URL{}, func(c net.Conn) {
		io.WriteString(c, "HTTP/1.1 200 OK\r\n\r\n")
		junk := make([]byte, 2*progress)
		for range 5 {
			c.Write(junk)
			time.Sleep(100 * time.Millisecond)
		}
	})
	if got != "up: status 200" {
		t.Errorf("got %q", got)
	}
}

func TestTLSHandshakeTimesOut(t *testing.T) {
	h := get(virtualConn, URL{})
	h.TLS = &TLS{}
	if got := virtualCheck(t, hang, httpCheck(h)); got != "down: TLS handshake timed out after 0.3 s" {
		t.Errorf("got %q", got)
	}
}

// Postfix's postscreen pauses between the lines of its greeting to catch clients that speak too
// early.
func TestSMTPWaitsForEachGreetingLine(t *testing.T) {
	var spokeAfter string
	got := virtualSMTP(t, func(c net.Conn) {
		for _, line := range []string{"220-one\r\n", "220-two\r\n", "220 three\r\n"} {
			io.WriteString(c, line)
			c.SetReadDeadline(time.Now().Add(200 * time.Millisecond))
			if n, _ := c.Read(make([]byte, 100)); n > 0 {
				spokeAfter += line
			}
		}
		io.WriteString(c, "250 ok\r\n")
		c.SetReadDeadline(time.Time{})
		hang(c)
	})
	if got != "down: no reply to QUIT: timed out after 0.3 s" || spokeAfter != "220 three\r\n" {
		t.Errorf("got %q, and the check spoke after %q", got, spokeAfter)
	}
}

func TestSMTPByteByByte(t *testing.T) {
	if got := virtualSMTP(t, func(c net.Conn) { writeForever(c, "2") }); got != "down: no greeting: timed out after 0.3 s" {
		t.Errorf("got %q", got)
	}
}
