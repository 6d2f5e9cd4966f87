package vmtest

import (
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/keepmesh/keepmesh/daemon/status"
)

const confFile = "/etc/keepalived/keepalived.conf"

// conf holds 10.9.0.100 on d0 at once.
const conf = `child_wait_time 20
global_defs {
    script_user root
    enable_script_security
    shutdown_script /test/shutdown.sh
    shutdown_script_timeout 30
    vrrp_no_such_keyword
}
vrrp_script greedy {
    script /test/greedy.sh
    interval 1
    timeout 60
    fall 1
}
vrrp_instance VI {
    interface d0
    virtual_router_id 7
    version 3
    advert_int 0.1
    priority 200
    virtual_ipaddress { 10.9.0.100/24 }
    track_script { greedy weight -1 }
    notify_master /test/may.sh
    notify_stop /test/stop.sh
}
`

// privilegesScript records a process's privileges: its capabilities, its seccomp filters, the
// namespaces that it shares with the host, and its access to a device.
const privilegesScript = `#!/bin/sh
{
    grep -E '^(CapBnd|NoNewPrivs|Seccomp):' /proc/self/status
    for n in uts mnt net ipc user; do readlink /proc/self/ns/$n; done
    : </dev/kmsg && echo devices
} >/test/may-${1:-notify} 2>&1
[ "$1" ] || setsid sh -c 'trap "echo told >/test/told; exit" TERM; while :; do sleep 1; done' >/dev/null 2>&1 &
`

// slow returns a script that takes longer than the TimeoutStopSec of these tests.
func slow(mark string) string { return "#!/bin/sh\nsleep 4\necho done >/test/" + mark + "\n" }

func (h *host) holds() (bool, string) {
	out, _ := exec.Command("ip", "-o", "addr", "show", "dev", "d0").CombinedOutput()
	return strings.Contains(string(out), " 10.9.0.100/24 "), string(out)
}

// The lifecycle of the unit. All steps share one system, because booting takes the most time.
func TestUnit(t *testing.T) {
	for _, argv := range [][]string{
		{"ip", "link", "add", "d0", "type", "dummy"}, {"ip", "link", "set", "d0", "up", "multicast", "on"}, {"ip", "addr", "add", "10.9.0.1/24", "dev", "d0"},
	} {
		if out, err := exec.Command(argv[0], argv[1:]...).CombinedOutput(); err != nil {
			t.Fatalf("%v: %s", argv, out)
		}
	}
	write(t, "/test/shutdown.sh", slow("shutdown"))
	write(t, "/test/stop.sh", slow("stop"))
	write(t, "/test/may.sh", privilegesScript)
	write(t, "/test/greedy.sh", "#!/bin/sh\n[ -e /test/hungry ] || exit 0\nrm /test/hungry\nexec sed p /dev/zero\n")
	write(t, unitDir+"/keepmesh.service.d/quick.conf", "[Service]\nRestartSec=100ms\nTimeoutStopSec=2\nMemoryMax=300M\n")
	binary := os.Getenv("KEEPMESH_BIN")
	if err := os.Symlink(binary, "/usr/bin/keepmesh"); err != nil {
		t.Fatalf("KEEPMESH_BIN=%s: %v", binary, err)
	}
	copyTo(t, unitDir, "../systemd/keepmesh.service")
	copyTo(t, unitDir, "../systemd/keepmesh-leftovers.service")
	h := boot(t, nil)
	for n, step := range []struct {
		name string
		run  func(*host)
	}{
		{"waits for a configuration", waitsForConfiguration},
		{"starts when a cause of failures is gone", startsAtLast},
		{"scripts have the privileges of a plain service", scriptsAreUnrestricted},
		{"warnings have their priority", warningsAreFound},
		{"a reload that is refused fails", refusedReloadFails},
		{"a second start takes no address away", secondStartIsHarmless},
		{"an OOM kill hits only the script", oomKillsOnlyTheScript},
		{"shutdown scripts get time to finish", scriptsEnd},
		{"keepalived.service joins the mesh", dropInJoins},
		{"an ordinary user controls IPVS", ordinaryUserControlsIPVS},
	} {
		if ok := t.Run(step.name, func(t *testing.T) { run := *h; run.t = t; step.run(&run) }); !ok && n < 2 {
			return // the remaining steps need a running daemon
		}
	}
}

func waitsForConfiguration(h *host) {
	h.run("systemctl", "start", "keepmesh")
	if state, met := h.property("keepmesh", "ActiveState"), h.property("keepmesh", "ConditionResult"); state != "inactive" || met != "no" {
		h.t.Errorf("without a configuration it is %s, its condition is met: %s", state, met)
	}
}

func startsAtLast(h *host) {
	write(h.t, confFile, conf)
	// Something that fails at once: systemd's own limit is five starts in ten seconds.
	const broken = unitDir + "/keepmesh.service.d/broken.conf"
	write(h.t, broken, "[Service]\nExecStart=\nExecStart=/usr/bin/false\nExecStopPost=\n")
	h.run("systemctl", "daemon-reload")
	if out, err := h.try("systemctl", "start", "keepmesh"); err == nil {
		h.t.Fatalf("a failing command counts as started: %s", out)
	}
	h.eventually("more than ten starts", func() (bool, string) {
		n := h.property("keepmesh", "NRestarts")
		return len(n) > 1, n
	})
	if err := os.Remove(broken); err != nil {
		h.t.Fatal(err)
	}
	h.run("systemctl", "daemon-reload")
	h.becomes("keepmesh", "ActiveState", "active")
	h.eventually("the address", h.holds)
}

// A service without settings has no restrictions, like Debian's keepalived.service.
func scriptsAreUnrestricted(h *host) {
	write(h.t, unitDir+"/plain.service", "[Service]\nType=oneshot\nExecStart=/test/may.sh plain\n")
	h.run("systemctl", "daemon-reload")
	h.run("systemctl", "start", "plain")
	want := h.run("cat", "/test/may-plain")
	if !strings.HasSuffix(want, "devices") {
		h.t.Fatalf("a plain service does not reach the device:\n%s", want)
	}
	h.eventually("the same privileges for a notify script", func() (bool, string) {
		out, _ := h.try("cat", "/test/may-notify")
		return out == want, "it may:\n" + out + "\nand in a plain service:\n" + want
	})
}

func warningsAreFound(h *host) {
	h.eventually("the warning", func() (bool, string) {
		out := h.run("journalctl", "--no-pager", "-u", "keepmesh", "-p", "warning", "-o", "cat")
		if strings.Contains(out, " INFO ") {
			h.t.Fatalf("the warnings include INFO lines:\n%s", out)
		}
		return strings.Contains(out, "vrrp_no_such_keyword"), out
	})
}

func refusedReloadFails(h *host) {
	write(h.t, confFile, strings.Replace(conf, "10.9.0.100", "10.9.0.1OO", 1))
	if out, err := h.try("systemctl", "reload", "keepmesh"); err == nil {
		h.t.Errorf("a misspelt address is accepted: %s", out)
	}
	write(h.t, confFile, conf)
	h.run("systemctl", "reload", "keepmesh")
	if ok, addresses := h.holds(); !ok {
		h.t.Errorf("the address is gone: %s", addresses)
	}
}

func secondStartIsHarmless(h *host) {
	text, err := os.ReadFile("../systemd/keepmesh.service")
	if err != nil {
		h.t.Fatal(err)
	}
	// Use a separate unit, because systemd does not start a unit twice.
	write(h.t, unitDir+"/second.service", strings.ReplaceAll(string(text), "Restart=on-failure\n", ""))
	h.run("systemctl", "daemon-reload")
	if out, err := h.try("systemctl", "start", "second"); err == nil {
		h.t.Errorf("a second daemon starts: %s", out)
	}
	h.becomes("second", "ActiveState", "failed")
	if log := h.run("journalctl", "--no-pager", "-u", "second", "-o", "cat"); !strings.Contains(log, "nothing was removed") {
		h.t.Errorf("purge does not say that a daemon is running:\n%s", log)
	}
	if ok, addresses := h.holds(); !ok {
		h.t.Errorf("the address is gone: %s", addresses)
	}
}

func oomKillsOnlyTheScript(h *host) {
	before := h.property("keepmesh", "MainPID")
	write(h.t, "/test/hungry", "")
	h.eventually("the end of the script", func() (bool, string) {
		out := h.run("journalctl", "--no-pager", "-u", "keepmesh", "-o", "cat")
		return strings.Contains(out, "killed by signal 9") || strings.Contains(out, "SIGKILL"), out
	})
	events, err := os.ReadFile(h.group + "/system.slice/keepmesh.service/memory.events")
	if err != nil || !strings.Contains(string(events), "oom_kill 1\n") {
		h.t.Errorf("memory did not run out once: %s, %v", events, err)
	}
	if state, now := h.property("keepmesh", "ActiveState"), h.property("keepmesh", "MainPID"); state != "active" || now != before {
		h.t.Errorf("the service is %s, with process %s after %s", state, now, before)
	}
	if ok, addresses := h.holds(); !ok {
		h.t.Errorf("the address is gone: %s", addresses)
	}
}

func scriptsEnd(h *host) {
	h.run("systemctl", "stop", "keepmesh")
	if result := h.property("keepmesh", "Result"); result != "success" {
		h.t.Errorf("the result of the stop is %s", result)
	}
	for _, mark := range []string{"/test/stop", "/test/shutdown", "/test/told"} {
		if _, err := os.Stat(mark); err != nil {
			h.t.Errorf("a script of the shutdown did not finish: %v\n%s", err, h.run("journalctl", "--no-pager", "-u", "keepmesh", "-n", "40"))
		}
	}
	// status advises this command for a host that is reachable but runs no daemon.
	if out, _ := h.try("sh", "-c", status.Try(status.OfDaemon)); !strings.Contains(out, "Active: inactive (dead)") {
		h.t.Errorf("%s says\n%s", status.Try(status.OfDaemon), out)
	}
	if ok, addresses := h.holds(); ok {
		h.t.Errorf("the address is still there: %s", addresses)
	}
}

func dropInJoins(h *host) {
	copyTo(h.t, unitDir+"/keepalived.service.d", "../systemd/keepalived.service.d/keepmesh.conf")
	write(h.t, "/etc/keepmesh/gossip.key", h.run("keepmesh", "cluster", "keys", "generate")+"\n")
	if err := os.Chmod("/etc/keepmesh/gossip.key", 0o600); err != nil {
		h.t.Fatal(err)
	}
	write(h.t, "/etc/keepmesh/mesh.conf", "mesh {\n cluster_name edge\n node_name lb1\n bind 10.9.0.1\n bootstrap_expect 1\n encrypt_key_file /etc/keepmesh/gossip.key\n}\n")
	h.run("systemctl", "daemon-reload")
	h.run("systemctl", "start", "keepalived")
	h.eventually("the mesh", func() (bool, string) {
		out, err := h.try("keepmesh", "cluster", "members")
		return err == nil && strings.HasPrefix(out, "lb1 "), out
	})
	h.eventually("the address", h.holds)
}
