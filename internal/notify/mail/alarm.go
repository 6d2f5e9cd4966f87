package mail

import (
	"context"
	"errors"
	"mime"
	"mime/quotedprintable"
	"slices"
	"strings"
	"time"

	"github.com/keepmesh/keepmesh/internal/util/xslices"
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
	prefix := "[" + routerID + "] "
	subject = strings.ReplaceAll(subject, "=?", "= ?")
	if !isASCII(prefix) {
		return mime.QEncoding.Encode("utf-8", prefix+subject)
	}
	return prefix + mime.QEncoding.Encode("utf-8", subject)
}

// SendNow makes one attempt to deliver a mail, without a queue. It returns the recipients that the
// relay has accepted, and an error unless those are all that were left.
func SendNow(ctx context.Context, c Config, m Message) (accepted []string, err error) {
	host := ""
	if c.Helo == "" || strings.HasSuffix(c.From, "@") || strings.HasPrefix(m.Subject, "[] ") {
		host, _ = fullName(ctx) // the short name is better than no mail
	}
	named, message := c.named(&m, host)
	o := deliver(ctx, &named, &message)
	failures := o.rejected
	if o.failure != nil {
		failures = append(failures, o.failure)
	}
	if len(failures) == 0 {
		return o.accepted, nil
	}
	text := strings.Join(xslices.Map(failures, (*failure).Error), "; ")
	if slices.ContainsFunc(failures, func(f *failure) bool { return f.verdict != refused }) {
		return o.accepted, errors.New(text)
	}
	return o.accepted, &RefusedError{Replies: text}
}

// RefusedError means that the relay has refused a mail for good (5xx), for all recipients that lack it.
type RefusedError struct {
	Replies string // of the relay, each with its command
}

// Error returns the relay's replies.
func (e *RefusedError) Error() string { return e.Replies }
