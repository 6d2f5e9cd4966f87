package probe

import (
	"bufio"
	"io"
	"net"
	"strings"
	"testing"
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
				speakSMTP(c, greeting, answers, heard)
			}()
		}
	}()
	return at(l, longTimeout)
}

func speakSMTP(c net.Conn, greeting string, answers map[string]string, heard chan<- string) {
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
	d.want(&SMTP{Conn: to("127.0.0.1:1", longTimeout)}, "down: refused")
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
		var got string
		if strings.Contains(row.want, "timed out") {
			got = virtualSMTP(t, func(c net.Conn) { speakSMTP(c, row.greeting, row.answers, nil) })
		} else {
			got = d.ask(&SMTP{Conn: mailServer(t, row.greeting, row.answers, nil)})
		}
		if got != row.want {
			t.Errorf("greeting %.20q: %q, want %q", row.greeting, got, row.want)
		}
	}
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
	d.want(&SMTP{Conn: at(l, longTimeout)}, "down: no greeting: the server closed the connection")
}
