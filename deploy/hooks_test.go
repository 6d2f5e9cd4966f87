package deploy

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// runHook runs a hook for eth0 with scripts in place of keepmesh and nmcli, and returns its output.
func runHook(t *testing.T, hook, keepmesh, nmcli string, args ...string) string {
	t.Helper()
	text, err := os.ReadFile(hook)
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	for name, body := range map[string]string{
		"hook": strings.ReplaceAll(string(text), "/usr/bin/", dir+"/"), "keepmesh": "#!/bin/sh\n" + keepmesh, "nmcli": "#!/bin/sh\n" + nmcli,
	} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(body), 0o755); err != nil {
			t.Fatal(err)
		}
	}
	cmd := exec.Command(filepath.Join(dir, "hook"), args...)
	cmd.Env = []string{"PATH=" + dir + ":/usr/bin:/bin", "IFACE=eth0"}
	began := time.Now()
	out, err := cmd.CombinedOutput()
	if took := time.Since(began); err != nil || took > 20*time.Second {
		t.Errorf("%s took %s: %v", hook, took, err)
	}
	return strings.TrimSpace(string(out))
}

func TestIfupdownHookPrintsOnlyFailedHandovers(t *testing.T) {
	for keepmesh, want := range map[string]string{
		"exit 0":                                 "",
		"echo has no command ifdown >&2; exit 1": "",
		`[ "$3" = --all ] || { echo "no reply for $3" >&2; exit 1; }`: "no reply for eth0",
	} {
		if got := runHook(t, "ifupdown/keepmesh", keepmesh, ""); got != want {
			t.Errorf("with the program %q: got %q, want %q", keepmesh, got, want)
		}
	}
}

func TestNetworkManagerHook(t *testing.T) {
	const hook, fails = "networkmanager/keepmesh", `echo "$METHOD $*"; exit 1`
	for name, c := range map[string]struct{ event, nmcli, want string }{
		"networking off":    {"pre-down", "echo '37 (NetworkManager went to sleep)'", "NetworkManager ifdown -- eth0"},
		"connection up":     {"pre-down", "echo '60 (A new connection activation was enqueued)'", ""},
		"an unknown reason": {"pre-down", "exit 8", ""},
		"a VPN":             {"vpn-pre-down", "echo '0 (No reason given)'", ""},
	} {
		if got := runHook(t, hook, fails, c.nmcli, "eth0", c.event); got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
	runHook(t, hook, fails, "sleep 30", "eth0", "pre-down")
}
