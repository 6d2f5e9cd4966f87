package e2e

import (
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/keepmesh/keepmesh/daemon/client"
	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/lab"
)

// balancing starts the program with an in-memory IPVS table. Tests that need the kernel's table run
// in a guest.
func (w *world) balancing(h *lab.Host, conf string, flags ...string) *lab.Proc {
	w.t.Helper()
	w.write(h, lab.KeepalivedConf, 0o644, conf)
	argv := []string{binary, "keepalived", "-n", "-l", "-D", "-G", "-f", lab.KeepalivedConf, "--run-dir", lab.RunDir,
		"-p", "/run/k.pid", "-r", "/run/v.pid", "-c", "/run/c.pid"}
	p, err := h.Start(lab.Cmd{Argv: append(argv, flags...), Env: []string{"KEEPMESH_IPVS=memory"}})
	return w.started(h, p, err)
}

// lvs returns the daemon's load balancing status.
func (w *world) lvs(h *lab.Host) status.LVS {
	w.t.Helper()
	dir, err := h.Outside(lab.RunDir)
	if err != nil {
		return status.LVS{}
	}
	l, err := client.New(dir).LVS(deadline(w.t, waitTimeout))
	if err != nil {
		return status.LVS{}
	}
	return l
}

// pool lists the real servers in the table as "VIRTUAL REAL WEIGHT".
func pool(l *status.LVS) []string {
	out := []string{}
	for _, v := range l.VirtualServers {
		for _, r := range v.RealServers {
			if r.InTable {
				out = append(out, fmt.Sprintf("%s %s %d", v.Name, r.Address, r.EffectiveWeight))
			}
		}
		if v.Sorry != nil && v.Sorry.InUse {
			out = append(out, v.Name+" "+v.Sorry.Address+" sorry")
		}
	}
	return out
}

func (w *world) balances(h *lab.Host, want ...string) {
	w.t.Helper()
	var got []string
	w.eventually(fmt.Sprintf("the pool to be %q", want), func() bool {
		l := w.lvs(h)
		got = pool(&l)
		return slices.Equal(got, want)
	}, func() string { return fmt.Sprintf("%q", got) })
}

// site is a web server of a host that can be stopped and started.
type site struct {
	w       *world
	h       *lab.Host
	address string
	l       net.Listener
	server  *http.Server
}

func (w *world) site(h *lab.Host, address string) *site {
	s := &site{w: w, h: h, address: address}
	s.start()
	w.t.Cleanup(s.stop)
	return s
}

// listen opens the site's port. After a stop the port can stay in use for a moment, because a child
// that a parallel test has forked holds a copy of the socket until it calls exec.
func (s *site) listen() {
	s.w.t.Helper()
	var err error
	s.w.eventually(s.address+" to be free", func() bool {
		s.l, err = s.h.Listen("tcp", s.address)
		return !errors.Is(err, syscall.EADDRINUSE)
	}, func() string { return err.Error() })
	if err != nil {
		s.w.t.Fatal(err)
	}
}

func (s *site) start() {
	s.w.t.Helper()
	s.listen()
	s.server = &http.Server{Handler: http.HandlerFunc(func(out http.ResponseWriter, _ *http.Request) { fmt.Fprint(out, "up\n") })}
	go s.server.Serve(s.l)
}

func (s *site) stop() {
	s.l.Close()
	s.server.Close()
}

const webConf = `global_defs {
    router_id LB
    script_user root
    notification_email {
        ops@example.org
    }
    smtp_server 127.0.0.1 2525
    notify_fifo /run/all.fifo
    notify_fifo_script "/etc/reader all"
    vrrp_notify_fifo /run/vrrp.fifo
    vrrp_notify_fifo_script "/etc/reader vrrp"
    lvs_notify_fifo /run/lvs.fifo
    lvs_notify_fifo_script "/etc/reader lvs"
    # globals
}
virtual_server 10.9.0.80 80 {
    delay_loop 0.3
    lvs_sched rr
    lvs_method NAT
    protocol TCP
    smtp_alert
    quorum_up "/etc/told quorum up"
    quorum_down "/etc/told quorum down"
    sorry_server 10.9.0.99 80
    # server
    real_server 10.9.0.2 80 {
        weight 3
        notify_up "/etc/told s1 up"
        notify_down "/etc/told s1 down"
        HTTP_GET {
            url {
                path /
                status_code 200
            }
            warmup 0
            connect_timeout 2
            retry 1
            delay_before_retry 0.2
        }
    }
    real_server 10.9.0.3 80 {
        TCP_CHECK {
            warmup 0
            connect_timeout 2
            retry 0
        }
    }
}
`

// director is a host with the helpers of webConf, and two web servers.
func (w *world) director() (h *lab.Host, s1, s2 *site) {
	w.t.Helper()
	h = w.host("n1", "eth0", "10.9.0.1/24")
	s1 = w.site(w.host("s1", "eth0", "10.9.0.2/24"), "10.9.0.2:80")
	s2 = w.site(w.host("s2", "eth0", "10.9.0.3/24"), "10.9.0.3:80")
	w.write(h, "/etc/reader", 0o755, "#!/bin/sh\ncat \"$2\" >>/etc/lines-\"$1\"\n")
	w.write(h, "/etc/told", 0o755, "#!/bin/sh\necho \"$*\" >>/etc/heard\n")
	return h, s1, s2
}

const service, s1Name, s2Name = "[10.9.0.80]:tcp:80", "[10.9.0.2]:tcp:80", "[10.9.0.3]:tcp:80"

func TestServerChecksTriggerAllNotifications(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	h, s1, s2 := w.director()
	mails := w.sink(h, "127.0.0.1:2525")
	p := w.balancing(h, webConf)
	w.balances(h, service+" 10.9.0.2:80 3", service+" 10.9.0.3:80 1")
	w.text(h, "/etc/heard", `quorum up`)
	s1.stop()
	w.balances(h, service+" 10.9.0.3:80 1")
	w.text(h, "/etc/heard", `s1 down`)
	s2.stop()
	w.balances(h, service+" 10.9.0.99:80 sorry")
	w.text(h, "/etc/heard", `quorum down`)
	s1.start()
	w.balances(h, service+" 10.9.0.2:80 3")
	w.text(h, "/etc/heard", `(?s)quorum up.*s1 down.*quorum down.*(s1 up.*quorum up|quorum up.*s1 up)`)
	lines := "VS " + service + " UP\nRS " + s1Name + " " + service + " DOWN\nRS " + s2Name + " " + service + " DOWN\nVS " + service + " DOWN\n" +
		"RS " + s1Name + " " + service + " UP\nVS " + service + " UP\n"
	for _, name := range []string{"all", "lvs"} {
		if got := w.text(h, "/etc/lines-"+name, "(?s)(VS .* UP\n.*){2}"); got != lines {
			t.Errorf("lines of %s:\n%s", name, cmp.Diff(lines, got))
		}
	}
	if b, err := h.ReadFile("/etc/lines-vrrp"); err == nil && len(b) > 0 {
		t.Errorf("the FIFO of VRRP has %q", b)
	}
	subjects := map[string]int{}
	for _, m := range w.mails(mails, 6) {
		for l := range strings.Lines(m) {
			if s, ok := strings.CutPrefix(l, "Subject: "); ok {
				subjects[strings.TrimSpace(s)]++
			}
		}
	}
	want := map[string]int{
		"[LB] Virtualserver " + service + " - UP": 2, "[LB] Virtualserver " + service + " - DOWN": 1,
		"[LB] Realserver " + s1Name + " of virtual server " + service + " - DOWN": 1,
		"[LB] Realserver " + s2Name + " of virtual server " + service + " - DOWN": 1,
		"[LB] Realserver " + s1Name + " of virtual server " + service + " - UP":   1,
	}
	if d := cmp.Diff(want, subjects); d != "" {
		t.Errorf("mails (-want +got):\n%s", d)
	}

	var down status.RealServer
	w.eventually("the time of the next check", func() bool { // there is none while a check runs
		down = w.lvs(h).VirtualServers[0].RealServers[1]
		return down.Checks[0].Next != nil
	}, func() string { return fmt.Sprintf("%+v", down) })
	if down.Alive || down.Reason != "TCP_CHECK: refused" || down.Checks[0].Target != "10.9.0.3:80" || down.Checks[0].Since.IsZero() {
		t.Errorf("the dead server is %+v", down)
	}
	text := w.run(h, binary, "lvs", "--run-dir", lab.RunDir).Stdout
	for _, part := range []string{service + "  rr  up for", "10.9.0.2:80", "TCP_CHECK down (refused)", "10.9.0.99:80", "standby"} {
		if !strings.Contains(text, part) {
			t.Errorf("keepmesh lvs lacks %q:\n%s", part, text)
		}
	}
	var s struct {
		Virtual []status.VirtualServer `json:"virtual_servers"`
	}
	if err := json.Unmarshal([]byte(w.run(h, binary, "status", "--json", "--run-dir", lab.RunDir).Stdout), &s); err != nil || len(s.Virtual) != 1 || len(s.Virtual[0].RealServers) != 2 {
		t.Errorf("status has %+v, %v", s, err)
	}
	events := w.run(h, binary, "events", "--run-dir", lab.RunDir).Stdout
	for _, part := range []string{s2Name + ": DOWN in " + service + ": TCP_CHECK: refused", service + ": DOWN: Lost quorum 1+0=1 <= 0"} {
		if !strings.Contains(events, part) {
			t.Errorf("the events lack %q:\n%s", part, events)
		}
	}
	w.stop(p)
}

// With omega, a stop runs the down scripts of all servers.
func TestOmegaRunsScriptsAtShutdown(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	h, _, _ := w.director()
	p := w.balancing(h, edit(t, webConf, "# server", "omega"))
	w.balances(h, service+" 10.9.0.2:80 3", service+" 10.9.0.3:80 1")
	// Scripts of different events run concurrently, so wait for the first to finish.
	w.text(h, "/etc/heard", "quorum up\n")
	w.stop(p)
	w.text(h, "/etc/heard", `(?s)quorum up.*(s1 down.*quorum down|quorum down.*s1 down)`)
	if got := w.text(h, "/etc/lines-lvs", "(?s)VS .* DOWN\n"); !strings.HasSuffix(got, "RS "+s1Name+" "+service+" DOWN\nRS "+s2Name+" "+service+" DOWN\nVS "+service+" DOWN\n") {
		t.Errorf("lines %q", got)
	}
}

func TestDrainedServersStayDrainedOverReloadCrashAndRestart(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	h, _, s2 := w.director()
	p := w.balancing(h, webConf)
	w.balances(h, service+" 10.9.0.2:80 3", service+" 10.9.0.3:80 1")
	run := func(args ...string) string {
		t.Helper()
		return w.run(h, append([]string{binary, "lvs", "--run-dir", lab.RunDir}, args...)...).Stdout
	}
	if out := run("drain", "10.9.0.2"); !strings.Contains(out, s1Name+" of "+service+" drains, 0 active and 0 inactive connections") {
		t.Errorf("drain reports %q", out)
	}
	drained := []string{service + " 10.9.0.2:80 0", service + " 10.9.0.3:80 1"}
	w.balances(h, drained...)
	w.reload(h, p, edit(t, webConf, "weight 3", "weight 7"))
	w.eventually("the new weight", func() bool {
		l := w.lvs(h)
		return len(l.VirtualServers) > 0 && l.VirtualServers[0].RealServers[0].Weight == 7
	}, func() string { return fmt.Sprint(w.lvs(h)) })
	w.balances(h, drained...)

	// The other server dies. New clients get the sorry server, and the drained one keeps its
	// connections. The failed check also survives a crash.
	s2.stop()
	left := []string{drained[0], service + " 10.9.0.99:80 sorry"}
	w.balances(h, left...)
	w.eventually("the file", func() bool {
		b, _ := h.ReadFile(lab.RunDir + "/lvs.json")
		return strings.Contains(string(b), "failed")
	}, func() string { return "nothing" })
	before := w.lvs(h).VirtualServers[0].Since
	w.run(h, "sh", "-c", "kill -9 $(cat /run/c.pid)")
	w.eventually("another control process", func() bool {
		l := w.lvs(h)
		return len(l.VirtualServers) > 0 && l.VirtualServers[0].Since.After(before)
	}, func() string { return "none" })
	w.balances(h, left...)
	s2.start()
	w.balances(h, drained...)

	w.stop(p)
	w.balancing(h, webConf)
	w.balances(h, drained...)
	code, out := w.code(h, binary, "lvs", "undrain", "10.9.0.3", "--run-dir", lab.RunDir)
	if code == 0 || !strings.Contains(out, "drained servers are 10.9.0.2") {
		t.Errorf("undrain of a server that is not drained: %d, %q", code, out)
	}
	run("undrain", "10.9.0.2")
	w.balances(h, service+" 10.9.0.2:80 3", service+" 10.9.0.3:80 1")
	run("drain", "10.9.0.3:80", "--vs", "10.9.0.80:80", "--for", "1s")
	w.balances(h, service+" 10.9.0.2:80 3", service+" 10.9.0.3:80 0")
	w.balances(h, service+" 10.9.0.2:80 3", service+" 10.9.0.3:80 1")
}

// -P runs VRRP alone, -C the health checkers alone.
func TestVRRPAndCheckersRunSeparately(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	h, _, _ := w.director()
	conf := webConf + "vrrp_instance VI_1 {\n    interface eth0\n    virtual_router_id 1\n    advert_int 0.1\n    version 3\n    priority 100\n" +
		"    virtual_ipaddress {\n        10.9.0.80/24\n    }\n}\n"
	p := w.balancing(h, conf, "-P")
	w.holds("10.9.0.80", "n1")
	if l := w.lvs(h); len(l.VirtualServers) != 0 {
		t.Errorf("with -P it balances: %+v", l)
	}
	if code, _ := w.code(h, "test", "-e", "/run/lvs.fifo"); code == 0 {
		t.Error("with -P there is the FIFO of the checkers")
	}
	w.stop(p)
	w.holds("10.9.0.80")
	w.balancing(h, conf, "-C")
	w.balances(h, service+" 10.9.0.2:80 3", service+" 10.9.0.3:80 1")
	w.still("10.9.0.80")
	if code, _ := w.code(h, "test", "-e", "/run/vrrp.fifo"); code == 0 {
		t.Error("with -C there is the FIFO of VRRP")
	}
}

// The scripts of both processes start with the daemon's original signal dispositions and
// environment. A shell cannot trap a signal that it inherits as ignored.
func TestScriptsInheritNothingOfTheDaemon(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	h, _, _ := w.director()
	w.write(h, "/etc/told", 0o755, "#!/bin/sh\ntrap 'echo \"$*, ${KEEPMESH_CHILD-free}\" >>/etc/heard' HUP USR1 USR2\nkill -HUP $$\nkill -USR1 $$\nkill -USR2 $$\n")
	w.balancing(h, webConf+"vrrp_instance VI_1 {\n    interface eth0\n    virtual_router_id 1\n    advert_int 0.1\n    version 3\n"+
		"    notify_master \"/etc/told master\"\n    virtual_ipaddress {\n        10.9.0.80/24\n    }\n}\n")
	w.text(h, "/etc/heard", "(?s)(quorum up, free\n.*){3}")
	w.text(h, "/etc/heard", "(?s)(master, free\n.*){3}")
}

// With ha_suspend, the checkers of a virtual address run only on the host that has the address.
func TestChecksAreSuspendedWithoutTheAddress(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	h, _, _ := w.director()
	w.balancing(h, edit(t, webConf, "# server", "ha_suspend"))
	state := func() string {
		l := w.lvs(h)
		if len(l.VirtualServers) == 0 {
			return "nothing"
		}
		return l.VirtualServers[0].RealServers[0].Checks[0].State
	}
	w.eventually("suspended checks", func() bool { return state() == "suspended" }, state)
	w.run(h, "ip", "addr", "add", "10.9.0.80/32", "dev", "eth0")
	w.eventually("checks that run", func() bool { return state() == "up" }, state)
	w.run(h, "ip", "addr", "del", "10.9.0.80/32", "dev", "eth0")
	w.eventually("suspended checks", func() bool { return state() == "suspended" }, state)
}

// A BFD_CHECK follows a session of the vrrp process, a FILE_CHECK a file.
func TestBFDAndFileChecksControlServers(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	h, _, _ := w.director()
	other := w.host("n2", "eth0", "10.9.0.4/24")
	bfd := func(self, peer string) string {
		return "bfd_instance near {\n    neighbor_ip " + peer + "\n    source_ip " + self + "\n    min_rx 50\n    min_tx 50\n    multiplier 3\n}\n"
	}
	w.write(h, "/etc/load", 0o644, "0\n")
	w.balancing(h, bfd("10.9.0.1", "10.9.0.4")+`track_file load {
    file /etc/load
}
virtual_server 10.9.0.80 80 {
    lvs_sched rr
    lvs_method NAT
    protocol TCP
    real_server 10.9.0.4 80 {
        BFD_CHECK {
            name near
        }
    }
    real_server 10.9.0.5 80 {
        weight 10
        FILE_CHECK {
            track_file load
            weight -1
        }
    }
}
`)
	// A session that never was up is down, as with keepalived.
	w.balances(h, service+" 10.9.0.5:80 10")
	p := w.balancing(other, bfd("10.9.0.4", "10.9.0.1"))
	w.balances(h, service+" 10.9.0.4:80 1", service+" 10.9.0.5:80 10")
	w.write(h, "/etc/load", 0o644, "4\n")
	w.balances(h, service+" 10.9.0.4:80 1", service+" 10.9.0.5:80 6")
	w.run(other, "ip", "link", "set", "eth0", "down")
	w.balances(h, service+" 10.9.0.5:80 6")
	w.run(other, "ip", "link", "set", "eth0", "up")
	w.balances(h, service+" 10.9.0.4:80 1", service+" 10.9.0.5:80 6")
	w.stop(p)
}

// A target that accepts the connection but never replies times out, and the reason says so.
func TestASilentTargetTimesOut(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	h, s1, _ := w.director()
	s1.stop()
	s1.listen()
	l := s1.l
	defer l.Close()
	go func() {
		var kept []net.Conn
		for {
			c, err := l.Accept()
			if err != nil {
				for _, c := range kept {
					c.Close()
				}
				return
			}
			kept = append(kept, c)
		}
	}()
	w.balancing(h, webConf)
	w.balances(h, service+" 10.9.0.3:80 1")
	if r := w.lvs(h).VirtualServers[0].RealServers[0]; !strings.HasPrefix(r.Reason, "HTTP_GET: timed out after 2") {
		t.Errorf("the reason is %q", r.Reason)
	}
}

// The checker process is scheduled as configured, and its scripts do not inherit that.
func TestCheckerProcessIsScheduledAsConfigured(t *testing.T) {
	t.Parallel()
	lab.Require(t, lab.Root)
	w := newWorld(t)
	h, _, _ := w.director()
	w.write(h, "/etc/told", 0o755, "#!/bin/sh\necho \"$* nice $(nice)\" >>/etc/heard\n")
	w.balancing(h, edit(t, webConf, "# globals", "checker_priority -7\n    checker_cpu_affinity 0\n    checker_no_swap"))
	w.balances(h, service+" 10.9.0.2:80 3", service+" 10.9.0.3:80 1")
	stats := w.run(h, "sh", "-c", "for t in /proc/$(cat /run/c.pid)/task/*; do echo $(cut -d ' ' -f 19 $t/stat) $(grep Cpus_allowed_list $t/status); done").Stdout
	others := 0 // the thread that forks has default scheduling, like the scripts
	for l := range strings.Lines(stats) {
		if strings.TrimSpace(l) != "-7 Cpus_allowed_list: 0" {
			others++
		}
	}
	if others > 1 || strings.Count(stats, "\n") < 4 {
		t.Errorf("the threads have:\n%s", stats)
	}
	if locked := w.run(h, "sh", "-c", "grep VmLck /proc/$(cat /run/c.pid)/status").Stdout; strings.HasSuffix(strings.TrimSpace(locked), " 0 kB") {
		t.Errorf("memory is not locked: %s", locked)
	}
	w.text(h, "/etc/heard", "quorum up nice 0\n")
}
