package mail

import (
	"context"
	"errors"
	"mime"
	"mime/quotedprintable"
	"strings"
	"time"
)

// Alarm returns the mail about an alarm. Its subject and text may have any UTF-8 and any length.
func Alarm(routerID, subject, text string, at time.Time) Message {
	if len(text) > maxLine || !isASCII(text) {
		var encoded strings.Builder
		w := quotedprintable.NewWriter(&encoded)
		_, _ = w.Write([]byte(text)) // a strings.Builder cannot fail
		_ = w.Close()
		return Message{Subject: alarmSubject(routerID, subject), Text: encoded.String(), At: at, IsEncoded: true}
	}
	return Message{Subject: alarmSubject(routerID, subject), Text: text, At: at}
}

// maxLine is the longest line that RFC 5322 allows, in bytes.
const maxLine = 998

func isASCII(s string) bool { return !strings.ContainsFunc(s, func(r rune) bool { return r > '~' }) }

// alarmSubject encodes a subject. The output of a script must not pass for an encoded word.
func alarmSubject(routerID, subject string) string {
	return "[" + routerID + "] " + mime.QEncoding.Encode("utf-8", strings.ReplaceAll(subject, "=?", "= ?"))
}

// SendNow makes one attempt to deliver a mail, without a queue. It succeeds if the relay accepts any
// recipient.
func SendNow(ctx context.Context, c Config, m Message) error {
	host := ""
	if c.Helo == "" || strings.HasSuffix(c.From, "@") || strings.HasPrefix(m.Subject, "[] ") {
		host, _ = fullName(ctx) // the short name is better than no mail
	}
	named, message := c.named(&m, host)
	_, f := deliver(ctx, &named, &message)
	switch {
	case f == nil:
		return nil
	case ctx.Err() != nil:
		return errors.New("the relay " + c.Server + " did not reply in time")
	}
	return f
}
