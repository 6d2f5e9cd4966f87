package main

import (
	"bytes"
	"encoding/json"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/daemon/events"
	"github.com/keepmesh/keepmesh/daemon/status"
)

// Filtering by an address shows the events of its instance, or a message if there are none.
func TestEventsOfOneAddress(t *testing.T) {
	at := time.Now()
	dir := fakeDaemon(t, func(w http.ResponseWriter, r *http.Request) {
		out := json.NewEncoder(w)
		if r.URL.Path == "/v1/status" {
			_ = out.Encode(status.Status{Members: []status.Member{{Name: "lb1"}, {Name: "lb2"}}, Instances: []status.Instance{
				{Name: "VI_web", VIPs: []string{"10.0.0.100/24"}},
				{Name: "VI_calm", VIPs: []string{"10.0.0.101/24"}, Held: status.ByOne, Owner: "lb3", OwnerSince: at},
			}})
			return
		}
		for _, e := range []events.Event{
			{Seq: 1, At: at, Node: "lb1", Kind: "state", Instance: "VI_web", Text: "BACKUP -> MASTER: resigned"},
			{Seq: 2, At: at, Node: "lb2", Kind: "state", Instance: "VI_db", Text: "BACKUP -> MASTER: resigned"},
			{Seq: 3, At: at, Node: "lb2", Kind: "operator", Text: "in maintenance by root"},
			{Seq: 4, At: at, Node: "lb2", Kind: "mesh", Text: "lb3 is suspect"},
		} {
			_ = out.Encode(e)
		}
	})
	for _, c := range []struct{ what, want, without string }{
		{"", "VI_web|VI_db|in maintenance|lb3 is suspect", "no events for"},
		{"10.0.0.100", "VI_web: BACKUP -> MASTER", "VI_db|in maintenance|suspect|no events for"},
		{"VI_db", "VI_db: BACKUP -> MASTER", "VI_web|no event"}, // the instance has since been removed
		{"VI_calm", "no events for VI_calm in that period; lb3 has held it since ", "VI_web"},
		{"lb1", "VI_web: BACKUP -> MASTER", "VI_db|lb3 is suspect"},
		{"VI_wbe", `there are no events for "VI_wbe", and no instance has that name or address; did you mean VI_web?`, "MASTER"},
	} {
		var out bytes.Buffer
		cmd := eventsCommand()
		cmd.SetOut(&out)
		cmd.SetErr(&out)
		args := []string{"--run-dir", dir}
		if c.what != "" {
			args = append(args, c.what)
		}
		cmd.SetArgs(args)
		if err := cmd.Execute(); (err != nil) != (c.what == "VI_wbe") {
			t.Errorf("%q: %v", c.what, err)
		}
		for text := range strings.SplitSeq(c.want, "|") {
			if !strings.Contains(out.String(), text) {
				t.Errorf("%q: no %q in\n%s", c.what, text, out.String())
			}
		}
		for text := range strings.SplitSeq(c.without, "|") {
			if strings.Contains(out.String(), text) {
				t.Errorf("%q: %q in\n%s", c.what, text, out.String())
			}
		}
	}
}
