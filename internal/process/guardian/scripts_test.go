package guardian

import (
	"context"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/internal/settings"
	"github.com/keepmesh/keepmesh/lab/testnet"
)

// lone returns a guardian without children, and a script with the given text.
func lone(t *testing.T, text string, limit time.Duration) (g *Guardian, once *settings.Once, out string) {
	t.Helper()
	dir := t.TempDir()
	path, out := filepath.Join(dir, "s.sh"), filepath.Join(dir, "out")
	if err := os.WriteFile(path, []byte("#!/bin/sh\n"+strings.ReplaceAll(text, "OUT", out)+"\n"), 0o755); err != nil {
		t.Fatal(err)
	}
	g = &Guardian{log: slog.New(slog.DiscardHandler), version: &Version{}}
	g.version.Control.ScriptUser = testnet.UserName(t)
	return g, &settings.Once{Command: settings.Command{Line: path, Args: []string{path, "one", "two words"}}, Timeout: limit}, out
}

func TestStartupScriptRunsToItsEnd(t *testing.T) {
	g, once, out := lone(t, `echo "$# $1 $2" >OUT; exit 3`, time.Minute)
	g.version.Startup = once
	if !g.startupScript(t.Context()) {
		t.Error("a failed script keeps the daemon from starting")
	}
	if b, err := os.ReadFile(out); string(b) != "2 one two words\n" {
		t.Errorf("%q, %v", b, err)
	}
}

func TestScriptsThatHangAreKilledAtTheirTimeout(t *testing.T) {
	g, once, out := lone(t, `echo $$ >OUT; sleep 1000`, time.Second)
	g.version.Shutdown = once
	g.shutdownScript()
	b, _ := os.ReadFile(out)
	if len(b) == 0 {
		return // a busy machine has killed it even before its first command
	}
	if _, err := os.Stat("/proc/" + strings.TrimSpace(string(b))); err == nil {
		t.Error("the script is still running")
	}
}

func TestSIGTERMDuringTheStartupScriptEndsBoth(t *testing.T) {
	g, once, out := lone(t, `echo $$ >OUT; sleep 1000`, time.Hour)
	g.version.Startup = once
	limit, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	told, tell := context.WithCancel(limit)
	go func() {
		for limit.Err() == nil {
			if b, _ := os.ReadFile(out); len(b) > 0 {
				tell()
				return
			}
			time.Sleep(time.Millisecond)
		}
	}()
	if g.startupScript(told) || limit.Err() != nil {
		t.Error("SIGTERM did not abort the startup")
	}
	b, _ := os.ReadFile(out)
	if _, err := os.Stat("/proc/" + strings.TrimSpace(string(b))); err == nil {
		t.Error("the script is still running")
	}
}

func TestMissingScriptIsSkipped(t *testing.T) {
	g, _, _ := lone(t, "", time.Second)
	g.version.Startup = &settings.Once{Command: settings.Command{Line: "/no/such", Args: []string{"/no/such"}}, Timeout: time.Second}
	if !g.startupScript(t.Context()) {
		t.Error("the daemon does not start")
	}
}

// As in keepalived, only scripts that run as root are checked. The script runs as the test's user, so
// an ordinary user sees it run.
func TestScriptSecurityDisablesWritableScripts(t *testing.T) {
	g, once, out := lone(t, `echo ran >OUT`, time.Minute)
	if err := os.Chmod(once.Command.Args[0], 0o777); err != nil {
		t.Fatal(err)
	}
	g.version.Startup, g.version.Control.ScriptSecurity = once, true
	g.startupScript(t.Context())
	if ran, want := os.Remove(out) == nil, os.Geteuid() != 0; ran != want {
		t.Errorf("as user %d the script ran: %t, want %t", os.Geteuid(), ran, want)
	}
	g.version.Control.ScriptSecurity = false
	g.startupScript(t.Context())
	if _, err := os.Stat(out); err != nil {
		t.Error("it did not run:", err)
	}
}
