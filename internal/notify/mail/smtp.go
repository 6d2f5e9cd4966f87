package mail

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/textproto"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/keepmesh/keepmesh/internal/util/sockets"
)

// verdict classifies a failed attempt.
type verdict uint8

const (
	unreachable verdict = iota // the relay is unreachable, so all mails wait
	deferred                   // this mail is deferred (4xx)
	refused                    // this mail is rejected (5xx)
)

// failure is a step that has failed.
type failure struct {
	verdict   verdict
	recipient string // empty unless err is a reply to RCPT TO
	err       error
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

const (
	// textTimeout is the minimum timeout for the reply to the text (RFC 5321 section 4.5.3.2.6). The
	// relay may have the mail by then, so giving up early causes duplicates.
	textTimeout = 10 * time.Minute
	// maxReplyBytes limits all replies of one session.
	maxReplyBytes = 1 << 20
)

// outcome is the result of one SMTP session.
type outcome struct {
	accepted []string   // the recipients for whom the relay has taken the mail
	rejected []*failure // the negative replies to RCPT TO
	failure  *failure   // nil unless another step has failed; accepted is empty then
}

// deliver runs one SMTP session for the recipients that are not in m.Skip. Config.Timeout applies to
// connecting and to each step, and ctx aborts it. A timeout after the body is retried although the
// relay may have the mail, because a duplicate alert is better than none.
func deliver(ctx context.Context, c *Config, m *Message) outcome {
	to := slices.DeleteFunc(slices.Clone(c.To), func(r string) bool { return slices.Contains(m.Skip, r) })
	if len(to) == 0 {
		return outcome{}
	}
	conn, err := sockets.Dial(ctx, &net.Dialer{Timeout: c.Timeout}, "tcp", c.Server)
	if err != nil {
		return outcome{failure: judge("connecting", err)}
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { conn.Close() })()
	d := dialogue{
		conn: conn, timeout: c.Timeout,
		in:  textproto.NewReader(bufio.NewReader(io.LimitReader(conn, maxReplyBytes))),
		out: textproto.NewWriter(bufio.NewWriter(conn)),
	}
	o := d.transact(c, to, compose(c, m))
	if o.failure == nil || o.failure.verdict != unreachable {
		_ = d.command(221, "QUIT") // the outcome does not depend on it
	}
	return o
}

// dialogue is an SMTP connection with a timeout for each step.
type dialogue struct {
	conn    net.Conn
	in      *textproto.Reader
	out     *textproto.Writer
	timeout time.Duration
}

// transact runs the session from the greeting to the reply to the text.
func (d *dialogue) transact(c *Config, to []string, text []byte) outcome {
	step, err := "greeting", d.expect(220, d.timeout)
	if err == nil {
		step, err = "HELO", d.command(250, "HELO %s", oneLine(c.Helo))
	}
	if err != nil {
		f := judge(step, err)
		f.verdict = unreachable // a 554 here is about this host or the relay, not the mail
		return outcome{failure: f}
	}
	if err := d.command(25, "MAIL FROM:<%s>", envelope(c.From)); err != nil {
		return outcome{failure: judge("MAIL FROM", err)}
	}
	o := d.recipients(to)
	if len(o.accepted) == 0 {
		return o
	}
	if err := d.command(354, "DATA"); err != nil {
		return outcome{rejected: o.rejected, failure: judge("DATA", err)}
	}
	if err := d.body(text); err != nil {
		return outcome{rejected: o.rejected, failure: judge("end of the text", err)}
	}
	return o
}

// expect reads a reply, which must have the given code or begin with its digits.
func (d *dialogue) expect(code int, timeout time.Duration) error {
	_ = d.conn.SetReadDeadline(time.Now().Add(timeout))
	_, _, err := d.in.ReadResponse(code)
	if errors.Is(err, os.ErrDeadlineExceeded) {
		return fmt.Errorf("the relay did not reply within %v", timeout)
	}
	return err
}

// command sends a command, and expects a reply code or its first digits.
func (d *dialogue) command(code int, format string, a ...any) error {
	_ = d.conn.SetWriteDeadline(time.Now().Add(d.timeout))
	if err := d.out.PrintfLine(format, a...); err != nil {
		return err
	}
	return d.expect(code, d.timeout)
}

func (d *dialogue) body(b []byte) error {
	_ = d.conn.SetWriteDeadline(time.Now().Add(d.timeout))
	w := d.out.DotWriter()
	_, _ = w.Write(b) // Close returns the error too
	if err := w.Close(); err != nil {
		return err
	}
	return d.expect(250, max(d.timeout, textTimeout))
}

// recipients sends RCPT TO for each recipient.
func (d *dialogue) recipients(to []string) (o outcome) {
	for _, r := range to {
		err := d.command(25, "RCPT TO:<%s>", envelope(r))
		if err == nil {
			o.accepted = append(o.accepted, r)
			continue
		}
		f := judge("RCPT TO "+r, err)
		if f.verdict == unreachable {
			return outcome{failure: f}
		}
		if reply, ok := errors.AsType[*textproto.Error](err); ok && reply.Code == 552 {
			f.verdict = deferred // too many recipients (RFC 5321 section 4.5.3.1.10)
		}
		f.recipient = r
		o.rejected = append(o.rejected, f)
	}
	return o
}

// envelope returns the bare address for MAIL FROM and RCPT TO. Relays reject a display name there,
// although keepalived sends it.
func envelope(a string) string {
	if open, end := strings.LastIndexByte(a, '<'), strings.LastIndexByte(a, '>'); open >= 0 && end > open {
		a = a[open+1 : end]
	}
	return strings.TrimSpace(oneLine(a))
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
