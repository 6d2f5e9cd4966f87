package e2e

import (
	"fmt"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/lab"
)

// The files of hungBacking appear in hungMount, which hangs on demand.
const (
	hungBacking = "/run/backing"
	hungMount   = "/run/hung"
)

// hangingMount mounts hungMount. It stacks two bindfs and stops the lower one. The upper one
// has then accepted each request, so the kernel cannot kill a process that waits for it.
func (w *world) hangingMount(h *lab.Host) (hang, resume func()) {
	w.t.Helper()
	const middle = "/run/middle"
	w.run(h, "mkdir", "-p", hungBacking, middle, hungMount)
	mount := func(from, to string) *lab.Proc {
		p, err := h.Start(lab.Cmd{Argv: []string{"bindfs", "-f", "--multithreaded", "-o", "attr_timeout=0,entry_timeout=0", from, to}})
		w.started(h, p, err)
		w.eventually(to+" to be mounted", func() bool { code, _ := w.code(h, "mountpoint", to); return code == 0 }, p.Output)
		return p
	}
	lower := mount(hungBacking, middle)
	upper := mount(middle, hungMount)
	w.t.Cleanup(func() { // a host cannot end while its processes wait
		_ = lower.Signal(sigKILL)
		_ = upper.Signal(sigKILL)
	})
	_, pid := lower.PID()
	hang = func() {
		if err := h.Freeze(deadline(w.t, waitTimeout), pid); err != nil {
			w.t.Fatal(err)
		}
	}
	return hang, func() { w.signal(lower, syscall.SIGCONT) }
}

func hungWorld(t *testing.T) (w *world, h *lab.Host, hang, resume func()) {
	t.Helper()
	lab.Require(t, lab.Root, lab.Bindfs)
	w = newWorld(t)
	h = w.host("n1", "eth0", "10.9.0.1/24")
	hang, resume = w.hangingMount(h)
	w.write(h, "/etc/keepalived/tell", 0o755, "#!/bin/sh\necho \"$2 $3\" >>/run/told\n")
	return w, h, hang, resume
}

func hungCheck(name, command string) string {
	return fmt.Sprintf("vrrp_script %s {\n script %q\n interval 0.5\n timeout 2\n}\n", name, command)
}

func notifyingInstance(n int, more string) string {
	return alertInstance(n, "notify /etc/keepalived/tell\n"+more)
}

func TestScriptsOnAHungMountHangOnlyThemselves(t *testing.T) {
	t.Parallel()
	w, h, hang, resume := hungWorld(t)
	w.write(h, hungBacking+"/check", 0o755, "#!/bin/sh\n")
	w.write(h, hungBacking+"/notify", 0o755, "#!/bin/sh\necho late >/run/late\n")
	conf := "global_defs {\n script_user root\n}\n" +
		hungCheck("program", hungMount+"/check") +
		hungCheck("child", "/bin/sh -c 'ls "+hungMount+"; true'") +
		hungCheck("local", "true") +
		notifyingInstance(1, "track_script {\n program\n}\nnotify_fault "+hungMount+"/notify") +
		notifyingInstance(2, "track_script {\n child\n}") +
		notifyingInstance(3, "track_script {\n local\n}")
	w.write(h, lab.KeepalivedConf, 0o644, conf)
	p, err := h.Start(lab.Cmd{Argv: []string{binary, "keepalived", "-n", "-l", "-G"}, Env: []string{"PATH=" + hungMount + ":/usr/bin:/bin"}})
	w.started(h, p, err)
	for _, vip := range []string{"10.9.0.101", "10.9.0.102", "10.9.0.103"} {
		w.holds(vip, "n1")
	}
	hang()
	w.holds("10.9.0.101")
	w.holds("10.9.0.102")
	w.text(h, "/run/told", "VI_1 FAULT")
	w.inState(h, "VI_1", "FAULT")

	// The reload takes effect, and does not disable the check that it cannot access.
	w.reload(h, p, conf+notifyingInstance(4, ""))
	w.holds("10.9.0.104", "n1")
	w.says(p, "Reload complete")
	w.says(p, "(?s)script cannot be killed.*script cannot be killed")
	w.pass(4 * time.Second)
	w.still("10.9.0.101")
	w.still("10.9.0.103", "n1")
	list, err := h.Processes()
	if err != nil {
		t.Fatal(err)
	}
	if n := strings.Count(fmt.Sprint(list), " ls "); n > 3 {
		t.Errorf("%d children of the check have piled up: %v", n, list)
	}

	resume()
	w.holds("10.9.0.101", "n1")
	w.holds("10.9.0.102", "n1")
	w.text(h, "/run/late", "late")
	w.stop(p)
}

func TestFilesOnAHungMountBlockNothingElse(t *testing.T) {
	t.Parallel()
	w, h, hang, resume := hungWorld(t)
	w.write(h, hungBacking+"/far", 0o644, "0\n")
	w.write(h, "/run/near", 0o644, "0\n")
	conf := func(global string) string {
		return "global_defs {\n script_user root\n" + global + "}\n" +
			"track_file far {\n file " + hungMount + "/far\n init_file\n}\ntrack_file near {\n file /run/near\n}\n" +
			notifyingInstance(1, "track_file {\n far weight 0\n}") + notifyingInstance(2, "track_file {\n near weight 0\n}")
	}
	w.write(h, lab.KeepalivedConf, 0o644, conf(""))
	p, err := h.Start(lab.Cmd{Argv: []string{binary, "keepalived", "-n", "-l", "-G", "-r", "/run/vrrp.pid", "--log-file=" + hungMount + "/k.log"}, Env: []string{"TMPDIR=" + hungMount}})
	w.started(h, p, err)
	w.holds("10.9.0.101", "n1")
	w.holds("10.9.0.102", "n1")
	w.says(p, "Startup complete")

	hang()
	w.signal(p, syscall.SIGUSR1)
	w.says(p, "cannot write a dump.*does not respond")
	w.reload(h, p, conf(fmt.Sprintf("notify_fifo %[1]s/fifo\nconfig_save_dir %[1]s/saved\nreload_time_file %[1]s/when\n", hungMount)))
	w.says(p, "Reload complete")
	w.write(h, "/run/near", 0o644, "1\n")
	w.inState(h, "VI_2", "FAULT")
	w.text(h, "/run/told", "VI_2 FAULT")
	w.still("10.9.0.101", "n1")

	// The killed process cannot be reaped, because its log file is still being closed.
	w.run(h, "sh", "-c", "kill -9 $(cat /run/vrrp.pid)")
	w.says(p, `(?s)died: Respawning.*signal: killed.*\(VI_1\) Entering MASTER`)

	resume()
	w.text(h, hungBacking+"/k.log", "Reload complete")
	w.text(h, hungBacking+"/keepalived.data", "VRRP Instance = VI_1")
	w.run(h, "sh", "-c", "until test -p "+hungMount+"/fifo; do sleep 0.1; done; grep -q -m1 'VI_2. FAULT' "+hungMount+"/fifo")
	w.run(h, "sh", "-c", "echo 1 >"+hungMount+"/far")
	w.holds("10.9.0.101")
	w.stop(p)
}

// The kernel may keep a process that has an open file on the mount, so these tests look at
// the work of the stop and not at the exit.
func TestAStopFinishesDespiteAHungMount(t *testing.T) {
	t.Parallel()
	for name, signal := range map[string]syscall.Signal{"SIGTERM": syscall.SIGTERM, "guardian killed": sigKILL} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w, h, hang, _ := hungWorld(t)
			w.write(h, gossipKey, 0o600, keyText)
			w.write(h, hungBacking+"/more.conf", 0o644, "\n")
			w.write(h, hungBacking+"/script", 0o755, "#!/bin/sh\n")
			conf := "child_wait_time 2\nglobal_defs {\n script_user root\n notify_fifo /run/fifo\n shutdown_script " + hungMount + "/script\n shutdown_script_timeout 1\n}\n" +
				notifyingInstance(1, "notify_stop "+hungMount+"/script") + "include " + hungMount + "/more.conf\n"
			mesh := "mesh {\n cluster_name edge\n node_name n1\n bind 10.9.0.1\n join { 10.9.0.2 }\n bootstrap_expect 3\n data_dir " + hungMount + "/data\n encrypt_key_file " + gossipKey + "\n}\n"
			p, err := h.Keepmesh(binary, conf, mesh)
			w.started(h, p, err)
			w.holds("10.9.0.101", "n1")
			w.says(p, "Startup complete")
			w.text(h, "/run/told", "VI_1 MASTER")

			hang()
			w.inState(h, "VI_1", "MASTER")
			if signal == syscall.SIGTERM { // the kernel could not kill a guardian that reads the mount
				w.signal(p, sigHUP)
				w.says(p, "Reloading")
			}
			w.signal(p, signal)
			w.holds("10.9.0.101")
			w.text(h, "/run/told", "VI_1 STOP")
			w.eventually("the daemon to end", func() bool {
				_, out := w.code(h, "sh", "-c", "ls /run/fifo; ps -o stat=,args= -C keepmesh")
				return strings.Contains(out, "No such file") && !strings.Contains(out, "\nS")
			}, p.Output)
		})
	}
}

// Raft's file has left the page cache, so a write has to read from the hung mount.
func TestChecksAndScriptsRunWhileDataDirHangs(t *testing.T) {
	t.Parallel()
	w, h, hang, resume := hungWorld(t)
	w.write(h, gossipKey, 0o600, keyText)
	w.write(h, "/run/healthy", 0o644, "")
	conf := "global_defs {\n script_user root\n}\n" + hungCheck("flag", "/usr/bin/test -e /run/healthy") + notifyingInstance(1, "track_script {\n flag\n}")
	mesh := "mesh {\n cluster_name edge\n node_name n1\n bind 10.9.0.1\n bootstrap_expect 1\n data_dir " + hungMount + "/data\n encrypt_key_file " + gossipKey + "\n}\n"
	p, err := h.Keepmesh(binary, conf, mesh)
	w.started(h, p, err)
	w.holds("10.9.0.101", "n1")
	put := func() bool {
		code, _ := w.code(h, "timeout", "3", binary, "cluster", "put", "key", "value")
		return code == 0
	}
	w.eventually("a write", put, p.Output)

	w.pass(300 * time.Millisecond)                             // the barrier that follows a write would fill the cache again
	w.run(h, "sh", "-c", ": <"+hungMount+"/data/raft/raft.db") // FUSE drops the cache of a file that is opened
	hang()
	if put() {
		t.Fatal("a write succeeded, so the mount does not hang")
	}
	for range 30 { // allocate, so that the garbage collector has to stop the world
		w.code(h, "timeout", "0.2", binary, "status", "--json")
	}
	w.run(h, "rm", "/run/healthy")
	w.text(h, "/run/told", "VI_1 FAULT")
	w.holds("10.9.0.101")
	w.write(h, "/run/healthy", 0o644, "")
	w.holds("10.9.0.101", "n1")
	resume()
	w.eventually("a write", put, p.Output)
}
