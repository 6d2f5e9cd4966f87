package e2e

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/internal/restart"
	"github.com/keepmesh/keepmesh/lab"
)

// installed is the path from which a daemon is started if a test replaces its binary.
const installed = "/run/installed"

// restarted runs keepmesh restart, and checks that it has replaced both children of the guardian.
func (w *world) restarted(h *lab.Host, p *lab.Proc) string {
	w.t.Helper()
	before, err := p.Tree()
	if err != nil {
		w.t.Fatal(err)
	}
	code, out := w.code(h, binary, "restart", "--run-dir", lab.RunDir)
	if code != 0 || !strings.Contains(out, "Restarted") {
		w.t.Fatalf("restart on %s exits with %d: %s", h.Name(), code, out)
	}
	_, guardian := p.PID()
	var after []int
	w.eventually("the old processes to be gone", func() bool {
		after, _ = p.Tree()
		return len(after) >= 3 && !slices.ContainsFunc(after, func(pid int) bool { return pid != guardian && slices.Contains(before, pid) })
	}, func() string { return fmt.Sprint(before, after) })
	return out
}

// transitions counts the state changes that the daemons have logged.
func transitions(procs ...*lab.Proc) (n int) {
	for _, p := range procs {
		n += strings.Count(p.Output(), " Entering ")
	}
	return n
}

// Under quorum and quick, the holder, a backup and then all nodes restart. No packet is lost, no
// state changes, no script runs, and the holder is quick again afterwards.
func TestRestartInAQuickCluster(t *testing.T) {
	t.Parallel()
	f := newFleet(t, fleetOptions{conf: func(_ int, text string) string {
		return strings.Replace(text, "state BACKUP", "state BACKUP\n    fencing_policy quorum\n    failover_speed quick\n    notify /etc/keepalived/notify.sh", 1)
	}, mesh: func(_ int, text string) string {
		return strings.Replace(text, "cluster_name", "probe_listen 0.0.0.0:8080 "+fleetVIP+"\n    cluster_name", 1)
	}})
	for _, m := range f.nodes {
		f.notifyLog(m.Host)
	}
	f.startAll()
	holder := f.node(1)
	isQuick := func(i *status.Instance) bool {
		return i.State == "MASTER" && i.Fencing.LeaseMS > 0 && i.Fencing.LeaseMS < 500
	}
	epoch := f.reports(holder.Host, fleetName, "to have a short lease", isQuick).Fencing.Epoch
	f.text(holder.Host, "/run/notify.log", `MASTER 250\n$`)
	procs := []*lab.Proc{f.node(1).proc, f.node(2).proc, f.node(3).proc}
	changes, notified := transitions(procs...), f.noted(holder.Host)
	probe := f.prober()
	for _, n := range []int{1, 2, 3, 1} {
		f.restarted(f.node(n).Host, f.node(n).proc)
		c, err := f.hostNamed("client").DialContext(deadline(t, waitTimeout), "tcp", "10.7.0.1:8080")
		if err != nil {
			t.Fatalf("probe_listen after the restart of n%d: %v", n, err)
		}
		c.Close()
	}
	f.joined()
	if now := f.reports(holder.Host, fleetName, "to have a short lease again", isQuick).Fencing.Epoch; now != epoch {
		t.Errorf("the lease has epoch %d, and had %d", now, epoch)
	}
	f.unbroken(probe, 0)
	if n := transitions(procs...) - changes; n != 0 || !slices.Equal(f.noted(holder.Host), notified) {
		t.Errorf("%d state changes; the scripts received %q, and before %q", n, f.noted(holder.Host), notified)
	}
	f.powerOff(holder)
	f.holds(fleetVIP, "n2")
}

const restartConf = `global_defs {
    vrrp_notify_fifo /run/states
    startup_script /etc/keepalived/notify.sh
}
vrrp_script flag {
    script "/bin/test -e /run/healthy"
    interval 1
    rise 1
    fall 100
    init_fail
}
vrrp_instance VI_1 {
    state BACKUP
    interface eth0
    use_vmac
    virtual_router_id 51
    priority 200
    advert_int 1
    authentication {
        auth_type AH
        auth_pass secret
    }
    virtual_ipaddress {
        10.9.0.100/24
    }
    virtual_routes {
        172.16.0.0/12 via 10.9.0.254
    }
    track_script {
        flag
    }
    track_bfd {
        B1
    }
    notify /etc/keepalived/notify.sh
}
`

// Keepalived, as backup and as BFD peer, notices nothing of a restart. The node keeps its objects in
// the kernel, the state of its check and the active configuration, and cleans up at the real stop.
func TestRestartBesideKeepalived(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	a, b := w.host("n1", "eth0", "10.9.0.1/24"), w.host("n2", "eth0", "10.9.0.2/24")
	for _, h := range []*lab.Host{a, b} {
		w.notifyLog(h)
		w.write(h, "/run/healthy", 0o644, "")
	}
	slowBFD := func(self, other int) string {
		return edit(t, session(self, other, ""), "min_tx 60", "min_tx 300", "multiplier 4", "multiplier 6")
	}
	p := w.keepmesh(a, slowBFD(1, 2)+restartConf, "--run-dir", lab.RunDir)
	peer := w.keepalived(b, slowBFD(2, 1)+edit(t, restartConf, "priority 200", "priority 100"))
	w.inState(a, "VI_1", "MASTER")
	w.holds("10.9.0.100", "n1")
	w.still("10.9.0.100", "n1") // keepalived may have been MASTER for a moment
	w.text(a, "/run/notify.log", `MASTER 200\n$`)
	w.text(b, "/run/notify.log", `BACKUP 100\n$`)
	reader, err := a.Start(lab.Cmd{Argv: []string{"cat", "/run/states"}})
	w.says(w.started(a, reader, err), "MASTER")
	monitor, err := a.Start(lab.Cmd{Argv: []string{"ip", "-4", "monitor", "address", "route", "link"}})
	w.started(a, monitor, err)
	w.run(a, "rm", "/run/healthy") // a check that started afresh would fail at once
	w.write(a, lab.KeepalivedConf, 0o644, "vrrp_instance unfinished {\n")
	changes, lines := transitions(p, peer), reader.Output()
	notified := slices.Concat(w.noted(a), w.noted(b))

	w.restarted(a, p)
	w.restarted(a, p)
	w.pass(4 * time.Second) // longer than the timers of VRRP and BFD
	w.holds("10.9.0.100", "n1")
	if now := slices.Concat(w.noted(a), w.noted(b)); transitions(p, peer) != changes || !slices.Equal(now, notified) || reader.Output() != lines {
		t.Errorf("the scripts received %q, and before %q; the FIFO has %q", now, notified, reader.Output())
	}
	if strings.Contains(monitor.Output(), "Deleted") {
		t.Errorf("the kernel has lost objects:\n%s", monitor.Output())
	}
	select {
	case <-reader.Exited():
		t.Error("the FIFO's reader has got EOF")
	default:
	}

	w.stop(p)
	w.holds("10.9.0.100") // the peer's BFD session goes down too
	w.says(reader, "STOP")
	left := w.shell(a, "ip -o link; ip route; ls /run; echo arp_filter=$(cat /proc/sys/net/ipv4/conf/eth0/arp_filter)")
	if strings.Contains(left, "vrrp.51") || strings.Contains(left, "172.16") || strings.Contains(left, "states") || !strings.Contains(left, "arp_filter=0") {
		t.Errorf("the stop has left:\n%s", left)
	}
}

// If the old vrrp process cannot hand over, the backup takes the address, and the command says so.
func TestRestartOfAStalledHolder(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	a, b := w.host("n1", "eth0", "10.9.0.1/24"), w.host("n2", "eth0", "10.9.0.2/24")
	conf := edit(t, alertInstance(1, ""), "advert_int 0.1", "advert_int 0.5")
	p := w.startInstalled(a, conf)
	w.inState(a, "VI_1", "MASTER")
	w.keepmesh(b, edit(t, conf, "priority 100", "priority 50"))
	w.write(a, "/etc/staller", 0o755, "#!/bin/sh\n[ \"$1\" = run ] && kill -STOP $(cat "+pidVRRP+")\nexec "+binary+" \"$@\"\n")
	w.run(a, "ln", "-sfn", "/etc/staller", installed)
	command, err := a.Start(lab.Cmd{Argv: []string{binary, "restart", "--run-dir", lab.RunDir}})
	w.started(a, command, err)
	w.holds("10.9.0.101", "n2")
	w.says(command, "restarted, but the addresses were released")
	w.says(p, "the restart was not seamless")
	w.holds("10.9.0.101", "n1")
}

// startInstalled starts a daemon from a symbolic link that the test can change.
func (w *world) startInstalled(h *lab.Host, conf string) *lab.Proc {
	w.t.Helper()
	return w.startFrom(h, binary, conf, "")
}

// startFrom is startInstalled for any binary and mesh.conf.
func (w *world) startFrom(h *lab.Host, program, conf, mesh string) *lab.Proc {
	w.t.Helper()
	w.run(h, "ln", "-s", program, installed)
	p, err := h.Keepmesh(installed, conf, mesh)
	return w.started(h, p, err)
}

// A binary that fails its trial, or a script that does not end, leaves the daemon as it is.
func TestRestartIsRefused(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	h := w.host("n1", "eth0", "10.9.0.1/24")
	w.write(h, "/etc/slow", 0o755, "#!/bin/sh\nwhile ! [ -e /run/done ]; do sleep 0.1; done\necho finished >/run/slow.log\n")
	w.write(h, "/etc/garbage", 0o755, "\x7fELF")
	w.write(h, "/etc/refuser", 0o755, "#!/bin/sh\necho '{\"format\":9,\"version\":\"v9\",\"refusal\":\"line 3 is obsolete\"}'\n")
	p := w.startInstalled(h, edit(t, alertInstance(1, "notify_master /etc/slow"), "advert_int 0.1", "advert_int 0.5"))
	w.inState(h, "VI_1", "MASTER")
	refused := func(reason string, flags ...string) {
		t.Helper()
		code, out := w.code(h, append([]string{binary, "restart", "--run-dir", lab.RunDir}, flags...)...)
		if code != 2 || !strings.Contains(out, reason) {
			t.Errorf("want exit code 2 and %q, got %d: %s", reason, code, out)
		}
	}
	refused("a notify script is still running", "--wait", "300ms")
	w.write(h, "/run/done", 0o644, "")
	for program, reason := range map[string]string{
		"/bin/false": "has failed its trial", "/bin/true": "not a keepmesh binary", "/etc/garbage": "has failed its trial",
		"/etc/missing": "the binary is missing", "/etc/refuser": "refuses the active configuration: line 3 is obsolete",
	} {
		w.run(h, "ln", "-sfn", program, installed)
		refused(reason)
	}
	w.text(h, "/run/slow.log", "finished")
	if strings.Contains(p.Output(), "Restarting") || transitions(p) != 2 {
		t.Error("a refused restart has changed something")
	}
	w.run(h, "ln", "-sfn", binary, installed)
	w.restarted(h, p)
}

// With a very short advert interval, the daemon stops and starts under the same pid.
func TestRestartWithAStopAndAStart(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	h := w.host("n1", "eth0", "10.9.0.1/24")
	w.notifyLog(h)
	conf := alertInstance(1, "notify /etc/keepalived/notify.sh")
	p := w.startInstalled(h, edit(t, conf, "advert_int 0.1", "advert_int 0.05"))
	// The MASTER script is repeated if that of BACKUP outlasts it, which this interval makes possible.
	const life = `INSTANCE VI_1 BACKUP 100\n(INSTANCE VI_1 MASTER 100\n){1,2}`
	w.text(h, "/run/notify.log", life)
	if out := w.restarted(h, p); !strings.Contains(out, "advert_int 0.05") {
		t.Errorf("it does not name the interval: %s", out)
	}
	w.text(h, "/run/notify.log", life+`INSTANCE VI_1 STOP 100\n`+life)
}

// A downgrade stops and starts the daemon too. It would read the file, so it is refused while that is
// edited.
func TestRestartIntoALowerFormat(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	h := w.host("n1", "eth0", "10.9.0.1/24")
	p := w.startInstalled(h, edit(t, alertInstance(1, ""), "advert_int 0.1", "advert_int 0.05"))
	w.holds("10.9.0.101", "n1")

	// The stub reports a lower format in its trial, and is this release otherwise.
	w.write(h, "/etc/older", 0o755, fmt.Sprintf("#!/bin/sh\n[ \"$1\" = %s ] || exec %s \"$@\"\necho '{\"format\":%d,\"version\":\"v0\"}'\n",
		restart.TrialCommand, binary, restart.Format-1))
	w.run(h, "ln", "-sfn", "/etc/older", installed)
	w.shell(h, "sed -i s/10.9.0.101/10.9.0.150/ "+lab.KeepalivedConf)
	if code, out := w.code(h, binary, "restart", "--run-dir", lab.RunDir); code != 2 || !strings.Contains(out, "run `keepmesh reload` first") {
		t.Errorf("a downgrade with an edited file exits with %d: %s", code, out)
	}
	w.shell(h, "sed -i s/10.9.0.150/10.9.0.101/ "+lab.KeepalivedConf)
	if out := w.restarted(h, p); !strings.Contains(out, "is older") {
		t.Errorf("it does not name the downgrade: %s", out)
	}
	w.holds("10.9.0.101", "n1")
}

// A daemonized keepalived keeps its pid. Servers that are up or down stay so without a notification,
// even with alpha, and the checks go on.
func TestRestartOfADirector(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	h, s1, s2 := w.director()
	w.write(h, lab.KeepalivedConf, 0o644, edit(t, webConf, "protocol TCP", "protocol TCP\n    alpha"))
	s1.stop()
	w.run(h, "env", "KEEPMESH_IPVS=memory", binary, "keepalived", "-G", "-f", lab.KeepalivedConf, "--run-dir", lab.RunDir, "-p", "/run/k.pid", "-r", "/run/v.pid", "-c", "/run/c.pid")
	w.balances(h, service+" 10.9.0.3:80 1")
	const state = "cat /run/k.pid /etc/heard"
	w.text(h, "/etc/heard", "quorum up")
	before, control := w.shell(h, state), w.shell(h, "cat /run/c.pid")
	w.run(h, binary, "restart", "--run-dir", lab.RunDir)
	if l := w.lvs(h); !slices.Equal(pool(&l), []string{service + " 10.9.0.3:80 1"}) {
		t.Errorf("right after the restart the pool is %q", pool(&l))
	}
	w.pass(3 * time.Second) // the first checks
	if now := w.shell(h, state); now != before || w.shell(h, "cat /run/c.pid") == control {
		t.Errorf("pid and notifications are\n%s\nand were\n%s", now, before)
	}
	s1.start()
	s2.stop()
	w.balances(h, service+" 10.9.0.2:80 3")
}
