package main

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/keepmesh/keepmesh/config"
)

// configRun runs `keepmesh config ARGS` and returns its exit code and output.
func configRun(t *testing.T, args ...string) (code int, stdout, stderr string) {
	t.Helper()
	var out, errOut bytes.Buffer
	cmd := configCommand()
	cmd.SilenceUsage, cmd.SilenceErrors = true, true
	cmd.SetArgs(args)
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

func configFile(t *testing.T, text string) string {
	t.Helper()
	name := filepath.Join(t.TempDir(), "k.conf")
	if err := os.WriteFile(name, []byte(text), 0o640); err != nil {
		t.Fatal(err)
	}
	return name
}

const (
	untidyConf = "vrrp_instance A\n{\ninterface   eth0 # why\nvirtual_router_id 1\nvirtual_ipaddress { 10.0.0.1/24 }\n}\n"
	tidyConf   = "vrrp_instance A {\n    interface eth0 # why\n    virtual_router_id 1\n    virtual_ipaddress {\n        10.0.0.1/24\n    }\n}\n"
)

func TestConfigFmtPrintsOrWritesBack(t *testing.T) {
	t.Parallel()
	name := configFile(t, untidyConf)
	code, out, _ := configRun(t, "fmt", name)
	if diff := cmp.Diff(tidyConf, out); code != 0 || diff != "" {
		t.Errorf("code %d, (-want +got):\n%s", code, diff)
	}
	if text, _ := os.ReadFile(name); string(text) != untidyConf {
		t.Error("without -w the file was changed")
	}
	link := name + ".link"
	if err := os.Symlink(name, link); err != nil {
		t.Fatal(err)
	}
	if err := os.Chmod(name, 0o640); err != nil { // whatever the umask is
		t.Fatal(err)
	}
	if code, out, _ = configRun(t, "fmt", "-w", link); code != 0 || out != "" {
		t.Errorf("-w exits with %d and prints %q", code, out)
	}
	text, _ := os.ReadFile(name)
	if diff := cmp.Diff(tidyConf, string(text)); diff != "" {
		t.Errorf("written (-want +got):\n%s", diff)
	}
	if st, err := os.Lstat(link); err != nil || st.Mode()&os.ModeSymlink == 0 {
		t.Errorf("the link is %v, %v", st, err)
	}
	if st, err := os.Stat(name); err != nil || st.Mode().Perm() != 0o640 {
		t.Errorf("the mode is %v, %v", st.Mode(), err)
	}
	if left, _ := filepath.Glob(filepath.Join(filepath.Dir(name), ".*")); len(left) > 0 {
		t.Errorf("%v was left behind", left)
	}
}

func TestConfigDiffExitCodes(t *testing.T) {
	t.Parallel()
	a, b := configFile(t, untidyConf), configFile(t, tidyConf)
	if code, out, _ := configRun(t, "diff", a, b); code != 0 || out != "" {
		t.Errorf("equal files: code %d, %q", code, out)
	}
	c := configFile(t, strings.Replace(tidyConf, "10.0.0.1", "10.0.0.2", 1))
	want := "- vrrp_instance A: virtual_ipaddress 10.0.0.1/24\n+ vrrp_instance A: virtual_ipaddress 10.0.0.2/24\n"
	if code, out, _ := configRun(t, "diff", a, c); code != 1 || out != want {
		t.Errorf("other files: code %d, %q", code, out)
	}
	if code, _, stderr := configRun(t, "diff", a, a+".absent"); code != 2 || !strings.Contains(stderr, ".absent") {
		t.Errorf("an absent file: code %d, %q", code, stderr)
	}
	if code, out, _ := configRun(t, "diff", "--json", a, b); code != 0 || strings.TrimSpace(out) != "[]" {
		t.Errorf("as JSON: code %d, %q", code, out)
	}
}

func TestConfigDiffNamesNodesWithOtherChanges(t *testing.T) {
	t.Parallel()
	const text = "vrrp_instance A {\ninterface eth0\nvirtual_router_id 1\n@lb1 priority 150\n@lb2 priority 50\nvirtual_ipaddress {\n10.0.0.1/24\n}\n}\n"
	a, b := configFile(t, text), configFile(t, strings.Replace(text, "priority 50", "priority 60", 1))
	if code, _, stderr := configRun(t, "diff", a, b); code != 0 || !strings.Contains(stderr, "--node lb2") || strings.Contains(stderr, "lb1") {
		t.Errorf("a change for lb2 only: code %d, %q", code, stderr)
	}
	if code, out, stderr := configRun(t, "diff", "--node", "lb2", a, b); code != 1 || !strings.Contains(out, "50 -> 60") || strings.Contains(stderr, "note") {
		t.Errorf("as lb2: code %d, %q, %q", code, out, stderr)
	}
	c := configFile(t, strings.Replace(text, "10.0.0.1", "10.0.0.2", 1))
	if code, _, stderr := configRun(t, "diff", a, c); code != 1 || strings.Contains(stderr, "note") {
		t.Errorf("a change for all nodes: code %d, %q", code, stderr)
	}
}

func TestConfigShowEffectiveSpellsDefaultsOut(t *testing.T) {
	t.Parallel()
	name := configFile(t, "$VIP=10.0.0.1/24\n@lb2 vrrp_script x { }\n"+strings.Replace(tidyConf, "10.0.0.1/24", "$VIP", 1))
	code, out, _ := configRun(t, "show", "--effective", "--node", "lb1", name)
	for _, want := range []string{"    priority 100\n", "    advert_int 1\n", "        10.0.0.1/24\n", "    vrrp_garp_master_delay 5\n"} {
		if code != 0 || !strings.Contains(out, want) {
			t.Errorf("code %d, no %q in\n%s", code, want, out)
		}
	}
	again := configFile(t, out)
	if code, out, _ := configRun(t, "diff", "--node", "lb1", name, again); code != 0 {
		t.Errorf("it differs from the file: %s", out)
	}
}

// A file copied here after the last push counts as new, whatever its modification time is.
func TestACopyWithAnOldTimeIsNew(t *testing.T) {
	dir, began := t.TempDir(), time.Now().Add(-time.Minute)
	name := filepath.Join(dir, "keepalived.conf")
	if err := errors.Join(os.WriteFile(name, nil, 0o600), os.Chtimes(name, began.Add(-time.Hour), began.Add(-time.Hour))); err != nil {
		t.Fatal(err)
	}
	b := &config.Bundle{Dir: dir, Files: []config.BundleFile{{Path: "keepalived.conf"}}}
	if !writtenSince(b, began) || writtenSince(b, time.Now().Add(time.Minute)) {
		t.Error("a copy is judged by the modification time of its original")
	}
}
