package program

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// The exit codes of the examples report the outcome of a move: a request that was never sent is not
// uncertain. The only curl and doctl in their PATH are the test's fakes, and they get no HOME.
func TestExamples(t *testing.T) {
	for _, c := range []struct {
		name, login, curl string
		code              int
	}{
		{"hetzner-robot", "robot", "echo 'cannot read it'; exit 26", 77},
		{"hetzner-robot", "robot", "echo 'cannot connect'; exit 7", 1},
		{"hetzner-robot", "robot", "echo 'no answer in time'; exit 28", 2},
		{"hetzner-robot", "robot", `printf '{"error":{"code":"UNAUTHORIZED"}}\n401'`, 77},
		{"hetzner-robot", "robot", `printf '{"error":{"code":"FAILOVER_ALREADY_ROUTED"}}\n409'`, 0},
		{"hetzner-robot", "robot", `printf '{"failover":{}}\n200'`, 0},
		{"hetzner-robot", "robot", `printf 'Bad Gateway\n502'`, 75},
		{"ovh", "ovh", `case $* in */auth/time) echo 1 ;; *) printf '{}\n503' ;; esac`, 75},
		{"digitalocean", "digitalocean", `[ -n "$HOME" ] && echo 1 completed`, 0},
		{"ovh", "", "exit 0", 77},
		{"ovh", "ovh", `case $* in */auth/time) echo 1 ;; *) exit 7 ;; esac`, 1},
		{"ovh", "ovh", `case $* in */auth/time) echo 1 ;; *) exit 28 ;; esac`, 2},
		{"ovh", "ovh", `case $* in */auth/time) echo 1 ;; *) printf '{}\n200' ;; esac`, 0},
	} {
		text, err := os.ReadFile("../../../deploy/examples/cloud/move-address." + c.name)
		if err != nil {
			t.Fatal(err)
		}
		dir := t.TempDir()
		files := map[string]string{"curl": "#!/bin/sh\n" + c.curl + "\n", "doctl": "#!/bin/sh\n" + c.curl + "\n", "move": strings.ReplaceAll(string(text), "/etc/keepmesh", dir)}
		if c.login != "" {
			files[c.login] = ""
		}
		for name, text := range files {
			if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o755); err != nil {
				t.Fatal(err)
			}
		}
		for _, tool := range []string{"cut", "head", "sed", "sha1sum"} {
			path, err := exec.LookPath(tool)
			if err == nil {
				err = os.Symlink(path, filepath.Join(dir, tool))
			}
			if err != nil {
				t.Fatal(err)
			}
		}
		cmd := exec.Command("/bin/sh", filepath.Join(dir, "move"), "move", "there", "192.0.2.7")
		cmd.Env = []string{"PATH=" + dir}
		out, err := cmd.CombinedOutput()
		var ended *exec.ExitError
		if err != nil && !errors.As(err, &ended) {
			t.Fatal(err)
		}
		if code := cmd.ProcessState.ExitCode(); code != c.code {
			t.Errorf("%s with %q exits with %d, not %d: %s", c.name, c.curl, code, c.code, out)
		}
	}
}
