package main

import (
	"bytes"
	"cmp"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/keepmesh/keepmesh/daemon/client"
	"github.com/keepmesh/keepmesh/daemon/status"
)

// localCommands concern the host on which they run.
var localCommands = []string{
	"reload", "restart", "takeover", "preflight", "drill", "simulate", "vrids", "config detach", "config release",
	"cluster init", "cluster invite", "cluster join", "cluster leave", "cluster remove", "cluster keys rotate",
	"cluster recover", "cluster reset", "cluster standalone", "cluster vouch",
}

func TestEveryCommandIsClassifiedForURLs(t *testing.T) {
	var visit func(*cobra.Command)
	visit = func(c *cobra.Command) {
		if refuses := urlUseOf(c) == refusesURL; refuses != slices.Contains(localCommands, pathOf(c)) {
			t.Errorf("%s must be either in urlUses or in localCommands", c.CommandPath())
		}
		for _, sub := range c.Commands() {
			visit(sub)
		}
	}
	visit(rootCommand())
}

// runCommandLine returns the output and the error of a command, as main would print them.
func runCommandLine(line string) (out string, failed bool) {
	var text bytes.Buffer
	root := rootFor(strings.Fields(line))
	root.SetArgs(strings.Fields(line))
	root.SetOut(&text)
	root.SetErr(&text)
	if err := root.Execute(); err != nil {
		return text.String() + withRemedy(err).Error(), true
	}
	return text.String(), false
}

// fakeListener sets the URL variable to a daemon with a reply for each path. Any other path is refused.
func fakeListener(t *testing.T, replies map[string]any) {
	t.Helper()
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		reply, exists := replies[r.URL.Path]
		switch {
		case r.Header.Get("Authorization") != "Bearer right":
			w.WriteHeader(http.StatusUnauthorized)
		case !exists:
			w.WriteHeader(http.StatusConflict)
			reply = client.Failure{Error: "the fake has no " + r.URL.Path}
		}
		_ = json.NewEncoder(w).Encode(reply)
	}))
	t.Cleanup(server.Close)
	t.Setenv(urlVariable, server.URL)
	t.Setenv(tokenVariable, "right")
	t.Setenv(caFileVariable, "")
}

func writeTestFiles(t *testing.T, files map[string]string) {
	t.Helper()
	t.Chdir(t.TempDir())
	for name, text := range files {
		if err := cmp.Or(os.MkdirAll(filepath.Dir(name), 0o700), os.WriteFile(name, []byte(text), 0o600)); err != nil {
			t.Fatal(err)
		}
	}
}

func TestCommandsWithAURL(t *testing.T) {
	writeTestFiles(t, map[string]string{
		"wrong.token": "wrong\n", "right.token": "right\r\n", "empty": "", "plain.conf": "global_defs {\n}\ninclude none/*.conf\n",
		"absolute.conf": "@lb2 include /nonexistent/conf.d/*.conf\n", "versions/1/keepalived.conf": "global_defs {\n}\n",
	})
	fakeListener(t, map[string]any{
		"/v1/status":        status.Status{Node: "lb1", Cluster: "edge", Members: []status.Member{{Name: "lb1"}}},
		"/v1/config":        client.Configs{Node: "lb1", Members: []string{"lb1", "lb2"}},
		"/v1/config/files":  []client.ConfigFile{},
		"/v1/cluster/files": map[string]string{"data_dir": "."},
	})
	local := fakeDaemon(t, func(w http.ResponseWriter, _ *http.Request) {
		_ = json.NewEncoder(w).Encode(status.Status{Node: "local"})
	})
	for _, c := range []struct {
		line, want string
		fails      bool
	}{
		{"status --json", `"node": "lb1"`, false},
		{"status --json --token-file right.token", `"node": "lb1"`, false},
		{"status --json --run-dir " + local, `"node": "local"`, false},
		{"version", version, false},
		{"config fmt plain.conf", "global_defs", false},
		{"config", "Usage", false},
		{"help status", "--token-file", false},
		{"status --token-file wrong.token", "with --token-file or KEEPMESH_TOKEN", true},
		{"status --token-file wrong.token --wait 1h", "token is missing or unknown", true},
		{"status --token-file wrong.token --watch", "token is missing or unknown", true},
		{"config push --token-file wrong.token --wait 1h plain.conf", "token is missing or unknown", true},
		{"maintenance on lb1 --token-file wrong.token --wait 1h", "token is missing or unknown", true},
		{"status --token-file empty", "is empty", true},
		{"status --ca-file empty", "has no certificate", true},
		{"status --token right", "unknown flag", true},
		{"status --url=", "--url is empty", true},
		{"status --url http://127.0.0.1:1 --run-dir " + local, "only one of them", true},
		{"reload", "does not work with KEEPMESH_URL", true},
		{"cluster init --url http://127.0.0.1:1", "does not work with --url", true},
		{"maintenance", "no default node", true},
		{"maintenance on", "no default node", true},
		{"maintenance off", "no default node", true},
		{"config push --yes", "no default file", true},
		{"config plan", "no default file", true},
		{"config plan plain.conf", "the fake has no /v1/config/plan", true},
		{"config plan absolute.conf", "/nonexistent/conf.d/*.conf matches no file", true},
		{"config show", "only pushed versions", true},
		{"config show 1", "the fake has no /v1/config/text", true},
	} {

		if out, failed := runCommandLine(c.line); failed != c.fails || !strings.Contains(out, c.want) {
			t.Errorf("%s: failed %t, want %t with %q in\n%s", c.line, failed, c.fails, c.want, out)
		}
	}
	t.Setenv(urlVariable, "")
	t.Setenv(tokenVariable, "secret")
	if out, failed := runCommandLine("status"); !failed || !strings.Contains(out, "KEEPMESH_URL is empty") {
		t.Errorf("a job without its URL: %s", out)
	}
	t.Setenv(tokenVariable, "")
	if out, _ := runCommandLine("maintenance on --token-file right.token"); !strings.Contains(out, "need a URL") {
		t.Errorf("a token without a URL: %s", out)
	}
}
