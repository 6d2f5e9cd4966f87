package mail

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/textproto"
	"os"
	"strings"
	"time"

	"github.com/keepmesh/keepmesh/daemon/control/notify"
)

// verdict classifies a failed attempt.
type verdict uint8

const (
	unreachable verdict = iota // the relay is unreachable, so all mails wait
	deferred                   // this mail is deferred (4xx)
	refused                    // this mail is rejected (5xx)
)

// failure is an attempt that did not deliver.
type failure struct {
	verdict verdict
	err     error
}

func (f *failure) Error() string { return f.err.Error() }
func (f *failure) Unwrap() error { return f.err }

// judge classifies the error of a step. 421 means that the relay is shutting down, at any step (RFC
// 5321 section 3.8).
func judge(step string, err error) *failure {
	f := &failure{verdict: unreachable, err: fmt.Errorf("%s: %w", step, err)}
	if reply, ok := errors.AsType[*textproto.Error](err); ok && reply.Code != 421 {
		switch reply.Code / 100 {
		case 4:
			f.verdict = deferred
		case 5:
			f.verdict = refused
		}
	}
	return f
}

// deliver runs one SMTP session. Config.Timeout applies to connecting and to each step, and ctx
// aborts it. rejected has the recipients that the relay refused while it accepted others. A timeout
// after the body is retried although the relay may have the mail, because a duplicate alert is
// better than none.
func deliver(ctx context.Context, c *Config, m *Message) (rejected []error, fail *failure) {
	dialer := net.Dialer{Timeout: c.Timeout}
	conn, err := dialer.DialContext(ctx, "tcp", c.Server)
	if err != nil {
		return nil, judge("connecting", err)
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { conn.Close() })()
	d := dialogue{text: textproto.NewConn(conn), conn: conn, limit: c.Timeout}
	d.extend()

	step, err := "greeting", d.expect(220)
	if err == nil {
		step, err = "HELO", d.command(250, "HELO %s", oneLine(c.Helo))
	}
	if err != nil {
		f := judge(step, err)
		f.verdict = unreachable // a 554 here is about this host or the relay, not the mail
		return nil, f
	}
	if err := d.command(25, "MAIL FROM:<%s>", envelope(c.From)); err != nil {
		return nil, judge("MAIL FROM", err)
	}
	rejected, f := d.recipients(c.To)
	if f != nil {
		return nil, f
	}
	if err := d.command(354, "DATA"); err != nil {
		return nil, judge("DATA", err)
	}
	if err := d.body(compose(c, m)); err != nil {
		return nil, judge("end of the text", err)
	}
	d.quit()
	return rejected, nil
}

// dialogue is an SMTP connection with a timeout for each step.
type dialogue struct {
	text  *textproto.Conn
	conn  net.Conn
	limit time.Duration
}

func (d *dialogue) expect(code int) error {
	_, _, err := d.text.ReadResponse(code)
	return err
}

func (d *dialogue) extend() { _ = d.conn.SetDeadline(time.Now().Add(d.limit)) }

// command sends a command, and expects a reply code or its first digits.
func (d *dialogue) command(code int, format string, a ...any) error {
	d.extend()
	if err := d.text.PrintfLine(format, a...); err != nil {
		return err
	}
	return d.expect(code)
}

func (d *dialogue) body(b []byte) error {
	d.extend()
	w := d.text.DotWriter()
	_, _ = w.Write(b) // Close returns the error too
	if err := w.Close(); err != nil {
		return err
	}
	return d.expect(250)
}

// recipients sends RCPT TO for each recipient. It fails if none is accepted, and then prefers a
// temporary error to a permanent one.
func (d *dialogue) recipients(to []string) (rejected []error, fail *failure) {
	for _, r := range to {
		err := d.command(25, "RCPT TO:<%s>", envelope(r))
		if err == nil {
			continue
		}
		f := judge("RCPT TO "+r, err)
		if f.verdict == unreachable {
			return nil, f
		}
		if fail == nil || f.verdict == deferred {
			fail = f
		}
		rejected = append(rejected, f)
	}
	if len(rejected) < len(to) {
		return rejected, nil
	}
	d.quit()
	return nil, fail
}

// quit ends the session. Its result does not matter.
func (d *dialogue) quit() { _ = d.command(221, "QUIT") }

// Message is one alert mail.
type Message struct {
	Subject string // starts with [router_id]; an empty [] is filled with the host's full name
	Text    string
	At      time.Time // when it happened; Send sets it if it is zero

	IsEncoded bool // Text is UTF-8 in quoted-printable
}

// alerts are keepalived's mail texts for each state.
var alerts = map[string]struct{ subject, instance, group string }{
	notify.Master:  {"Entering MASTER state", "VRRP Instance is now owning VRRP VIPs", "All VRRP group instances are now in MASTER state"},
	notify.Backup:  {"Entering BACKUP state", "VRRP Instance is no longer owning VRRP VIPs", "All VRRP group instances are now in BACKUP state"},
	notify.Fault:   {"Entering FAULT state", "VRRP Instance is no longer owning VRRP VIPs", "All VRRP group instances are now in FAULT state"},
	notify.Stop:    {"Stopping", "VRRP Instance stopping", "All VRRP group instances are now stopping"},
	notify.Deleted: {"Deleted", "VRRP Deleted at reload", "VRRP Deleted at reload"},
}

// VRRP returns keepalived's alert for a transition of an instance or sync group, and false if
// keepalived sends none.
func VRRP(routerID string, group bool, name, state string) (Message, bool) {
	a, sent := alerts[state]
	kind, text := "Instance", a.instance
	if group {
		kind, text = "Group", a.group
	}
	return Message{Subject: "[" + routerID + "] VRRP " + kind + " " + name + " - " + a.subject, Text: "=> " + text + " <="}, sent
}

// dateLayout is RFC 5322 section 3.3, as keepalived writes it.
const dateLayout = "Mon, 02 Jan 2006 15:04:05 -0700"

// compose returns the headers and body, with CRLF line endings.
func compose(c *Config, m *Message) []byte {
	var b bytes.Buffer
	line := func(parts ...string) {
		for _, p := range parts {
			b.WriteString(oneLine(p))
		}
		b.WriteString("\r\n")
	}
	line("Date: ", m.At.Format(dateLayout))
	line("From: ", c.From)
	line("Subject: ", m.Subject)
	line("X-Mailer: Keepalived")
	line("To: ", strings.Join(c.To, ", "))
	if m.IsEncoded {
		line("MIME-Version: 1.0")
		line("Content-Type: text/plain; charset=utf-8")
		line("Content-Transfer-Encoding: quoted-printable")
	}
	line()
	for l := range strings.Lines(m.Text) {
		line(strings.TrimRight(l, "\r\n"))
	}
	line()
	return b.Bytes()
}

// oneLine removes line breaks, which would start another header, and NUL, which RFC 5322 forbids.
func oneLine(s string) string {
	return strings.Map(func(r rune) rune {
		if r == '\r' || r == '\n' || r == 0 {
			return -1
		}
		return r
	}, s)
}

// envelope returns the bare address for MAIL FROM and RCPT TO. Relays reject a display name there,
// although keepalived sends it.
func envelope(a string) string {
	if open, end := strings.LastIndexByte(a, '<'), strings.LastIndexByte(a, '>'); open >= 0 && end > open {
		a = a[open+1 : end]
	}
	return strings.TrimSpace(oneLine(a))
}

// RealServer returns keepalived's alert for a real server that was added or removed, or whose
// checker has changed. The names are keepalived's, such as "[10.0.0.2]:tcp:80". reason is the body
// without its arrows, such as "TCP CHECK failed on service".
func RealServer(routerID, real, virtual string, up bool, reason string) Message {
	return server(routerID, "Realserver "+real+" of virtual server "+virtual, up, reason)
}

// VirtualServer is keepalived's alert for a quorum that was gained or lost.
func VirtualServer(routerID, virtual string, up bool, reason string) Message {
	return server(routerID, "Virtualserver "+virtual, up, reason)
}

func server(routerID, name string, up bool, reason string) Message {
	state := "DOWN"
	if up {
		state = "UP"
	}
	return Message{Subject: "[" + routerID + "] " + name + " - " + state, Text: "=> " + reason + " <="}
}

// nameTime is the timeout for looking up the host's full name.
const nameTime = 5 * time.Second

// fullName returns this host's fully qualified name from /etc/hosts or DNS, as keepalived does with
// AI_CANONNAME. Relays reject short names in HELO and in a sender. On an error it returns the short
// name.
func fullName(ctx context.Context) (string, error) {
	node, err := os.Hostname()
	if err != nil {
		return "localhost", err
	}
	ctx, cancel := context.WithTimeout(ctx, nameTime)
	defer cancel()
	full, err := net.DefaultResolver.LookupCNAME(ctx, node)
	if err != nil {
		return node, err
	}
	return chosenName(node, full), nil
}

// chosenName keeps the short name if /etc/hosts makes it an alias of localhost.
func chosenName(node, full string) string {
	full = strings.TrimSuffix(full, ".")
	if full == "" || strings.HasPrefix(full, "localhost") {
		return node
	}
	return full
}

// named fills in the host's name where the configuration has none: in HELO, after a sender that
// ends with @, and as the router_id of a subject.
func (c *Config) named(m *Message, host string) (Config, Message) {
	named, message := *c, *m
	named.Helo = cmp.Or(named.Helo, host)
	if strings.HasSuffix(named.From, "@") {
		named.From += host
	}
	if rest, ok := strings.CutPrefix(message.Subject, "[] "); ok {
		message.Subject = "[" + host + "] " + rest
	}
	return named, message
}
