package main

import (
	"bytes"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/daemon/client"
	"github.com/keepmesh/keepmesh/daemon/events"
	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/daemon/versions"
)

func TestTextFromTheDaemonIsEscaped(t *testing.T) {
	const text = "kernel\x1b[2J\nforged"
	dir := fakeDaemon(t, func(w http.ResponseWriter, r *http.Request) {
		var reply any = client.Configs{History: []versions.Entry{{Version: 1, Comment: text}}}
		switch {
		case r.Method == http.MethodDelete:
			w.WriteHeader(http.StatusBadRequest)
			reply = client.Failure{Error: text}
		case r.URL.Path == "/v1/status":
			reply = status.Status{Node: "lb1", Alarms: []status.Alarm{{Severity: status.Warning, Text: text}}}
		case r.URL.Path == "/v1/cluster/events":
			reply = events.Event{Seq: 1, At: time.Now(), Node: "lb1", Kind: "operator", Text: text}
		case r.URL.Path == "/v1/config/text":
			reply = config.Bundle{Name: "k.conf", Files: []config.BundleFile{{Path: "k.conf", Text: text}}}
		case r.URL.Path == "/v1/kv":
			reply = client.Value{Key: text, Value: text}
		}
		_ = json.NewEncoder(w).Encode(reply)
	})
	const escaped, asJSON = `kernel\x1b[2J\nforged`, `kernel\u001b[2J\nforged`
	for args, want := range map[string]string{
		"status": escaped, "events": escaped, "config history": escaped, "cluster put k v": escaped,
		"status --json": asJSON, "events --json": asJSON, "cluster get k --json": asJSON,
		"cluster delete k": "kernel\\x1b[2J\n  forged",
		"cluster get k":    text, // a pipe gets the value itself
	} {
		var out bytes.Buffer
		root := rootCommand()
		root.SetOut(&out)
		root.SetArgs(append(strings.Fields(args), "--run-dir", dir))
		if err := root.Execute(); err != nil {
			out.WriteString(err.Error())
		}
		if !strings.Contains(out.String(), want) {
			t.Errorf("%s prints %q, want %q in it", args, out.String(), want)
		}
	}
	// A rollback pushes this text again.
	if b, err := client.New(dir).Escaping().ConfigText(t.Context(), 1); err != nil || b.Files[0].Text != text {
		t.Errorf("a configuration arrives as %+v, %v", b, err)
	}
}

func TestOnlyTerminalsAreGuarded(t *testing.T) {
	terminal, err := os.OpenFile("/dev/ptmx", os.O_RDWR|unix.O_NOCTTY, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer terminal.Close()
	if w := guardTerminal(terminal); w == terminal || !isTerminal(w) || unguarded(w) != terminal {
		t.Errorf("a terminal gets a %T", w)
	}
	file, err := os.Create(filepath.Join(t.TempDir(), "out"))
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	fmt.Fprint(guardTerminal(file), "\x1b")
	if got, _ := os.ReadFile(file.Name()); string(got) != "\x1b" {
		t.Errorf("a file gets %q", got)
	}
}
