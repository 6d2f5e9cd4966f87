package mail

import (
	"bytes"
	"io"
	"mime"
	"mime/quotedprintable"
	"net/mail"
	"strings"
	"testing"
	"time"
)

func TestScriptOutputStaysTextInAMail(t *testing.T) {
	for _, text := range []string{"größer", "x\r\nBcc: evil@example.org", strings.Repeat("long ", 400) + "end"} {
		subject := text[:min(len(text), 100)]
		m := Alarm("lb1", subject, text, time.Now())
		raw := compose(&Config{From: "a@example.org", To: []string{"b@example.org"}}, &m)
		for line := range bytes.Lines(raw) {
			if len(line) > maxLine || !isASCII(string(line)) {
				t.Errorf("a relay may refuse the line %q", line)
			}
		}
		parsed, err := mail.ReadMessage(bytes.NewReader(raw))
		if err != nil {
			t.Fatal(err)
		}
		got, err := new(mime.WordDecoder).DecodeHeader(parsed.Header.Get("Subject"))
		if err != nil || got != strings.TrimSpace("[lb1] "+subject) || parsed.Header.Get("Bcc") != "" {
			t.Errorf("the subject is %q (%v) in\n%s", got, err, raw)
		}
		body := parsed.Body
		if parsed.Header.Get("Content-Transfer-Encoding") == "quoted-printable" {
			body = quotedprintable.NewReader(body)
		}
		if decoded, err := io.ReadAll(body); err != nil || strings.TrimSpace(string(decoded)) != text {
			t.Errorf("the body is %q (%v), want %q", decoded, err, text)
		}
	}
	if m := Alarm("lb1", "=?utf-8?q?forged?=", "", time.Now()); strings.Contains(m.Subject, "=?") {
		t.Errorf("the subject %q has an encoded word", m.Subject)
	}
}
