package main

import (
	"encoding/json"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/daemon/events"
	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/reasoncode"
)

func TestMovesPrintsOneLineForEachMove(t *testing.T) {
	dir := fakeDaemon(t, func(w http.ResponseWriter, _ *http.Request) {
		_ = json.NewEncoder(w).Encode(status.Moves{LostUntil: time.Now(), Moves: []status.Move{
			{At: time.Now(), Instance: "VI_1", From: "lb1", To: "lb2", Cause: "maintenance by root: new\nkernel", Planned: true, VacantMaxMS: 101},
			{At: time.Now(), Instance: "VI_1", From: "lb2", Cause: "script:chk is down"},
		}})
	})
	out, err := execute("moves --run-dir "+dir, nil)
	if err != nil || strings.Count(out, "\n") != 4 {
		t.Fatalf("want a note, a header and two lines, got %v:\n%s", err, out)
	}
	for _, want := range []string{"note: the history is incomplete until", "VI_1 lb1 lb2 <0.2s planned: maintenance by root", "VI_1 lb2 - - script:chk is down"} {
		if !strings.Contains(strings.Join(strings.Fields(out), " "), want) {
			t.Errorf("want %q in\n%s", want, out)
		}
	}
}

func TestEventsNotesARemovedNode(t *testing.T) {
	removal := events.Event{Node: "lb1", Reason: reasoncode.MemberRemoved, Member: "lb3", Text: "lb3 was removed from the cluster"}
	earlierRemoval := removal
	earlierRemoval.Member = ""
	left := events.MemberChange(reasoncode.MemberLeft, "lb3")
	for name, c := range map[string]struct {
		log   []events.Event
		notes int
	}{
		"it was removed":                    {[]events.Event{left, removal}, 1},
		"stored by an earlier release":      {[]events.Event{earlierRemoval}, 1},
		"it has removed itself":             {[]events.Event{left}, 1},
		"another machine has its name":      {[]events.Event{removal, {Node: "lb3"}}, 1},
		"it has joined again, with its log": {[]events.Event{{Node: "lb3"}, removal}, 0},
	} {
		dir := fakeDaemon(t, func(w http.ResponseWriter, r *http.Request) {
			out := json.NewEncoder(w)
			if r.URL.Path == "/v1/status" {
				_ = out.Encode(status.Status{Node: "lb1", Members: []status.Member{{Name: "lb1", Status: status.MemberAlive}}})
				return
			}
			for _, e := range c.log {
				_ = out.Encode(e)
			}
		})
		if out, err := execute("events --run-dir "+dir, nil); err != nil || strings.Count(out, "note: the log of lb3 is missing") != c.notes {
			t.Errorf("%s: want %d notes, got %v:\n%s", name, c.notes, err, out)
		}
	}
}
