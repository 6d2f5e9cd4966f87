package launch

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/internal/process/guardian"
)

// With reload_check_config, any complaint of `keepalived -t` rejects the configuration and is
// written to the file.
func TestReloadCheckConfigRejectsProblems(t *testing.T) {
	log := filepath.Join(t.TempDir(), "check.log")
	l := loaderFor(t, "global_defs {\n    reload_check_config "+log+"\n    nonsense 5\n}\n", "")
	running, err := l.load(nil)
	if err != nil {
		t.Fatalf("at startup: %v", err)
	}
	if _, err := l.load(running); err == nil || !strings.Contains(err.Error(), "see "+log) {
		t.Errorf("on a reload: %v", err)
	}
	if b, err := os.ReadFile(log); err != nil || !strings.Contains(string(b), "nonsense") {
		t.Errorf("the file says %q, %v", b, err)
	}
	text, err := os.ReadFile(l.opt.ConfigFile)
	if err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(l.opt.ConfigFile, []byte(strings.Replace(string(text), "nonsense 5", "", 1)), 0o644); err != nil {
		t.Fatal(err)
	}
	if _, err := l.load(running); err != nil {
		t.Errorf("once corrected: %v", err)
	}
	if b, err := os.ReadFile(log); err != nil || len(b) > 0 {
		t.Errorf("once corrected the file says %q, %v", b, err)
	}
}

// The announcement of a new address waits for the control process only if that has work to do for it.
func TestNewAddressConcernsTheControlProcessOnlyWithEndConnections(t *testing.T) {
	const keyword = "end_connections"
	text := func(extra, addresses string) string {
		return "global_defs {\n dynamic_interfaces\n}\n" + strings.Replace(fmt.Sprintf(instance, extra), "10.0.0.100", addresses, 1)
	}
	for _, c := range []struct{ before, after string }{{"", ""}, {keyword, keyword}, {keyword, ""}, {"", keyword}} {
		l := loaderFor(t, text(c.before, "10.0.0.1"), "")
		running, err := l.load(nil)
		if err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(l.opt.ConfigFile, []byte(text(c.after, "10.0.0.1\n10.0.0.2")), 0o644); err != nil {
			t.Fatal(err)
		}
		next, err := l.load(running)
		if err != nil {
			t.Fatal(err)
		}
		if got, want := next.Control.SameButText(&running.Control), c.before == "" && c.after == ""; got != want {
			t.Errorf("from %q to %q: SameButText is %t, want %t", c.before, c.after, got, want)
		}
	}
}

func TestReloadSettings(t *testing.T) {
	for text, want := range map[string]guardian.Reload{
		"": {},
		"global_defs {\n reload_file\n reload_time_file /run/at\n reload_repeat\n}\n": {File: "/run/x/keepalived.reload", TimeFile: "/run/at", Repeat: true},
		"instance one\nglobal_defs {\n reload_file\n}\n":                              {File: "/run/x/keepalived_one.reload"},
		"global_defs {\n reload_file /etc/busy\n}\n":                                  {File: "/etc/busy"},
	} {
		l := loaderFor(t, text, "")
		l.opt.PIDFile = "/run/x/k.pid"
		v, err := l.load(nil)
		if err != nil {
			t.Fatal(err)
		}
		if diff := cmp.Diff(want, v.Reload); diff != "" {
			t.Errorf("%q (-want +got):\n%s", text, diff)
		}
	}
}

func TestReloadKeepsOnlyChecksThatRun(t *testing.T) {
	text := func(program, lines string) string {
		return "global_defs {\n dynamic_interfaces\n}\nvrrp_script web {\n script " + program + "\n}\n" + fmt.Sprintf(instance, lines)
	}
	const tracked = "track_script {\n web\n}\n"
	for name, c := range map[string]struct {
		before, after string
		isKept        bool
	}{
		"a typo in the path":          {text("/bin/true", tracked), text("/bin/ture", tracked), true},
		"a missing include":           {text("/bin/true", tracked), text("/bin/true", "include checks.cnof"), true},
		"a check that never ran":      {text("/bin/ture", tracked), text("/bin/ture", tracked+"nonsense 5"), false},
		"a removal beside old errors": {text("/bin/true", tracked+"nonsense 5"), text("/bin/true", "nonsense 5"), false},
	} {
		l := loaderFor(t, c.before, "")
		running, err := l.load(nil)
		if err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(l.opt.ConfigFile, []byte(c.after), 0o644); err != nil {
			t.Fatal(err)
		}
		for range 2 {
			if running, err = l.load(running); err != nil {
				t.Fatal(err)
			}
			active, _ := config.Load(running.Control.Effective(), config.Machine())
			isTracked := len(active.Instances[0].TrackScripts) > 0
			if isTracked != c.isKept || (len(running.Mistakes) > 0) != c.isKept {
				t.Errorf("%s: the check is tracked: %t; the reload reports %v", name, isTracked, running.Mistakes)
			}
		}
	}
}
