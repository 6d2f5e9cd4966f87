package main

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func simulateRun(t *testing.T, args ...string) (code int, stdout, stderr string) {
	t.Helper()
	var out, errOut bytes.Buffer
	cmd := simulateCommand()
	cmd.SilenceUsage, cmd.SilenceErrors = true, true
	cmd.SetArgs(append([]string{"--run-dir", t.TempDir()}, args...))
	cmd.SetOut(&out)
	cmd.SetErr(&errOut)
	if err := cmd.Execute(); err != nil {
		code = 1
		if exit, ok := errors.AsType[exitError](err); ok {
			code = exit.code
		}
		errOut.WriteString(err.Error())
	}
	return code, out.String(), errOut.String()
}

func TestSimulateShowsWhichNodeTakesOver(t *testing.T) {
	text := "vrrp_instance VI_web {\n    state BACKUP\n    interface eth0\n    virtual_router_id 51\n    @lb1 priority 200\n    @lb2 priority 150\n    @^lb3 advert_int 1\n    virtual_ipaddress {\n        10.0.0.100/24\n    }\n}\n"
	both := filepath.Join(t.TempDir(), "k.conf")
	if err := os.WriteFile(both, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		args []string
		code int
		want string // substrings of the output, in order
	}{
		{[]string{"-f", both, "--policy", "none", "--node", "lb1,lb2", "lb1 dies", "lb1 starts"}, 0, "initially|VI_web  lb1|lb1 dies|VI_web  lb2  without a holder for|lb1 starts|VI_web  lb1"},
		{[]string{"-f", both, "--policy", "availability", "--node", "lb1=" + both, "--node", "lb2", "lb1 cut from lb2"}, 1, "VI_web  lb1 AND lb2"},
		{[]string{"-f", both, "--policy", "quorum", "--node", "lb1,lb2", "--witness", "w", "lb1 cut off"}, 0, "lb1 cut off|VI_web  lb2"},
		{[]string{"-f", both, "--policy", "none", "lb3 dies"}, 0, "lb3 dies|1 of 1 instances stay where they are"}, // named by an @ line
		{[]string{"-f", both, "--policy", "none", "lb9", "dies"}, 2, "unknown node"},                               // without the quotes
		{[]string{"-f", both, "lb1 dies"}, 0, "initially|without a cluster; add --policy|lb1 dies"},
		{[]string{"-f", both, "--policy", "maybe"}, 2, "availability, quorum or none"},
		{[]string{"-f", both + ".gone"}, 2, "--node NAME=FILE"},
		{[]string{"--json", "-f", both, "--policy", "none", "--node", "lb1,lb2", "lb2 dies"}, 0, `"fault": ""|"fault": "lb2 dies"|"holders": [|"lb1"`},
	} {
		code, stdout, stderr := simulateRun(t, c.args...)
		rest := stdout + stderr
		for part := range strings.SplitSeq(c.want, "|") {
			_, after, found := strings.Cut(rest, part)
			if !found {
				t.Errorf("%q: no %q in\n%s%s", c.args, part, stdout, stderr)
				break
			}
			rest = after
		}
		if code != c.code {
			t.Errorf("%q exits with %d, want %d\n%s%s", c.args, code, c.code, stdout, stderr)
		}
	}
}

func TestSimulateAssumesAClusterForAFencedFile(t *testing.T) {
	code, out, _ := simulateRun(t, "-f", "../../deploy/examples/three-nodes.conf", "--node", "lb1,lb2,lb3", "lb1 dies")
	if code != 0 || strings.Contains(out, " AND ") {
		t.Errorf("simulate exits with %d, and prints\n%s", code, out)
	}
}
