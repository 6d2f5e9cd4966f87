package main

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/daemon/guardian/node"
)

// host is a fake systemd with two conflicting units.
type host struct {
	running string
	enabled map[string]bool
	refuses string // the unit that does not start
	skips   string // the unit whose conditions do not hold
	ends    string // the unit that exits when it begins to serve
	waits   bool   // keepmesh is waiting for keepalived to exit
	stopped int    // how often a running service was stopped to start another
}

func (h *host) systemctl(args ...string) (string, error) {
	unit := args[len(args)-1]
	switch args[0] {
	case "is-active":
		if h.running != unit {
			return "", errors.New("exit status 3")
		}
	case "show":
		switch {
		case strings.Contains(args[1], "MainPID"):
			return "42", nil
		case h.waits:
			return "ActiveState=activating\nSubState=start\nStatusText=" + node.Waits + "42\nJob=7", nil
		case h.refuses == unit:
			return "ActiveState=activating\nSubState=auto-restart\nStatusText=", nil
		}
		return "ActiveState=inactive\nSubState=dead\nStatusText=", nil
	case "start":
		if slices.Contains(args, "--job-mode=ignore-dependencies") {
			h.waits = unit != h.refuses && unit != h.skips
			return "", nil
		}
		if h.running != "" {
			h.stopped++
		}
		h.running, h.waits = unit, false
		if unit == h.refuses || unit == h.skips || unit == h.ends {
			h.running = ""
		}
		if unit == h.refuses || unit == h.ends {
			return "Job failed.", errors.New("exit status 1")
		}
	case "stop":
		h.waits = false
	case "enable", "disable":
		h.enabled[unit] = args[0] == "enable"
	default:
		return "", errors.New("what is " + args[0])
	}
	return "", nil
}

func TestTakeoverLeavesOneServiceRunning(t *testing.T) {
	for name, c := range map[string]struct {
		host          host
		back          bool
		want, problem string
		stopped       int
	}{
		"over":                {host{running: keepalivedUnit}, false, keepmeshUnit, "", 1},
		"and back":            {host{running: keepmeshUnit}, true, keepalivedUnit, "", 1},
		"does not start":      {host{running: keepalivedUnit, refuses: keepmeshUnit}, false, keepalivedUnit, "keeps running", 0},
		"condition not met":   {host{running: keepalivedUnit, skips: keepmeshUnit}, false, keepalivedUnit, "keeps running", 0},
		"ends at once":        {host{running: keepalivedUnit, ends: keepmeshUnit}, false, keepalivedUnit, "is running again", 1},
		"done already":        {host{running: keepmeshUnit}, false, keepmeshUnit, "is already running", 0},
		"nothing is running":  {host{}, false, "", "nothing to take over", 0},
		"back does not start": {host{running: keepmeshUnit, refuses: keepalivedUnit}, true, keepmeshUnit, "is running again", 1},
	} {
		h := c.host
		h.enabled = map[string]bool{h.running: true}
		from, to := keepalivedUnit, keepmeshUnit
		if c.back {
			from, to = to, from
		}
		after := ""
		err := takeover{out: io.Discard, systemctl: h.systemctl, after: func(pid string) error { after = pid; return nil }}.change(from, to)
		if h.running != c.want || (err == nil) != (c.problem == "") || err != nil && !strings.Contains(err.Error(), c.problem) {
			t.Errorf("%s: %q runs, want %q; %v", name, h.running, c.want, err)
		}
		if h.running != "" && !h.enabled[h.running] || h.enabled[from] && h.enabled[to] {
			t.Errorf("%s: %q runs, and at the next boot %v", name, h.running, h.enabled)
		}
		if h.running == keepalivedUnit && c.stopped == 0 && after != "" {
			t.Errorf("%s: a later start of keepmesh would wait for process %s to exit", name, after)
		}
		if h.stopped != c.stopped || h.waits || h.running == keepmeshUnit && c.stopped > 0 && !c.back && after != "42" {
			t.Errorf("%s: a service was stopped %d times, want %d; keepmesh waited for %q, and waits: %t", name, h.stopped, c.stopped, after, h.waits)
		}
	}
}

func TestTakeoverListsWhatWouldChange(t *testing.T) {
	for name, c := range map[string]struct {
		severity config.Severity
		args     string
		want     string
	}{
		"a note and usual options": {config.Note, "--dont-fork -D", ""},
		"letters in one word":      {config.Note, "--dont-fork -lD", ""},
		"a warning":                {config.Warning, "--dont-fork", "warning: "},
		"another file":             {config.Note, "-n -f /srv/lb.conf", "keepalived runs with -f /srv/lb.conf"},
	} {
		var out strings.Builder
		h := host{running: keepalivedUnit}
		err := takeover{
			out: &out, systemctl: h.systemctl,
			arguments: func(string) ([]string, error) { return strings.Fields(c.args), nil },
			inspect:   func() []config.Problem { return []config.Problem{{Severity: c.severity, Message: "it differs"}} },
		}.differences()
		if (err == nil) != (c.want == "") || !strings.Contains(out.String(), c.want) || c.want == "" && out.Len() > 0 {
			t.Errorf("%s: %v\n%s", name, err, out.String())
		}
	}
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
		if got := (takeover{systemctl: (&host{}).systemctl}).keepalivedFile(name); got != want {
			t.Errorf("with %s it reads %s", options, got)
		}
	}
}

func TestTakeoverAcceptsAPasswordThatKeepalivedTruncatesToo(t *testing.T) {
	const text = "vrrp_instance A {\n interface eth0\n virtual_router_id 5\n authentication {\n auth_type PASS\n auth_pass 123456789\n }\n" +
		" virtual_ipaddress {\n 192.0.2.1\n }\n}\n"
	_, problems := config.Load(config.Bundle{Name: "k.conf", Files: []config.BundleFile{{Path: "k.conf", Text: text}}}, config.Options{})
	if config.Worst(problems) != config.Warning {
		t.Fatalf("want a warning about the password, got %v", problems)
	}
	h := host{running: keepalivedUnit}
	err := takeover{
		out: io.Discard, systemctl: h.systemctl,
		arguments: func(string) ([]string, error) { return nil, nil },
		inspect:   func() []config.Problem { return problems },
	}.differences()
	if err != nil {
		t.Error(err)
	}
}
