package main

import (
	"bytes"
	"encoding/json"
	"io"
	"net/http"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"testing/fstest"

	"github.com/keepmesh/keepmesh/daemon/client"
	"github.com/keepmesh/keepmesh/daemon/events"
	"github.com/keepmesh/keepmesh/daemon/status"
)

// degradedDaemon serves a cluster whose witness is dead, and whose virtual server has one real
// server. lastOrder has the URL of the last POST.
func degradedDaemon(t *testing.T) (runDir string, lastOrder *atomic.Value) {
	lastOrder = new(atomic.Value)
	replies := map[string]any{
		"/v1/status": status.Status{
			Node: "lb2", Members: []status.Member{{Name: "lb2", Status: status.MemberAlive}},
			AbsentMembers: []status.Member{{Name: "w", Role: status.RoleWitness, Status: status.MemberDead}},
			Voters:        []status.Voter{{Node: "lb1", Running: true}, {Node: "lb2", Running: true}, {Node: "w"}},
			Instances: []status.Instance{{
				Name: "VI_web", Owner: "lb1", Fencing: status.Fencing{Policy: "quorum"}, Service: status.Service{State: status.NoSpare, DependsOn: []string{"lb2"}},
			}},
		},
		"/v1/lvs": status.LVS{VirtualServers: []status.VirtualServer{
			{Name: "web", RealServers: []status.RealServer{{Address: "10.0.0.2:80", Alive: true, InTable: true, EffectiveWeight: 1}}},
		}},
		"/v1/cluster/events": events.Event{Node: "lb2", Member: "w", Text: "w is dead"},
	}
	runDir = fakeDaemon(t, grantingTurns(func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodPost {
			lastOrder.Store(r.URL.String())
		}
		_ = json.NewEncoder(w).Encode(replies[r.URL.Path])
	}))
	return runDir, lastOrder
}

// execute runs a command line. Input that is not a file counts as a terminal.
func execute(line string, input io.Reader) (string, error) {
	var out bytes.Buffer
	root := rootCommand()
	root.SetIn(input)
	root.SetOut(&out)
	root.SetErr(&out)
	root.SetArgs(strings.Fields(line))
	err := root.Execute()
	return out.String(), err
}

func TestGuardsAskAtATerminalAndRefuseAScript(t *testing.T) {
	dir, lastOrder := degradedDaemon(t)
	null, err := os.Open(os.DevNull)
	if err != nil {
		t.Fatal(err)
	}
	defer null.Close()
	const script = ""
	for _, c := range []struct {
		command, reply string
		warns, asks    bool
		order          string // a part of its URL; empty if none is sent
	}{
		{"maintenance on", "n", true, true, ""},
		{"maintenance on", "y", true, true, "/v1/maintenance"},
		{"maintenance on --yes", "n", false, false, "/v1/maintenance"}, // the daemon's reply has the warning
		{"maintenance on", script, false, false, ""},                   // the error has the warning
		{"maintenance on --json", script, false, false, ""},
		{"maintenance on --yes", script, false, false, "/v1/maintenance"},
		{"maintenance on w", script, false, false, "/v1/maintenance"},
		{"maintenance on w", "n", false, false, "/v1/maintenance"},
		{"cluster remove lb2", "n", true, true, ""},
		{"cluster remove lb2 --force", "n", true, false, "force"},
		{"cluster remove lb2", script, false, false, ""},
		{"cluster remove lb2 --yes", script, true, false, "/v1/cluster/remove"},
		{"lvs drain 10.0.0.2", "n", true, true, ""},
		{"lvs drain 10.0.0.2", "y", true, true, "force=1"},
		{"lvs drain 10.0.0.2", script, false, false, "drain?real"}, // the daemon refuses it
		{"lvs drain 10.0.0.2 --force", script, true, false, "force=1"},
		{"lvs drain 10.0.0.9", "n", false, false, "drain?real"},
	} {
		lastOrder.Store("")
		var input io.Reader = null
		if c.reply != script {
			input = strings.NewReader(c.reply + "\n")
		}
		out, err := execute(c.command+" --run-dir "+dir, input)
		order := lastOrder.Load().(string)
		if strings.Contains(out, "would stop being served") != c.warns || strings.Contains(out, "[y/N]") != c.asks {
			t.Errorf("%s, reply %q: %s", c.command, c.reply, out)
		}
		if !strings.Contains(order, c.order) || (order == "") != (c.order == "") || (err != nil) != (c.order == "") {
			t.Errorf("%s, reply %q: sent %q, error %v", c.command, c.reply, order, err)
		}
	}
}

func TestWarningsArePartOfTheJSON(t *testing.T) {
	dir, _ := degradedDaemon(t)
	for _, command := range []string{"cluster remove lb2", "lvs drain 10.0.0.2"} {
		out, err := execute(command+" --force --json --run-dir "+dir, nil)
		var reply struct{ Warning string }
		if err != nil || json.Unmarshal([]byte(out), &reply) != nil || !strings.Contains(reply.Warning, "would stop being served") {
			t.Errorf("%s: %v, %s", command, err, out)
		}
	}
}

func TestForgottenNodeStaysVisible(t *testing.T) {
	dir, _ := degradedDaemon(t)
	for command, want := range map[string]string{
		"cluster members": "witness   dead", "cluster members --json": `"name": "w"`, "events w": "w is dead", "events": "the log of w is missing",
	} {
		if out, err := execute(command+" --run-dir "+dir, nil); err != nil || !strings.Contains(out, want) {
			t.Errorf("%s: %v, want %q in\n%s", command, err, want, out)
		}
	}
}

func TestWitnessHostIsToldItsRunDirectory(t *testing.T) {
	defer func(previous string) { witnessRoot = previous }(witnessRoot)
	witnessRoot = t.TempDir()
	if err := os.CopyFS(witnessRoot, fstest.MapFS{"edge/mesh.conf": {}}); err != nil {
		t.Fatal(err)
	}
	if got := withRemedy(client.ErrNoDaemon).Error(); !strings.Contains(got, "--run-dir /run/keepmesh/witness/edge") {
		t.Error(got)
	}
}
