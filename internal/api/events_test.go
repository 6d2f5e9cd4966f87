package api

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/daemon/client"
	"github.com/keepmesh/keepmesh/daemon/events"
	"github.com/keepmesh/keepmesh/internal/util/sockets"
	"github.com/keepmesh/keepmesh/lab/virtual"
)

// The server's write timeout does not end a stream, and a client that reconnects with its last
// event ID gets the events that it missed.
func TestEventStreamSurvivesWriteTimeoutAndResumes(t *testing.T) {
	virtual.Test(t, testEventStreamSurvivesWriteTimeoutAndResumes)
}

func testEventStreamSurvivesWriteTimeoutAndResumes(t *testing.T) {
	s := newServer(new(fakeNode))
	mux := http.NewServeMux()
	mux.HandleFunc("GET /v1/events", s.serveEvents)
	mux.HandleFunc("GET /v1/cluster/events", s.serveClusterEvents)
	listener, err := sockets.Listen(t.Context(), new(net.ListenConfig), "tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	server := &http.Server{Handler: mux, WriteTimeout: 50 * time.Millisecond}
	go server.Serve(listener)
	defer server.Close()
	transport := &http.Transport{DialContext: func(ctx context.Context, network, addr string) (net.Conn, error) {
		return sockets.Dial(ctx, new(net.Dialer), network, addr)
	}}
	add := func(text string) { s.events.Add(events.Event{At: time.Now(), Node: "n1", Text: text}) }
	add("first")
	for _, path := range []string{"/v1/events", "/v1/cluster/events"} {
		last := ""
		follow := func(want ...string) {
			t.Helper()
			ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
			defer cancel()
			r, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+listener.Addr().String()+path+"?follow=1", nil)
			if err != nil {
				t.Fatal(err)
			}
			r.Header.Set("Last-Event-ID", last)
			res, err := transport.RoundTrip(r)
			if err != nil {
				t.Fatal(err)
			}
			defer res.Body.Close()
			lines := bufio.NewScanner(res.Body)
			for _, text := range want {
				if text == "late" {
					time.Sleep(3 * server.WriteTimeout)
					add(text)
				}
				var e client.EventLine
				if !lines.Scan() || json.Unmarshal(lines.Bytes(), &e) != nil || e.Text != text {
					t.Fatalf("%s after %q: got %q, want %q, %v", path, last, lines.Text(), text, lines.Err())
				}
				last = e.ID
			}
		}
		follow("first", "late")
		add("between")
		follow("between", "late")
		s.events = events.NewLog() // the disk was lost
		add("first")
		follow("first")
	}
}

// A client that was away for long also gets the events that are no longer in memory.
func TestOldEventsAreReadFromDisk(t *testing.T) {
	const last = 5000
	var text strings.Builder
	for n := range last {
		fmt.Fprintf(&text, `{"seq":%d,"at":"2026-01-02T03:04:05Z","node":"n1","kind":"state"}`+"\n", n+1)
	}
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "events.jsonl"), []byte(text.String()), 0o600); err != nil {
		t.Fatal(err)
	}
	s := newServer(new(fakeNode))
	if err := s.events.Keep(dir, func(err error) { t.Error(err) }); err != nil {
		t.Fatal(err)
	}
	defer s.events.Close()
	for path, ask := range map[string]http.HandlerFunc{"/v1/events?after=7": s.serveEvents, "/v1/cluster/events?after=n1%3D7": s.serveClusterEvents} {
		w := httptest.NewRecorder()
		ask(w, httptest.NewRequest(http.MethodGet, path, nil))
		if n := strings.Count(w.Body.String(), "\n"); n != last-7 {
			t.Errorf("%s gives %d of %d events", path, n, last-7)
		}
	}
}

// The kind ALARM is upper case, but people type it in lower case.
func TestEventKindIsCaseInsensitive(t *testing.T) {
	q := eventQuery{kind: "alarm"}
	if !q.matches(&events.Event{Kind: "ALARM"}) || q.matches(&events.Event{Kind: "state"}) {
		t.Error("the filter alarm does not match exactly the kind ALARM")
	}
}

func TestAnInvalidCursorIsNamed(t *testing.T) {
	s := newServer(new(fakeNode))
	for _, c := range []struct{ query, header, want string }{
		{"?after=x!", "", "after=x! is invalid"},
		{"", "x!", "Last-Event-ID: x! is invalid"},
	} {
		r := httptest.NewRequest(http.MethodGet, "/v1/events"+c.query, nil)
		r.Header.Set("Last-Event-ID", c.header)
		w := httptest.NewRecorder()
		s.serveEvents(w, r)
		if w.Code != http.StatusBadRequest || !strings.Contains(w.Body.String(), c.want) {
			t.Errorf("%q, %q: %d %s", c.query, c.header, w.Code, w.Body)
		}
	}
}
