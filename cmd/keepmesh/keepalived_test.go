package main

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/keepmesh/keepmesh/internal/util/logsink"
)

// Options that keepalived only warns about must not keep the service from starting.
func TestOptionsThatKeepalivedOnlyWarnsAbout(t *testing.T) {
	f, _, err := parseKeepalived(strings.Fields("--dont-f -M -l -S nonsense --log-facility=local3 -u 022 stray --use=/etc/k.conf"))
	if err != nil {
		t.Fatal(err)
	}
	if !f.foreground || !f.log.Console || f.node.ConfigFile != "/etc/k.conf" || f.log.Facility != logsink.Local0+3 {
		t.Errorf("read as %+v", f)
	}
	if f.node.Umask == nil || *f.node.Umask != 0o22 {
		t.Error("the umask is lost")
	}
	f, _, err = parseKeepalived(strings.Fields("-n -S nonsense -u 999 stray"))
	if err != nil {
		t.Fatal(err)
	}
	said := strings.Join(f.ignored, "\n")
	for _, what := range []string{"stray", "nonsense", "999"} {
		if !strings.Contains(said, what) {
			t.Errorf("no warning about %s:\n%s", what, said)
		}
	}
	for _, bad := range []string{"--nonsense", "--log", "-Z", "-f"} {
		if _, _, err := parseKeepalived([]string{bad}); err == nil {
			t.Errorf("%s is accepted", bad)
		}
	}
}

// Exporters read the version from the second word of the first line, and check keepalived's build
// options before they request JSON.
func TestVersionAsMonitorsReadIt(t *testing.T) {
	first, rest, _ := strings.Cut(keepalivedVersion(), "\n")
	if words := strings.Fields(first); len(words) != 3 || words[0] != "Keepalived" || words[1] != "v2.2.7" {
		t.Errorf("the first line is %q", first)
	}
	if !strings.Contains(rest, "--enable-json") {
		t.Errorf("the build options do not mention JSON:\n%s", rest)
	}
}

func TestRunDirectoryWhereTheUsualOneCannotBeWritten(t *testing.T) {
	dir := t.TempDir()
	file, pid := filepath.Join(dir, "file"), filepath.Join(dir, "pids", "ka.pid")
	if err := os.WriteFile(file, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	usual, none, beside := filepath.Join(dir, "run"), filepath.Join(file, "run"), filepath.Join(dir, "pids", "keepmesh")
	for _, c := range []struct{ usual, want string }{{usual, usual}, {none, beside}, {filepath.Join(none, "ns-42"), beside + "-ns-42"}} {
		if got := runDirFor(c.usual, pid); got != c.want {
			t.Errorf("%s for %s, want %s", got, c.usual, c.want)
		}
	}
	if err := errors.Join(os.Remove(beside), os.Symlink(usual, beside)); err != nil {
		t.Fatal(err)
	}
	if got := runDirFor(none, pid); got != none {
		t.Errorf("%s is a symlink that another user could have created", got)
	}
}
