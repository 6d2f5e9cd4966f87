package e2e

import (
	"encoding/json"
	"net/http"
	"os"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/lab"
)

// webhook is a chat server that accepts messages unless it is down.
type webhook struct {
	mu     sync.Mutex
	isDown bool
	texts  []string
}

func (w *world) webhook(h *lab.Host, address string) *webhook {
	w.t.Helper()
	l, err := h.Listen("tcp", address)
	if err != nil {
		w.t.Fatal(err)
	}
	hook := &webhook{}
	server := &http.Server{Handler: hook, ReadHeaderTimeout: waitTimeout}
	w.t.Cleanup(func() { server.Close() })
	go func() { _ = server.Serve(l) }()
	return hook
}

func (h *webhook) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if r.URL.Path == "/unknown" { // as Slack does
		http.Redirect(w, r, "/hook", http.StatusFound)
		return
	}
	var message struct{ Text string }
	if err := json.NewDecoder(r.Body).Decode(&message); err != nil || h.isDown {
		w.WriteHeader(http.StatusServiceUnavailable)
		return
	}
	h.texts = append(h.texts, message.Text)
}

func (h *webhook) setDown(isDown bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.isDown = isDown
}

func (h *webhook) received() []string {
	h.mu.Lock()
	defer h.mu.Unlock()
	return slices.Clone(h.texts)
}

// withinAMinute waits for as long as a message may take.
func (w *world) withinAMinute(what string, ok func() bool) {
	w.t.Helper()
	for began := time.Now(); !ok(); w.pass(250 * time.Millisecond) {
		if time.Since(began) > time.Minute {
			noteTimeout(w.t)
			w.t.Fatalf("timed out waiting for %s", what)
		}
	}
}

// chatProgram returns the example of the manual.
func chatProgram(t *testing.T) string {
	t.Helper()
	page, err := os.ReadFile("../../docs/monitoring.md")
	if err != nil {
		t.Fatal(err)
	}
	match := regexp.MustCompile("(?s)```sh\n(#!/bin/sh\n# /usr/local/bin/alarm-to-chat.*?)```").FindSubmatch(page)
	if match == nil {
		t.Fatal("docs/monitoring.md has no alarm-to-chat")
	}
	return string(match[1])
}

// The reporter of a pair dies while the chat server is down.
func TestAlarmsReachTheChatAndMail(t *testing.T) {
	t.Parallel()
	const globals = "global_defs {\n notify_alarm /run/alarm-to-chat\n notification_email {\n ops@example.org\n }\n" +
		" smtp_server 10.7.0.200 2525\n smtp_helo_name lab\n router_id edge\n notification_email_from lb@example.org\n smtp_alert\n}\n"
	f := newFleet(t, fleetOptions{nodes: 2, conf: func(_ int, text string) string { return globals + text }, mesh: func(_ int, text string) string {
		return edit(t, text, " 10.7.0.3 }", " }")
	}})
	n1, n2 := f.node(1), f.node(2)
	hook, relay := f.webhook(f.hostNamed("client"), ":8080"), f.sink(f.hostNamed("client"), ":2525")
	install := func(m *member) {
		f.write(m.Host, "/run/alarm-to-chat", 0o755, chatProgram(t))
		f.write(m.Host, "/etc/keepmesh/chat-url", 0o600, "http://10.7.0.200:8080/hook\n")
	}
	install(n1)
	install(n2)
	f.write(n1.Host, "/etc/keepmesh/chat-url", 0o600, "http://10.7.0.200:8080/unknown\n")
	f.startAll()
	f.exits(n1, "preflight --notify", 1, "notify_alarm: n1 could not send .*status 302")
	install(n1)
	f.exits(n2, "preflight --notify", 0, "notify_alarm: n2 sent", "smtp_alert: n2 sent")
	hook.setDown(true)
	f.exits(n2, "preflight --notify", 1, "notify_alarm: n2 could not send .*exit 22.*503", "smtp_alert: n2 sent")

	f.powerOff(n1)
	f.withinAMinute("the failed delivery in status", func() bool {
		s, _ := f.ask(n2)
		return slices.ContainsFunc(s.Alarms, func(a status.Alarm) bool { return a.Kind == status.OfAlarmProgram })
	})
	hook.setDown(false)
	f.says(n2.proc, "WARN alarm firing: n1 is")
	f.withinAMinute("the retry", func() bool { return len(hook.received()) > 1 })
	f.boot(n1)
	install(n1)
	f.start(n1)
	f.withinAMinute("the end of the alarm", func() bool {
		return slices.ContainsFunc(hook.received(), func(text string) bool { return strings.Contains(text, "resolved warning: n1 is") })
	})
	f.says(n1.proc, "alarm resolved: n1 is")

	chat, mails := strings.Join(hook.received(), "\n"), strings.Join(f.mails(relay, 5), "")
	for _, c := range []struct{ all, text string }{
		{chat, "edge firing note: This is a test message"}, {chat, "edge firing warning: n1 is"}, {chat, "edge resolved warning: n1 is"},
		{mails, "Subject: [edge] WARNING: n1 is"},
	} {
		if strings.Count(c.all, c.text) != 1 {
			t.Errorf("want %q once in\n%s", c.text, c.all)
		}
	}
}
