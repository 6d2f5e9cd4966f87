package main

import (
	"encoding/json"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/daemon/client"
	"github.com/keepmesh/keepmesh/daemon/events"
	"github.com/keepmesh/keepmesh/daemon/status"
)

func TestEventsNameEachIncompleteLogOnce(t *testing.T) {
	dir := fakeDaemon(t, func(w http.ResponseWriter, r *http.Request) {
		out := json.NewEncoder(w)
		if r.URL.Path == "/v1/status" {
			_ = out.Encode(status.Status{Members: []status.Member{{Name: "lb2", Status: status.MemberAlive}, {Name: "lb3", Status: status.MemberDead}}})
			return
		}
		_ = out.Encode(events.Event{Seq: 1, At: time.Now(), Node: "lb1", Kind: "mesh", Text: "lb3 is dead"})
		if r.Header.Get("Prefer") == client.PreferGaps {
			_ = out.Encode(client.EventGap{Node: "lb2"})
			_ = out.Encode(client.EventGap{Node: "lb3"})
		}
	})
	for _, flag := range []string{"--since=1h", "--json", "-f"} {
		var out, notes strings.Builder
		cmd := eventsCommand()
		cmd.SetOut(&out)
		cmd.SetErr(&notes)
		cmd.SetArgs([]string{"--run-dir", dir, flag})
		if err := cmd.Execute(); err != nil || strings.Count(out.String(), "\n") != 1 {
			t.Errorf("%s: %v, with the output\n%s", flag, err, &out)
		}
		if got := notes.String(); !strings.Contains(got, "lb2 is incomplete") || strings.Count(got, "log of lb3") != 1 {
			t.Errorf("%s: the notes are\n%s", flag, got)
		}
	}
}
