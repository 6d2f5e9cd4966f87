package config

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/lab/testnet"
)

// needKeepalived skips the test unless keepalived 2.2.7 can run as root in a new network namespace.
func needKeepalived(t *testing.T) {
	t.Helper()
	if os.Geteuid() != 0 {
		testnet.Missing(t, "in a user namespace keepalived rejects root's programs as insecure", errors.New("needs root"))
	}
	out, err := exec.Command("unshare", "-rn", "keepalived", "--version").CombinedOutput()
	if err != nil || !bytes.Contains(out, []byte("v2.2.7")) {
		testnet.Missing(t, "needs keepalived 2.2.7 in a network namespace", errors.Join(err, fmt.Errorf("%.100s", out)))
	}
}

// divergences lists the diagnostics on which keepmesh differs from 2.2.7, with the reason.
var divergences = map[string]string{
	"vs_nourl":            "2.2.7 crashes",
	"unclosed_quote":      "2.2.7 crashes",
	"newer_keyword":       "a keyword of 2.2.8",
	"hmac_keys":           "keywords of 2.4.0",
	"our_keyword_plain":   "a keyword of ours outside a comment",
	"script_not_secure":   "needs files that only the test has",
	"bash_in_script_file": "needs files that only the test has",
}

// TestDiagnosticsAgreeWithKeepalivedItself verifies the exit codes in the diagnostics' files
// against the real keepalived.
func TestDiagnosticsAgreeWithKeepalivedItself(t *testing.T) {
	dir := t.TempDir()
	names, err := filepath.Glob("testdata/diag/*.txt")
	if err != nil {
		t.Fatal(err)
	}
	want := map[string]int{}
	for _, file := range names {
		raw, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		text, rest, _ := strings.Cut(string(raw), rcMark)
		code, _, _ := strings.Cut(rest, " ")
		name := strings.TrimSuffix(filepath.Base(file), ".txt")
		if divergences[name] != "" {
			continue
		}
		if want[name+".conf"], err = strconv.Atoi(code); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(filepath.Join(dir, name+".conf"), []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	got := rulings(t, dir, []string{"eth0", "eth1"}, time.Minute)
	for name, rc := range want {
		if got[name].code != rc {
			t.Errorf("%s records exit code %d, keepalived gives %d", name, rc, got[name].code)
		}
	}
}

// TestTutorialsAgreeWithKeepalivedItself loads the tutorials with both.
func TestTutorialsAgreeWithKeepalivedItself(t *testing.T) {
	dir := t.TempDir()
	names, err := filepath.Glob("testdata/tutorials/*.conf")
	if err != nil {
		t.Fatal(err)
	}
	for _, file := range names {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(filepath.Join(dir, filepath.Base(file)), text, 0o644); err != nil {
			t.Fatal(err)
		}
	}
	interfaces := []string{"eth0", "eth1", "ens33", "ens34", "ens192"}
	opt := Machine()
	opt.Interfaces = func() ([]string, error) { return append([]string{"lo"}, interfaces...), nil }
	for name, r := range rulings(t, dir, interfaces, time.Minute) {
		_, problems := Load(File(filepath.Join(dir, name)), opt)
		if got := KeepalivedCode(problems); got != r.code {
			t.Errorf("%s: ours %d, keepalived %d\n%s", name, got, r.code, problemLines(problems))
		}
	}
}
