package mail

import (
	"bytes"
	"errors"
	"fmt"
	"log/slog"
	"net/mail"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/internal/service/alarms"
	"github.com/keepmesh/keepmesh/lab/virtual"
)

const toSecond = "RCPT TO:<two@example.org>"

// replyOnce makes the relay override its reply to the first occurrence of a command.
func (r *relay) replyOnce(command, reply string) {
	var isUsed atomic.Bool
	r.answers(func(c string) string {
		if c == command && !isUsed.Swap(true) {
			return reply
		}
		return ""
	})
}

func recipientsOf(lines []string) (to []string) {
	for _, l := range lines {
		if strings.HasPrefix(l, "RCPT") {
			to = append(to, strings.TrimSpace(l))
		}
	}
	return to
}

func TestDeferredRecipientGetsTheSameMailLater(t *testing.T) {
	for _, reply := range []string{"450 greylisted", "552 too many recipients"} {
		virtual.Run(t, reply, func(t *testing.T) {
			r := newRelay(t)
			r.replyOnce(toSecond, reply)
			q := newQueue(t, r.config(), Options{})
			q.Send(Message{Subject: "one"})
			first, retry := r.next(t), r.next(t)
			if got := recipientsOf(retry); !slices.Equal(got, []string{toSecond}) {
				t.Errorf("the retry went to %q", got)
			}
			id := header(first, "Message-ID")
			if !regexp.MustCompile(`^<\w+@[\w.]+>$`).MatchString(id) || header(retry, "Message-ID") != id {
				t.Errorf("the IDs are %q and %q", id, header(retry, "Message-ID"))
			}
			q.Send(Message{Subject: "one"})
			if header(r.next(t), "Message-ID") == id {
				t.Error("two mails have the same ID")
			}
		})
	}
}

func TestRefusalIsShownButNotAwaited(t *testing.T) {
	for _, command := range []string{toSecond, "DATA"} {
		virtual.Run(t, command, func(t *testing.T) {
			r, shown := newRelay(t), alarms.NewSet()
			r.replyOnce(command, "554 denied")
			newQueue(t, r.config(), Options{Log: slog.New(shown.LogHandler(slog.DiscardHandler))}).Send(Message{Subject: "one"})
			time.Sleep(time.Second)
			s := status.Status{Alarms: shown.List(time.Now())}
			if len(s.Alarms) != 1 || !strings.Contains(s.Alarms[0].Text, "denied") || len(s.Pending()) > 0 {
				t.Errorf("status shows %v, and waits for %q", s.Alarms, s.Pending())
			}
		})
	}
}

func TestSendNowReportsEachRecipient(t *testing.T) {
	for _, c := range []struct{ command, reply, accepted, err string }{
		{toSecond, "554 denied", "[ops@example.org]", "two@example.org"},
		{toSecond, "450 later", "[ops@example.org]", "two@example.org"},
		{toSecond, "421 closing", "[]", "421"},
		{"DATA", "451 later", "[]", "DATA"},
	} {
		virtual.Run(t, c.reply, func(t *testing.T) {
			r := newRelay(t)
			r.replyOnce(c.command, c.reply)
			accepted, err := SendNow(t.Context(), r.config(), Message{})
			if fmt.Sprint(accepted) != c.accepted || !strings.Contains(fmt.Sprint(err), c.err) {
				t.Errorf("got %v, %v; want %s and an error with %q", accepted, err, c.accepted, c.err)
			}
		})
	}
}

func TestSendNowTellsARefusalFromADeferral(t *testing.T) {
	for _, c := range []struct {
		command, reply string
		isRefused      bool
	}{
		{toSecond, "550 unknown", true},
		{"DATA", "554 denied", true},
		{toSecond, "552 too many recipients", false},
		{toSecond, "450 later", false},
	} {
		virtual.Run(t, c.reply, func(t *testing.T) {
			r := newRelay(t)
			r.replyOnce(c.command, c.reply)
			_, err := SendNow(t.Context(), r.config(), Message{})
			if err == nil || errors.As(err, new(*RefusedError)) != c.isRefused {
				t.Errorf("got %#v", err)
			}
		})
	}
}

func TestEachStepHasItsOwnTimeout(t *testing.T) {
	for _, c := range []struct {
		step, text time.Duration
		want       string
	}{
		{29 * time.Second, 9 * time.Minute, "<nil>"},
		{31 * time.Second, 0, "greeting: the relay did not reply within 30s"},
		{0, 11 * time.Minute, "end of the text: the relay did not reply within 10m0s"},
	} {
		virtual.Run(t, c.want, func(t *testing.T) {
			r := newRelay(t)
			r.answers(func(command string) string {
				if command == "." {
					time.Sleep(c.text)
				} else {
					time.Sleep(c.step)
				}
				return ""
			})
			cfg := r.config()
			cfg.Timeout = 30 * time.Second
			if _, err := SendNow(t.Context(), cfg, Message{}); fmt.Sprint(err) != c.want {
				t.Errorf("got %v", err)
			}
		})
	}
}

func TestHeadersAreShortASCIILines(t *testing.T) {
	cfg := Config{From: "a@example.org", To: slices.Repeat([]string{"somebody@example.org"}, 100)}
	m := Alarm("zürich", "subject", "text", time.Now())
	raw := compose(&cfg, &m)
	for line := range bytes.Lines(raw) {
		if len(line) > maxLine || !isASCII(string(line)) {
			t.Errorf("a relay may refuse the line %.80q", line)
		}
	}
	parsed, err := mail.ReadMessage(bytes.NewReader(raw))
	if err != nil {
		t.Fatal(err)
	}
	if to, err := parsed.Header.AddressList("To"); len(to) != len(cfg.To) {
		t.Errorf("the header has %d recipients: %v", len(to), err)
	}
}
