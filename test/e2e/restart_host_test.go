package e2e

import (
	"fmt"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/lab"
)

// These tests change the host behind a running daemon, and then restart it.

const (
	hmacKey    = "/etc/keepalived/hmac"
	lateScript = "/etc/keepalived/late"
	restartVIP = "10.9.0.101"
)

// dependentConf depends on the host name, a key file, a missing script and an interface.
func dependentConf(advert string) string {
	return fmt.Sprintf(`# not UTF-8: %s
vrrp_script late {
    script %s
}
vrrp_instance VI_1 {
    interface eth0
    virtual_router_id 1
@n1 priority 200
@n2 priority 100
    version 3
    advert_int %s
    auth_hmac {
        key 1 file:%s
        active_key 1
    }
    track_script {
        late
    }
@n1 track_interface {
@n1     x1 weight -5
@n1 }
    virtual_ipaddress {
        %s/24
    }
}
`, "\xe9", lateScript, advert, hmacKey, restartVIP)
}

// dependentPair starts dependentConf on two hosts. n1 runs program from the path installed.
func dependentPair(t *testing.T, program, advert string) (w *world, n1 *lab.Host, holder, backup *lab.Proc) {
	t.Helper()
	w = newWorld(t)
	n1, n2 := w.host("n1", "eth0", "10.9.0.1/24"), w.host("n2", "eth0", "10.9.0.2/24")
	for _, h := range []*lab.Host{n1, n2} {
		w.write(h, hmacKey, 0o600, strings.Repeat("a", 40))
	}
	w.shell(n1, "ip link add x1 type veth peer name x1p && ip link set x1 up && ip link set x1p up")
	holder = w.startFrom(n1, program, dependentConf(advert), "")
	w.inState(n1, "VI_1", "MASTER")
	backup = w.keepmesh(n2, dependentConf(advert))
	w.says(backup, "Entering BACKUP")
	return w, n1, holder, backup
}

// hostChanges each change something that dependentConf was loaded with.
var hostChanges = map[string]string{
	"host name": "echo other >/proc/sys/kernel/hostname",
	"key file":  "printf %040d 0 >" + hmacKey,
	"late":      "cp /bin/false " + lateScript,
	"x1":        "ip link del x1",
	"differs":   "echo 'vrrp_instance unfinished { interface' >" + lab.KeepalivedConf,
}

// A restart continues with what the daemon had found, also if it has to stop and start.
func TestRestartReadsNothingAgain(t *testing.T) {
	t.Parallel()
	for name, advert := range map[string]string{"seamless": "0.5", "stop and start": "0.05"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w, n1, holder, backup := dependentPair(t, binary, advert)
			for _, change := range hostChanges {
				w.shell(n1, change)
			}
			changes := transitions(holder, backup)
			w.restarted(n1, holder)
			w.restarted(n1, holder)
			w.reports(n1, "VI_1", "to be MASTER with its own priority", func(i *status.Instance) bool {
				return i.State == "MASTER" && i.Priority == 200
			})
			w.pass(2500 * time.Millisecond) // longer than the backup's timer and the script's first run
			w.holds(restartVIP, "n1")
			if n := transitions(holder, backup) - changes; name == "seamless" && n != 0 {
				t.Errorf("%d state changes", n)
			}

			// A reload reads the files, but not the host name.
			w.shell(n1, "rm "+lateScript+"; ip link add x1 type veth peer name x1p")
			w.write(n1, lab.KeepalivedConf, 0o644, edit(t, dependentConf(advert), "priority 200", "priority 210"))
			w.code(n1, binary, "reload", "--run-dir", lab.RunDir)
			w.reports(n1, "VI_1", "to have the new priority", func(i *status.Instance) bool { return i.Priority == 210 })
			w.holds(restartVIP, "n1", "n2") // their keys differ now
		})
	}
}

// A cluster under quorum and quick is upgraded from the previous release, one restart at a time.
func TestRestartFromThePreviousRelease(t *testing.T) {
	old := previousRelease(t)
	t.Parallel()
	f := newFleet(t, fleetOptions{mesh: underQuorum("")})
	for _, m := range f.nodes {
		f.notifyLog(m.Host)
		service, err := m.Listen("tcp", ":8080") // its backlog is enough for the checks
		if err != nil {
			t.Fatal(err)
		}
		defer service.Close()
		m.proc = f.startFrom(m.Host, old, m.conf, m.mesh)
	}
	f.holds(fleetVIP, "n1")
	f.joined()
	const checked = "vrrp_script ok {\n script /bin/true\n}\nvrrp_script web {\n url tcp://localhost:8080\n}\n" +
		"vrrp_sync_group G {\n group {\n " + fleetName + "\n }\n track_script {\n ok\n }\n}\n"
	f.pushed(f.node(1), checked+pushText("failover_speed quick\nnotify /etc/keepalived/notify.sh\ntrack_script {\n web\n}"), "--now")
	f.holds(fleetVIP, "n1")
	f.joined()
	procs := []*lab.Proc{f.node(1).proc, f.node(2).proc, f.node(3).proc}
	changes, notified := transitions(procs...), len(f.noted(f.node(1).Host))
	probe := f.prober()
	for _, n := range []int{2, 1, 3} {
		m := f.node(n)
		f.run(m.Host, "ln", "-sfn", binary, installed)
		if out := f.restarted(m.Host, m.proc); strings.Contains(out, "not possible") {
			t.Errorf("the restart of %s is not seamless: %s", m.Name(), out)
		}
		f.joined()
	}
	f.unbroken(probe, 0)
	if n := transitions(procs...) - changes; n != 0 || len(f.noted(f.node(1).Host)) != notified {
		t.Errorf("%d state changes; the scripts received %q", n, f.noted(f.node(1).Host))
	}
	f.version(f.node(1), 1)
	f.powerOff(f.node(1))
	f.holds(fleetVIP, "n2")
}

// A member restarts into its cluster although mesh.conf and its key have been replaced.
func TestRestartKeepsTheMeshAndItsKey(t *testing.T) {
	t.Parallel()
	for name, advert := range map[string]string{"seamless": "1", "stop and start": "0.05"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := newFleet(t, fleetOptions{advert: advert})
			f.startAll()
			m := f.node(1)
			f.write(m.Host, gossipKey, 0o600, strings.Repeat("A", 43)+"=\n")
			f.write(m.Host, lab.MeshConf, 0o600, "mesh {\n")
			f.restarted(m.Host, m.proc)
			f.restarted(m.Host, m.proc)
			f.joined()
			f.mustCLI(m, "cluster", "put", "k", "v")
			f.holds(fleetVIP, "n1")
		})
	}
}

// What an error has kept of the previous configuration stays active, and the error stays in status.
func TestRestartAfterAPartlyRefusedReload(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	h := w.host("n1", "eth0", "10.9.0.1/24")
	conf := edit(t, alertInstance(1, "")+alertInstance(2, ""), "advert_int 0.1", "advert_int 0.5")
	p := w.startInstalled(h, conf)
	w.holds("10.9.0.102", "n1")
	w.says(p, "Entering MASTER(?s:.*)Entering MASTER")
	w.write(h, lab.KeepalivedConf, 0o644, edit(t, conf, "10.9.0.102/24", "10.9.0.1022/24"))
	if code, out := w.code(h, binary, "reload", "--run-dir", lab.RunDir); code != 2 {
		t.Fatalf("reload exits with %d: %s", code, out)
	}
	changes := transitions(p)
	w.restarted(h, p)
	w.restarted(h, p)
	w.still("10.9.0.102", "n1")
	if code, out := w.code(h, binary, "status", "--check", "--run-dir", lab.RunDir); code == 0 || !strings.Contains(out, lab.KeepalivedConf) || transitions(p) != changes {
		t.Errorf("after %d state changes, status exits with %d: %s", transitions(p)-changes, code, out)
	}
}

// A delay that hides a failure keeps running through a restart, and still ends.
func TestRestartContinuesDelays(t *testing.T) {
	t.Parallel()
	conf := "vrrp_track_process P {\n process service\n terminate_delay 6\n weight -10\n}\ninterface_up_down_delays {\n x1 3.9 0\n}\n" +
		edit(t, alertInstance(1, "track_process {\n P\n}\ntrack_interface {\n x1 weight -20\n}"), "advert_int 0.1", "advert_int 2\nstate MASTER")
	for name, program := range map[string]string{"this release": binary, "previous release": previousRelease(t)} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := newWorld(t)
			h := w.host("n1", "eth0", "10.9.0.1/24")
			w.shell(h, "ip link add x1 type veth peer name x1p && ip link set x1 up && ip link set x1p up")
			service := w.program(h, "service")
			p := w.startFrom(h, program, conf, "")
			w.says(p, "Quorum gained")
			w.run(h, "ln", "-sfn", binary, installed)
			if err := service.Signal(syscall.SIGKILL); err != nil {
				t.Fatal(err)
			}
			w.run(h, "ip", "link", "set", "x1p", "down")
			failed := time.Now()
			w.says(p, "waiting for its delay")
			w.restarted(h, p)
			for _, tracker := range []struct {
				priority int
				delay    time.Duration
			}{{80, 3500 * time.Millisecond}, {70, 5500 * time.Millisecond}} {
				w.reports(h, "VI_1", "to lose priority", func(i *status.Instance) bool { return i.EffectivePriority <= tracker.priority })
				if early := tracker.delay - time.Since(failed); early > 0 {
					t.Errorf("the priority has fallen to %d at least %s before the end of the delay", tracker.priority, early)
				}
			}
		})
	}
}

// The results of checks that a restart has inherited also reach a vrrp process that starts later.
func TestVRRPProcessDiesAfterARestart(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	h := w.host("n1", "eth0", "10.9.0.1/24")
	p := w.startInstalled(h, "vrrp_script ok {\n script /bin/true\n}\n"+edit(t, alertInstance(1, "track_script {\n ok\n}"), "advert_int 0.1", "advert_int 0.2"))
	w.inState(h, "VI_1", "MASTER")
	w.restarted(h, p)
	w.shell(h, "kill -KILL $(cat "+pidVRRP+")")
	w.says(p, "Respawning(?s:.*)Entering MASTER")
}

// The directory of the log and pid files has been removed since the daemon started.
func TestRestartWithoutItsLogAndPIDFiles(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	h := w.host("n1", "eth0", "10.9.0.1/24")
	w.run(h, "mkdir", "/run/files")
	p := w.keepmesh(h, bridgeable(t, ""), "--run-dir", lab.RunDir, "-p", "/run/files/k.pid", "--log-file=/run/files/k.log")
	w.inState(h, "VI_1", "MASTER")
	w.says(p, "Entering MASTER")
	w.run(h, "rm", "-r", "/run/files")
	changes := transitions(p)
	w.restarted(h, p)
	w.says(p, "continuing without the log file(?s:.*)continuing without the pid file")
	w.still(restartVIP, "n1")
	if transitions(p) != changes {
		t.Error("the state has changed")
	}
}
