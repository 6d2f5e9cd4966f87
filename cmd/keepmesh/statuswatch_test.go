package main

import (
	"context"
	"encoding/json"
	"net/http"
	"os"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/keepmesh/keepmesh/daemon/client"
	"github.com/keepmesh/keepmesh/daemon/status"
)

func watched(state status.ServiceState, holder string, alarms ...status.Alarm) observation {
	return observation{status: status.Status{
		Node: "lb1", Service: status.Service{State: state}, Alarms: alarms,
		Instances: []status.Instance{{Name: "VI_1", Held: status.ByOne, Owner: holder}},
	}}
}

func TestWatchPrintsOnlyChangesIntoAPipe(t *testing.T) {
	down := func(node, age string) status.Alarm {
		return status.Alarm{Kind: status.OfNode, Subject: node, Text: node + " is down for " + age}
	}
	var out strings.Builder
	log := changeLog{cmd: statusCommand()}
	log.cmd.SetOut(&out)
	for _, step := range []struct {
		what   string
		seen   observation
		prints bool
	}{
		{"the first status", watched(status.Redundant, "lb1"), true},
		{"no change", watched(status.Redundant, "lb1"), false},
		{"a holder", watched(status.Redundant, "lb2"), true},
		{"the verdict", watched(status.NoSpare, "lb2"), true},
		{"a new alarm", watched(status.NoSpare, "lb2", down("lb1", "1 s")), true},
		{"its age", watched(status.NoSpare, "lb2", down("lb1", "2 s")), false},
		{"another alarm", watched(status.NoSpare, "lb2", down("lb3", "2 s")), true},
		{"no daemon", observation{err: client.ErrNoReply}, true},
		{"still none", observation{err: client.ErrNoReply}, false},
		{"its return", watched(status.NoSpare, "lb2", down("lb3", "9 s")), true},
	} {
		out.Reset()
		if err := log.show(&step.seen); err != nil || (out.Len() > 0) != step.prints || strings.Contains(out.String(), "\x1b") {
			t.Errorf("%s: %v, with the output %q", step.what, err, &out)
		}
	}
}

func TestWatchOutlastsALostDaemon(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	var queries atomic.Int32
	dir := fakeDaemon(t, func(w http.ResponseWriter, _ *http.Request) {
		switch queries.Add(1) {
		case 1:
			panic(http.ErrAbortHandler)
		case 2:
			_ = json.NewEncoder(w).Encode(watched(status.Redundant, "lb1").status)
		default:
			cancel()
		}
	})
	var out, notes strings.Builder
	cmd := statusCommand()
	cmd.SetOut(&out)
	cmd.SetErr(&notes)
	cmd.SetArgs([]string{"--run-dir", dir, "--watch", "--json"})
	err := cmd.ExecuteContext(ctx)
	if err != nil || !json.Valid([]byte(out.String())) || !strings.Contains(notes.String(), "Status unknown") {
		t.Errorf("%v, with the output %q and the notes %q", err, &out, &notes)
	}
}

func TestWatchExcludesCheckAndWait(t *testing.T) {
	for _, flag := range []string{"--check", "--wait=0s"} {
		root := rootCommand()
		root.SetArgs([]string{"status", "--run-dir", t.TempDir(), "--watch", flag})
		if err := root.Execute(); err == nil || !strings.Contains(err.Error(), "cannot be combined") {
			t.Errorf("%s: %v", flag, err)
		}
	}
}

func TestWatchNoticesThatItsReaderIsGone(t *testing.T) {
	r, w, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer w.Close()
	before := hasLostReader(w)
	r.Close()
	if after := hasLostReader(w); before || !after {
		t.Errorf("with a reader: %t, without: %t", before, after)
	}
}

func TestWatchFitsTheTerminalAndEscapesText(t *testing.T) {
	seen := watched(status.NotServed, "lb1", status.Alarm{Text: "\x1b[2J" + strings.Repeat("long ", 200)})
	seen.status.Service.Text = strings.Repeat("cause ", 30)
	for _, size := range [][2]int{{80, 24}, {40, 10}, {200, 50}, {20, 2}} {
		lines := screenLines(&seen, size[0], size[1])
		if len(lines) >= size[1] || !strings.HasPrefix(lines[0], "Not served") {
			t.Errorf("%v: %q", size, lines)
		}
		for _, line := range lines {
			if len(line) > size[0] || strings.Contains(line, "\x1b") {
				t.Errorf("%v: %q", size, line)
			}
		}
	}
}
