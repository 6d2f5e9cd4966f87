package e2e

import (
	"fmt"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/lab"
)

// These tests overlap a restart with scripts, signals and reloads.

const (
	heardFile  = "/run/heard"
	fifoReader = `#!/bin/sh
trap 'echo terminated >>` + heardFile + `; kill $!; exit' TERM
echo started >>` + heardFile + `
cat "$1" >>` + heardFile + ` &
wait
`
	readerGlobals = "global_defs {\n vrrp_notify_fifo /run/states\n vrrp_notify_fifo_script /etc/reader\n}\n"
	heardMaster   = `INSTANCE "VI_1" MASTER 100\n`
	heardStartup  = `^started\nINSTANCE "VI_1" BACKUP 100\n` + heardMaster
)

// bridgeable returns an instance whose restart is seamless.
func bridgeable(t *testing.T, extra string) string {
	t.Helper()
	return edit(t, alertInstance(1, extra), "advert_int 0.1", "advert_int 0.3")
}

// installWrapper makes the next restart run a shell command with the new binary's arguments first.
// $1 is restart-trial for the trial, and run for the exec.
func (w *world) installWrapper(h *lab.Host, command string) {
	w.t.Helper()
	w.write(h, "/etc/wrapper", 0o755, "#!/bin/sh\n"+command+"\nexec "+binary+" \"$@\"\n")
	w.run(h, "ln", "-sfn", "/etc/wrapper", installed)
}

// A FIFO's reader survives restarts, but not a crash. Its replacement is told the current state.
func TestRestartKeepsTheFIFOReader(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	h := w.host("n1", "eth0", "10.9.0.1/24")
	// A crash also closes the FIFO. This reader gets no end of file, so only the signal can end it.
	w.write(h, "/etc/reader", 0o755, edit(t, fifoReader, `cat "$1"`, `cat <>"$1"`))
	p := w.startInstalled(h, readerGlobals+bridgeable(t, ""))
	w.text(h, heardFile, heardStartup+"$")
	for range 2 {
		w.run(h, binary, "restart", "--run-dir", lab.RunDir)
	}
	w.run(h, binary, "reload", "--run-dir", lab.RunDir)
	w.pass(500 * time.Millisecond)
	w.text(h, heardFile, heardStartup+"$")

	w.shell(h, "kill -KILL $(cat "+pidMesh+")")
	replaced := heardStartup + `(terminated\nstarted|started\nterminated)\n` + heardMaster
	w.text(h, heardFile, replaced+"$")
	w.run(h, binary, "restart", "--run-dir", lab.RunDir)
	w.stop(p)
	w.text(h, heardFile, replaced+`INSTANCE "VI_1" STOP 100\n`)
}

// A notify script that starts during a restart runs once and to its end. If the state changes
// meanwhile, the scripts of the new state follow it, as they do without a restart.
func TestRestartKeepsNotifyScriptsRunning(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	h := w.host("n1", "eth0", "10.9.0.1/24")
	w.write(h, "/etc/notify", 0o755, `#!/bin/sh
echo $3 >>/run/log
[ $3 = FAULT ] || exit 0
while ! [ -e /run/done ]; do sleep 0.05; done
echo finished >>/run/log
`)
	w.write(h, "/run/flag", 0o644, "0\n")
	w.startInstalled(h, "vrrp_track_file F {\n file /run/flag\n weight 0\n}\n"+bridgeable(t, "notify /etc/notify\ntrack_file {\n F\n}"))
	w.text(h, "/run/log", `BACKUP\nMASTER\n$`)
	w.installWrapper(h, `[ $1 = run ] && echo 1 >/run/flag && until grep -q FAULT /run/log; do sleep 0.01; done`)
	w.run(h, binary, "restart", "--run-dir", lab.RunDir)
	w.write(h, "/run/flag", 0o644, "0\n")
	w.text(h, "/run/log", `MASTER\nFAULT\nBACKUP\nMASTER\n$`)
	w.write(h, "/run/done", 0o644, "")
	w.text(h, "/run/log", `MASTER\nFAULT\nBACKUP\nMASTER\nfinished\nMASTER\n$`)
}

// A SIGTERM at any moment of a restart ends in a complete stop.
func TestStopDuringARestart(t *testing.T) {
	t.Parallel()
	const signal = "kill -TERM $(cat " + lab.RunDir + "/keepmesh.pid)"
	moments := map[string]string{"trial": "[ $1 = run ] || " + signal, "exec": "[ $1 = run ] && " + signal}
	for _, delay := range []string{"0.002", "0.01", "0.03", "0.06"} {
		moments[delay+" s after the trial"] = fmt.Sprintf("[ $1 = run ] || { %s $1; (sleep %s; %s) >/dev/null 2>&1 & exit; }", binary, delay, signal)
	}
	for name, command := range moments {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := newWorld(t)
			h := w.host("n1", "eth0", "10.9.0.1/24")
			w.notifyLog(h)
			p := w.startInstalled(h, "global_defs {\n shutdown_script \"/etc/keepalived/notify.sh shutdown\"\n}\n"+bridgeable(t, "use_vmac\nnotify /etc/keepalived/notify.sh"))
			w.text(h, "/run/notify.log", `MASTER 100\n$`)
			w.installWrapper(h, command)
			restart, err := h.Start(lab.Cmd{Argv: []string{binary, "restart", "--run-dir", lab.RunDir}})
			w.started(h, restart, err)
			w.text(h, "/run/notify.log", `MASTER 100\nINSTANCE VI_1 STOP 100\nshutdown\n$`)
			var left string
			w.eventually("nothing to be left", func() bool {
				left = w.shell(h, "ip -o link; ip -o address; ls "+lab.RunDir)
				return !strings.Contains(left, "vrrp.") && !strings.Contains(left, restartVIP) && !strings.Contains(left, ".pid")
			}, func() string { return left })
			if _, err := p.Wait(deadline(t, waitTimeout)); err != nil {
				t.Error(err)
			}
		})
	}
}

// A reload that is requested during a restart follows it.
func TestReloadDuringARestart(t *testing.T) {
	t.Parallel()
	for name, advert := range map[string]string{"seamless": "0.3", "stop and start": "0.05"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := newWorld(t)
			h := w.host("n1", "eth0", "10.9.0.1/24")
			conf := "global_defs {\n shutdown_script /etc/pause\n}\n" + edit(t, alertInstance(1, ""), "advert_int 0.1", "advert_int "+advert)
			const pause = "echo yes >/run/paused; while [ -e /run/paused ]; do sleep 0.01; done"
			w.write(h, "/etc/pause", 0o755, "#!/bin/sh\n"+pause+"\n")
			p := w.startInstalled(h, conf)
			w.inState(h, "VI_1", "MASTER")
			w.write(h, lab.KeepalivedConf, 0o644, edit(t, conf, restartVIP, "10.9.0.150"))
			if name == "seamless" {
				w.installWrapper(h, "[ $1 = run ] && { "+pause+"; }")
			}
			restart, err := h.Start(lab.Cmd{Argv: []string{binary, "restart", "--run-dir", lab.RunDir}})
			w.started(h, restart, err)
			w.text(h, "/run/paused", "yes")
			if name == "seamless" {
				reload, err := h.Start(lab.Cmd{Argv: []string{binary, "reload", "--run-dir", lab.RunDir}})
				defer w.says(w.started(h, reload, err), "active: 1 instance")
				w.pass(500 * time.Millisecond)
			} else if err := p.Signal(syscall.SIGHUP); err != nil {
				t.Fatal(err)
			}
			w.run(h, "rm", "/run/paused")
			w.says(restart, "Restarted")
			w.holds("10.9.0.150", "n1")
			w.write(h, "/etc/pause", 0o755, "#!/bin/sh\n")
		})
	}
}

// If the new binary disappears while the daemon stops for a restart, the previous one starts again.
func TestRestartWithoutTheNewBinary(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	h := w.host("n1", "eth0", "10.9.0.1/24")
	w.startInstalled(h, "global_defs {\n shutdown_script \"/bin/rm -f "+installed+"\"\n}\n"+edit(t, alertInstance(1, ""), "advert_int 0.1", "advert_int 0.05"))
	w.inState(h, "VI_1", "MASTER")
	if code, out := w.code(h, binary, "restart", "--run-dir", lab.RunDir); code != 2 || !strings.Contains(out, "with the previous binary") {
		t.Errorf("restart exits with %d: %s", code, out)
	}
	w.holds(restartVIP, "n1")
}

// A restart waits for a drill that its node leads, which then ends with the address back in place.
func TestRestartWaitsForAMove(t *testing.T) {
	t.Parallel()
	f := newFleet(t, fleetOptions{})
	f.startAll()
	m := f.node(3)
	drill, err := m.Start(lab.Cmd{Argv: []string{binary, "drill", fleetName, "--run-dir", lab.RunDir}})
	f.started(m.Host, drill, err)
	f.says(f.node(2).proc, "Entering MASTER")
	f.restarted(m.Host, m.proc)
	if exit, err := drill.Wait(deadline(t, waitTimeout)); err != nil || exit.Code != 0 {
		t.Errorf("the drill ends with %v and %v: %s", exit, err, drill.Output())
	}
	f.holds(fleetVIP, "n1")
}
