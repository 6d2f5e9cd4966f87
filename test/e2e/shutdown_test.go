package e2e

import (
	"strings"
	"testing"
	"time"
)

// A stop script may be moving an address elsewhere, so it gets child_wait_time to finish.
func TestStopScriptsGetTimeToFinish(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	h := w.host("n1", "eth0", "10.9.0.1/24")
	w.write(h, "/etc/keepalived/slow.sh", 0o755, "#!/bin/sh\nsleep 2\necho done >/etc/ended\n")
	p := w.keepmesh(h, "global_defs {\n    script_user root\n}\n"+alertInstance(1, "notify_stop /etc/keepalived/slow.sh"))
	w.says(p, "Startup complete")
	w.holds("10.9.0.101", "n1")
	w.stop(p)
	if b, err := h.ReadFile("/etc/ended"); err != nil || string(b) != "done\n" {
		t.Errorf("the script was not allowed to finish: %q, %v", b, err)
	}
}

// A systemd unit runs purge after a failed second start, while the first daemon still runs.
func TestPurgeSparesARunningDaemon(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	h := w.host("n1", "eth0", "10.9.0.1/24")
	p := w.keepmesh(h, alertInstance(1, ""))
	w.holds("10.9.0.101", "n1")
	code, out := w.code(h, binary, "purge", "-f", "/etc/keepalived/keepalived.conf")
	if code == 0 || !strings.Contains(out, "a daemon is running in /run/keepmesh, so nothing was removed") {
		t.Errorf("purge beside a daemon: %d, %s", code, out)
	}
	w.holds("10.9.0.101", "n1")
	w.stop(p)
	if code, out := w.code(h, binary, "purge", "-f", "/etc/keepalived/keepalived.conf"); code != 0 {
		t.Errorf("purge after it: %d, %s", code, out)
	}
}

// A second daemon with its own pid files, such as one that only runs checks, is refused before it
// can mistake the first daemon's addresses for leftovers.
func TestSecondDaemonTakesNothingAway(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	h := w.host("n1", "eth0", "10.9.0.1/24")
	p := w.keepmesh(h, alertInstance(1, ""))
	w.holds("10.9.0.101", "n1")
	w.says(p, "Startup complete")
	changes := w.watchAddresses(t, h)
	code, out := w.code(h, binary, "keepalived", "-n", "-l", "-C", "-p", "/run/second.pid", "-r", "/run/second-vrrp.pid", "-c", "/run/second-checks.pid")
	if code != 1 || !strings.Contains(out, "is the run directory of another daemon; give this one its own --run-dir") {
		t.Errorf("the second one: %d, %s", code, out)
	}
	w.pass(100 * time.Millisecond)
	if out := changes.Output(); strings.Contains(out, "10.9.0.101") {
		t.Errorf("the address was removed:\n%s", out)
	}
	w.stop(p)
}
