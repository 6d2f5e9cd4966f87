package mail

import (
	"bytes"
	"crypto/sha256"
	"fmt"
	"strings"
	"time"

	"github.com/keepmesh/keepmesh/internal/notify"
)

// Message is one alert mail.
type Message struct {
	Subject string // starts with [router_id]; an empty [] is filled with the host's full name
	Text    string
	At      time.Time // when it happened; Send sets it if it is zero

	// Key determines the Message-ID. It is unique, and the same in each attempt on any node. Send sets it.
	Key string
	// Skip lists the recipients that earlier attempts have dealt with. The To header still has them.
	Skip []string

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
	line("Message-ID: ", messageID(m.Key))
	line("From: ", c.From)
	line("Subject: ", m.Subject)
	line("X-Mailer: Keepalived")
	to := "To: " + oneLine(strings.Join(c.To, ", "))
	if len(to) > maxLine {
		to = strings.ReplaceAll(to, ", ", ",\r\n ")
	}
	b.WriteString(to + "\r\n")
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

// messageID returns the ID of RFC 5322 section 3.6.4. It has no host name, because another node may
// make the next attempt.
func messageID(key string) string {
	sum := sha256.Sum256([]byte(key))
	return fmt.Sprintf("<%x@keepmesh.invalid>", sum[:16])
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
