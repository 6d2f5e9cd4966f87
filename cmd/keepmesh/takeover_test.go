package main

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/daemon/guardian/node"
	"github.com/keepmesh/keepmesh/internal/phrase"
)

const vendorUnit = "/usr/lib/systemd/system/" + keepalivedUnit

// host is a fake systemd whose unit files are in a temporary directory.
type host struct {
	takeover
	output  strings.Builder
	running string // the daemon: keepalived, keepmesh or none
	broken  string // the daemon that fails when it begins to serve
	unready bool   // keepmesh fails already in its trial
	stops   int    // how often a running daemon was stopped
}

func newHost(t *testing.T, override string) *host {
	t.Helper()
	h := &host{running: "keepalived"}
	h.takeover = takeover{
		out: &h.output, root: t.TempDir(), binary: packagedBinary, systemctl: h.handle,
		arguments: func(string) ([]string, error) { return nil, nil },
		inspect:   func(string, string) []config.Problem { return nil },
		pushed:    func() (pushedVersion, error) { return pushedVersion{}, nil },
		after:     func(string) error { return nil },
	}
	err := h.write(hostFiles{
		vendorUnit:                    {text: "[Unit]\nConditionHost=lb*\n[Service]\nRestart=always\nExecStart=/usr/sbin/keepalived $ARGS\nExecReload=/bin/kill -HUP $MAINPID\n", mode: 0o644},
		unitCopy + ".d/override.conf": {text: override, mode: 0o644},
		"/usr/sbin/keepalived":        {mode: 0o755},
		"/var/lib/dpkg/status":        {mode: 0o644},
	})
	if err != nil {
		t.Fatal(err)
	}
	return h
}

func (h *host) handle(args ...string) (string, error) {
	if args[0] == "show" && strings.Contains(args[1], "StatusText") && !h.unready {
		return "StatusText=" + node.Waits + "42", nil
	}
	isAboutTheUnit := slices.Contains(args, keepalivedUnit)
	switch {
	case args[0] == "is-active" && (!isAboutTheUnit || h.running == ""):
		return "", errors.New("exit status 3")
	case !isAboutTheUnit:
	case args[0] == "show":
		properties := map[string]string{"MainPID": "42", "FragmentPath": vendorUnit, "DropInPaths": unitCopy + ".d/override.conf", "TasksMax": "16"}
		return properties[strings.TrimPrefix(args[1], "--property=")], nil
	case args[0] == "stop" && h.running != "":
		h.running = ""
		h.stops++
	case args[0] == "start":
		daemon := phrase.Either(h.exists(commandsFile), "keepmesh", "keepalived")
		if daemon == h.broken {
			return "Job failed.", errors.New("exit status 1")
		}
		h.running = daemon
	}
	return "", nil
}

// expect checks the result of a step. The files of takeover must exist exactly while keepmesh runs.
func (h *host) expect(t *testing.T, err error, problem, running string, stops int) {
	t.Helper()
	if (err == nil) != (problem == "") || err != nil && !strings.Contains(err.Error(), problem) {
		t.Errorf("got the error %v, want %q", err, problem)
	}
	if h.running != running || h.stops != stops {
		t.Errorf("%q runs after %d stops, want %q after %d", h.running, h.stops, running, stops)
	}
	for _, name := range []string{unitCopy, defaultsFile, commandsFile, aliasLink, bootLink, policyFile} {
		if got, want := h.exists(name), running == "keepmesh"; got != want {
			t.Errorf("%s exists: %t, want %t", name, got, want)
		}
	}
}

func TestTakeoverLeavesOneDaemonRunning(t *testing.T) {
	h := newHost(t, "")
	h.anyway = true
	h.unready = true
	h.expect(t, h.forward(), "keeps running", "keepalived", 0)
	h.unready = false
	h.broken = "keepmesh"
	h.expect(t, h.forward(), "is running again", "keepalived", 1)
	h.broken = "keepalived"
	h.expect(t, h.forward(), "", "keepmesh", 2)
	h.expect(t, h.forward(), "", "keepmesh", 2)
	h.expect(t, h.back(), "is running again", "keepmesh", 3)
	h.broken = ""
	h.expect(t, h.back(), "", "keepalived", 4)
	h.expect(t, h.back(), "already running", "keepalived", 4)
	h.running = ""
	h.expect(t, h.forward(), "nothing to take over", "", 4)
}

func TestTakeoverNamesAnOverrideThatItCannotHonour(t *testing.T) {
	for _, line := range []string{"ExecStart=/usr/local/bin/wrapper", "User=keepalived", "SystemCallFilter=@basic-io", "TasksMax=16"} {
		h := newHost(t, "[Service]\n"+line)
		h.expect(t, h.forward(), "nothing was done", "keepalived", 0)
		if want := "override.conf: " + line; !strings.Contains(h.output.String(), want) {
			t.Errorf("got %q, want it to name %s", &h.output, want)
		}
	}
}

func TestTakeoverKeepsTheSettingsOfTheUnit(t *testing.T) {
	h := newHost(t, "[Service]\nExecStart=\nExecStart = -/opt/keepalived -x\\\n# a comment\n -f /srv/lb.conf\nExecReload=/bin/logger reloaded\n")
	h.arguments = func(string) ([]string, error) { return []string{"-x", "-f", "/srv/lb.conf"}, nil }
	h.expect(t, h.forward(), "", "keepmesh", 1)
	dropIns := h.read(defaultsFile).text + h.read(commandsFile).text
	for text, want := range map[string]bool{
		"ExecStart=-@/usr/bin/keepmesh /opt/keepalived --dont-fork -x -f /srv/lb.conf\n": true,
		"ExecReload=/usr/bin/keepmesh reload\nExecReload=/bin/logger reloaded\n":         true,
		`purge -f "/srv/lb.conf"`: true,
		"ConditionHost=lb*":       true,
		"Restart=":                false,
	} {
		if got := strings.Contains(dropIns, text); got != want {
			t.Errorf("the drop-ins contain %q: %t, want %t\n%s", text, got, want, dropIns)
		}
	}
}

func FuzzParseUnit(f *testing.F) {
	f.Add("[Service]\nExecStart=@/a \\\n /b/keepalived -n\n;x\nExecReload=kill -HUP $MAINPID")
	f.Fuzz(func(t *testing.T, text string) {
		dropIn := commandsDropIn(parseUnit("fuzz", text), packagedBinary, &keepalivedFlags{})
		if starts := parseUnit("drop-in", dropIn).all("ExecStart"); len(starts) != 1 || !strings.Contains(starts[0].value, packagedBinary) {
			t.Errorf("got %v, want one command that runs keepmesh", starts)
		}
	})
}

func TestTakeoverBackFindsKeepalivedsFile(t *testing.T) {
	for options, want := range map[string]string{
		`DAEMON_ARGS=""`: config.DefaultFile,
		"# --use-file -f /etc/x  another file\nKEEPALIVED_OPTIONS=\"-D\"": config.DefaultFile,
		`DAEMON_ARGS="-D -f /etc/lb.conf"`:                                "/etc/lb.conf",
		`KEEPALIVED_OPTIONS=--use-file=/etc/lb.conf`:                      "/etc/lb.conf",
	} {
		name := filepath.Join(t.TempDir(), "keepalived")
		if err := os.WriteFile(name, []byte(options), 0o600); err != nil {
			t.Fatal(err)
		}
		if got := (takeover{systemctl: (&host{}).handle}).keepalivedFile(name); got != want {
			t.Errorf("with %s it reads %s", options, got)
		}
	}
}

func TestTakeoverRefusesOnlyWhatDiffersFromKeepalived(t *testing.T) {
	const instance = "vrrp_instance A {\n state MASTER\n interface eth0\n virtual_router_id 5\n authentication {\n auth_type PASS\n auth_pass 123456789\n }\n" +
		" virtual_ipaddress {\n 192.0.2.1\n }\n}\n"
	for globals, want := range map[string]bool{
		"": false,
		"vrrp_strict\nvrrp_garp_interval 0\nvrrp_gna_interval 0": false, // as in keepalived's sample file
		"vrrp_startup_delay 0":  false,
		"vrrp_garp_interval -1": true,
		"vrrp_strict off":       true,
		"vrrp_iptables":         true,
	} {
		text := "global_defs {\n" + globals + "\n}\n" + instance
		_, problems := config.Load(config.Bundle{Name: "k.conf", Files: []config.BundleFile{{Path: "k.conf", Text: text}}}, config.Options{})
		var out strings.Builder
		if got := writeConfigProblems(&out, problems); got != want || out.Len() == 0 {
			t.Errorf("%q: refused: %t, want %t and the warnings:\n%s", globals, got, want, &out)
		}
	}
}
