package probe

import (
	"bufio"
	"io"
	"net"
	"strings"
	"testing"
	"time"
)

// mailServer speaks as much SMTP (RFC 5321) as a check needs. It sends the greeting and the given
// replies to commands.
func mailServer(t *testing.T, greeting string, answers map[string]string, heard chan<- string) Conn {
	t.Helper()
	l := listen(t, "127.0.0.1:0")
	go func() {
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			go func() {
				defer c.Close()
				io.WriteString(c, greeting)
				for r := bufio.NewReader(c); ; {
					line, err := r.ReadString('\n')
					if err != nil {
						return
					}
					if heard != nil {
						heard <- line
					}
					verb, _, _ := strings.Cut(strings.TrimSpace(line), " ")
					answer, ok := answers[verb]
					if !ok {
						return
					}
					io.WriteString(c, answer)
				}
			}()
		}
	}()
	return at(l, 300*time.Millisecond)
}

var polite = map[string]string{"HELO": "250 pleased\r\n", "QUIT": "221 bye\r\n"}

func TestSMTP(t *testing.T) {
	d := newHarness(t)
	heard := make(chan string, 10)
	c := mailServer(t, "220 mail.example ready\r\n", polite, heard)
	d.want(&SMTP{Conn: c}, "up: greeted")
	if got := <-heard + <-heard; got != "HELO smtpchecker.keepalived.org\r\nQUIT\r\n" {
		t.Errorf("sent %q", got)
	}
	d.want(&SMTP{Conn: c, Helo: "lb.example"}, "up: greeted")
	if got := <-heard; got != "HELO lb.example\r\n" {
		t.Errorf("sent %q", got)
	}
	d.want(&SMTP{Conn: mailServer(t, "554 go away\r\n", nil, nil)}, `down: greeting is "554 go away", 220 expected`)
	d.want(&SMTP{Conn: to("127.0.0.1:1", time.Second)}, "down: refused")
}

func TestSMTPServersThatMisbehave(t *testing.T) {
	d := newHarness(t)
	for _, row := range []struct {
		greeting string
		answers  map[string]string
		want     string
	}{
		{"554 no\r\n", polite, `down: greeting is "554 no", 220 expected`},
		{"220-many\r\n220-\r\n220 lines\r\n", polite, "up: greeted"},
		{"220\r\n", polite, "up: greeted"},
		{"220-go\r\n554 away\r\n", polite, `down: greeting is "554 away", 220 expected`},
		{"220-and so on\r\n", polite, "down: no greeting: timed out after 0.3 s"},
		{strings.Repeat("220-and so on\r\n", 101), polite, "down: no greeting: no end in 100 lines"},
		{"220 hi\r\n", map[string]string{"HELO": "250-ok\r\n250 PIPELINING\r\n", "QUIT": "221-good\r\n221 bye\r\n"}, "up: greeted"},
		{"hello\r\n", polite, `down: greeting is "hello", 220 expected`},
		{"\x00\xff\r\n", polite, `down: greeting is "\x00\xff", 220 expected`},
		{"220 hi\r\n", map[string]string{"HELO": "502 what\r\n"}, `down: reply to HELO is "502 what", 250 expected`},
		{"220 hi\r\n", map[string]string{"HELO": "250 ok\r\n", "QUIT": "bye!\n"}, "up: greeted"},
		{"220 hi\r\n", map[string]string{"HELO": "250 ok\r\n"}, "up: greeted"},
		{"220 hi\r\n", map[string]string{"HELO": ""}, "down: no reply to HELO: timed out after 0.3 s"},
		{"220 no end of line", nil, "down: no greeting: timed out after 0.3 s"},
		{"", nil, "down: no greeting: timed out after 0.3 s"},
		{strings.Repeat("x", 5000), nil, "down: no greeting: no end of line in 4096 bytes"},
	} {
		if got := d.ask(&SMTP{Conn: mailServer(t, row.greeting, row.answers, nil)}); got != row.want {
			t.Errorf("greeting %.20q: %q, want %q", row.greeting, got, row.want)
		}
	}
}

// Postfix's postscreen pauses between the lines of its greeting to catch clients that speak too
// early.
func TestSMTPWaitsForEachGreetingLine(t *testing.T) {
	d := newHarness(t)
	heard := make(chan string, 10)
	l := listen(t, "127.0.0.1:0")
	go func() {
		c, err := l.Accept()
		if err != nil {
			return
		}
		defer c.Close()
		for _, line := range []string{"220-one\r\n", "220-two\r\n", "220 three\r\n"} {
			io.WriteString(c, line)
			c.SetReadDeadline(time.Now().Add(200 * time.Millisecond))
			if n, _ := c.Read(make([]byte, 10)); n > 0 {
				heard <- line
			}
		}
		io.WriteString(c, "250 ok\r\n")
		c.SetReadDeadline(time.Time{})
		io.Copy(io.Discard, c)
	}()
	c := at(l, 300*time.Millisecond)
	d.want(&SMTP{Conn: c}, "down: no reply to QUIT: timed out after 0.3 s")
	if got := <-heard; got != "220 three\r\n" {
		t.Errorf("spoke after %q", got)
	}
}

func TestSMTPByteByByte(t *testing.T) {
	d := newHarness(t)
	l := listen(t, "127.0.0.1:0")
	go func() {
		c, err := l.Accept()
		if err != nil {
			return
		}
		defer c.Close()
		for {
			if _, err := c.Write([]byte("2")); err != nil {
				return
			}
			time.Sleep(5 * time.Millisecond)
		}
	}()
	c := at(l, 200*time.Millisecond)
	d.want(&SMTP{Conn: c}, "down: no greeting: timed out after 0.2 s")
}

func TestSMTPServerThatHangsUp(t *testing.T) {
	d := newHarness(t)
	l := listen(t, "127.0.0.1:0")
	go func() {
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			c.(*net.TCPConn).CloseWrite()
			io.Copy(io.Discard, c)
			c.Close()
		}
	}()
	d.want(&SMTP{Conn: at(l, time.Second)}, "down: no greeting: the server closed the connection")
}
