package main

import (
	"context"
	"encoding/json"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/lab/slow"
	"github.com/keepmesh/keepmesh/reasoncode"
)

type lineChannel chan string

func (c lineChannel) Write(line []byte) (int, error) {
	c <- string(line)
	return len(line), nil
}

func TestCommandSaysWhatItWaitsFor(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	for want, reply := range map[string]*status.Status{
		"the daemon on this node": nil,
		"no response from lb2":    {Alarms: []status.Alarm{{Reason: reasoncode.NodeDown, Node: "lb2"}}},
	} {
		t.Run(want, func(t *testing.T) {
			t.Parallel()
			dir := fakeDaemon(t, func(w http.ResponseWriter, r *http.Request) {
				if reply != nil && r.URL.Path == "/v1/status" {
					_ = json.NewEncoder(w).Encode(reply)
					return
				}
				<-r.Context().Done()
			})
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			stderr := make(lineChannel, 1)
			root := rootCommand()
			root.SetErr(stderr)
			root.SetArgs([]string{"cluster", "get", "key", "--run-dir", dir})
			go func() { _ = root.ExecuteContext(ctx) }()
			select {
			case note := <-stderr:
				if !strings.Contains(note, want) {
					t.Errorf("got %q", note)
				}
			case <-ctx.Done():
				t.Error("the command waits in silence")
			}
		})
	}
}

func TestEventsAsksForTheEventsOnDisk(t *testing.T) {
	from := make(chan string, 1)
	dir := fakeDaemon(t, func(_ http.ResponseWriter, r *http.Request) { from <- r.FormValue("from") })
	cmd := eventsCommand()
	cmd.SetOut(io.Discard)
	cmd.SetArgs([]string{"--local", "--run-dir", dir})
	if err := cmd.Execute(); err != nil {
		t.Fatal(err)
	}
	if at, err := time.Parse(time.RFC3339Nano, <-from); err != nil || at.Unix() != 0 {
		t.Errorf("asks for the events since %v (%v), want the epoch", at, err)
	}
}
