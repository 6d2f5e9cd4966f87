package balance

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/keepmesh/keepmesh/lvs"
)

func TestServerStateChangesAreAppliedAndNotified(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	a, b := newServer(t), newServer(t)
	conf := service(`quorum_up "/bin/echo qup"`, `quorum_down "/bin/echo qdown"`, "smtp_alert", "sorry_server 10.0.0.9 80",
		a.checked("weight 3", `notify_up "/bin/echo up a"`, `notify_down "/bin/echo down a"`), b.checked("smtp_alert off"))
	r.load(conf)
	first := []string{a.addr + " 3", b.addr + " 1"}
	slices.Sort(first)
	r.table(first...)
	b.end()
	r.table(a.addr + " 3")
	a.end()
	r.table("10.0.0.9:80 1")
	b.begin()
	r.table(b.addr + " 1")
	r.says(&r.events, "check ["+strings.Replace(b.addr, ":", "]:tcp:", 1)+": TCP_CHECK of [10.0.0.1]:tcp:80 failed: refused")

	name := func(s *server) string { return "[127.0.0.1]:tcp:" + strings.TrimPrefix(s.addr, "127.0.0.1:") }
	vs := "[10.0.0.1]:tcp:80"
	r.says(&r.reported, "VS "+vs+" UP /bin/echo qup")
	wantReported := []string{
		"VS " + vs + " UP /bin/echo qup",
		"RS " + name(b) + " " + vs + " DOWN",
		"RS " + name(a) + " " + vs + " DOWN /bin/echo down a",
		"VS " + vs + " DOWN /bin/echo qdown",
		"RS " + name(b) + " " + vs + " UP",
		"VS " + vs + " UP /bin/echo qup",
	}
	r.eventually("all lines", func() bool { return len(r.heard(&r.reported)) == len(wantReported) }, func() any { return r.heard(&r.reported) })
	if d := cmp.Diff(wantReported, r.heard(&r.reported)); d != "" {
		t.Errorf("notifications (-want +got):\n%s", d)
	}
	wantMails := []string{
		"[LB] Virtualserver " + vs + " - UP => Starting with quorum up 1+0=1 <= 4 <=",
		"[LB] Virtualserver " + vs + " - DOWN => Lost quorum 1+0=1 <= 0 <=",
		"[LB] Realserver " + name(a) + " of virtual server " + vs + " - DOWN => TCP CHECK failed on service <=",
		"[LB] Virtualserver " + vs + " - UP => Gained quorum 1+0=1 <= 1 <=",
	}
	r.eventually("all mails", func() bool { return len(r.heard(&r.mails)) == len(wantMails) }, func() any { return r.heard(&r.mails) })
	if d := cmp.Diff(wantMails, r.heard(&r.mails)); d != "" {
		t.Errorf("mails (-want +got):\n%s", d)
	}
	r.logs(
		"Gained quorum 1+0=1 <= 4 for VS "+vs,
		"Removing service "+name(b)+" from VS "+vs,
		"Removing service "+name(a)+" from VS "+vs,
		"Lost quorum 1-0=1 > 0 for VS "+vs,
		"Adding sorry server [10.0.0.9]:tcp:80 to VS "+vs,
		"Adding service "+name(b)+" to VS "+vs,
		"Gained quorum 1+0=1 <= 1 for VS "+vs,
		"Removing sorry server [10.0.0.9]:tcp:80 from VS "+vs)
	s := r.status()
	if s.State != "up" || s.LiveWeight != 1 || s.Sorry.InUse || s.Kernel != "ok" {
		t.Errorf("status %+v", s)
	}
	if rs := s.RealServers[0]; rs.Alive || rs.InTable || rs.Reason != "TCP_CHECK: refused" || rs.Weight != 3 || rs.Checks[0].State != "down" || rs.Checks[0].Next == nil {
		t.Errorf("real server %+v", rs)
	}
}

// With several checkers of one kind, the event says which one failed and why.
func TestSMTPCheckHostsAreDistinguished(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	silent, closed := newServer(t), newServer(t)
	closed.end()
	host := func(s *server) string {
		return "host {\n connect_port " + strings.TrimPrefix(s.addr, "127.0.0.1:") + "\n connect_timeout 60\n}\n"
	}
	r.load(service("real_server 127.0.0.1 25 {\n SMTP_CHECK {\n warmup 0\n retry 0\n" + host(silent) + host(closed) + "}\n}"))
	r.says(&r.events, "SMTP_CHECK "+closed.addr+" of [10.0.0.1]:tcp:80 failed: refused")
	r.says(&r.events, "SMTP_CHECK "+silent.addr+" of [10.0.0.1]:tcp:80 failed: no greeting")
}

func TestAReloadWritesOnlyWhatChanged(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	a, b := newServer(t), newServer(t)
	r.load(service(a.checked("weight 3"), b.checked()))
	b.end()
	r.table(a.addr + " 3")
	before := len(r.kernel.log())
	r.load(service(a.checked("weight 4"), b.checked()))
	r.table(a.addr + " 4")
	if log := r.kernel.log()[before:]; len(log) != 1 || !strings.HasPrefix(log[0], "-e ") {
		t.Errorf("kernel operations: %q", log)
	}
	if c := r.status().RealServers[1].Checks[0]; c.State != "down" || c.Reason != "refused" {
		t.Errorf("the failed check is %+v after the reload", c)
	}
	r.load(service("smtp_alert", a.checked("weight 4"), b.checked()))
	r.load("")
	r.table()
	r.says(&r.reported, "VS [10.0.0.1]:tcp:80 DOWN")
	r.says(&r.mails, "=> Removing <=")
	r.says(&r.mails, "=> Lost quorum 1+0=1 <= 0 <=")
}

// A push changes an unrelated setting while thousands of servers are still being written to the
// kernel. Each server is written exactly once.
func TestServersAreWrittenOnceDespiteConcurrentPushes(t *testing.T) {
	t.Parallel()
	const services, servers = 20, 100
	var b strings.Builder
	for s := range services {
		fmt.Fprintf(&b, "virtual_server 10.90.0.%d 80 {\n lvs_method DR\n protocol TCP\n", s+1)
		for n := range servers {
			fmt.Fprintf(&b, " real_server 10.91.%d.%d 80 {\n  weight 1\n }\n", s, n+1)
		}
		b.WriteString("}\n")
	}
	pushed := func(router string) string { return "global_defs {\n router_id " + router + "\n}\n" + b.String() }
	r := newRig(t)
	r.load(service("real_server 10.0.1.1 80 {\n weight 1\n}"))
	r.table("10.0.1.1:80 1")
	before := len(r.kernel.log())

	began, goOn := make(chan struct{}), make(chan struct{})
	var once sync.Once
	r.kernel.before = func([]lvs.Op) { once.Do(func() { close(began); <-goOn }) }
	r.load(pushed("one"))
	<-began
	r.load(pushed("two"))
	close(goOn)
	r.eventually("all servers", func() bool { return len(r.dests()) == services*servers }, func() any { return len(r.dests()) })
	r.load(pushed("three"))

	// Remove an entry. Once it is restored, the table has been compared after the last push.
	table, err := r.kernel.Read(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	e := table.Entries[7]
	if refused, err := r.kernel.Apply(t.Context(), []lvs.Op{{Kind: lvs.OpDelDest, Service: &e.Service, Dest: e.Dests[3]}}); err != nil || len(refused) > 0 {
		t.Fatal(refused, err)
	}
	r.eventually("the removed entry to be restored", func() bool { return len(r.dests()) == services*servers }, func() any { return len(r.dests()) })
	const previousRemoved, takenAway, backAgain = 1, 1, 1
	if got, want := len(r.kernel.log())-before, services*(1+servers)+previousRemoved+takenAway+backAgain; got != want {
		log := r.kernel.log()
		t.Errorf("the kernel was asked for %d changes, want %d; the last ones:\n%s", got, want, strings.Join(log[max(0, len(log)-20):], "\n"))
	}
}

// The first failure of an HTTP_GET in alpha mode is not reported. The next reload must still not add
// its server.
func TestAFailedAlphaCheckCountsAfterAReload(t *testing.T) {
	for _, mesh := range []string{"alone", "in a cluster"} {
		t.Run(mesh, func(t *testing.T) {
			t.Parallel()
			failedAlpha(t, mesh != "alone")
		})
	}
}

func failedAlpha(t *testing.T, mesh bool) {
	r := newRig(t)
	if mesh {
		r.Mesh(&Cluster{Self: "lb1", Quorum: true, Others: []ClusterNode{{Name: "lb2"}}})
	}
	a := newServer(t) // sends nothing: TCP_CHECK succeeds, HTTP_GET fails
	const page = `HTTP_GET {
    url {
        path /
    }
    warmup 0
    delay_loop 0.1
}`
	checked := func(alpha, weight, more string) string { return service(alpha, a.checked(weight, more)) }
	r.load(checked("alpha", "weight 3", page))
	r.eventually("both results", func() bool {
		s := r.status()
		if len(s.RealServers) == 0 {
			return false
		}
		c := s.RealServers[0].Checks
		return c[0].State == "down" && c[0].Reason != "" && c[1].State == "up"
	}, func() any { return r.status() })
	for _, conf := range []string{checked("alpha", "weight 4", page), checked("", "weight 4", page)} {
		r.load(conf)
		if s := r.status().RealServers[0]; s.Alive {
			t.Errorf("after a reload the server is %+v", s)
		}
	}
	if reported := r.heard(&r.reported); len(reported) > 0 {
		t.Errorf("notifications: %q", reported)
	}

	// A server in the table is removed when an HTTP_GET that a reload added fails.
	r.load(checked("alpha", "weight 4", ""))
	r.table(a.addr + " 4")
	r.load(checked("alpha", "weight 4", page))
	r.table()
}

// A script's timeout defaults to delay_loop. Changing delay_loop must not make it a new check, which
// would add a dead server to the table.
func TestChangedDelayLoopDoesNotAddDeadServer(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	conf := func(loop string) string {
		return service("delay_loop "+loop, "warmup 0", "real_server 10.0.0.2 80 {\n MISC_CHECK {\n misc_path /bin/false\n }\n}", "real_server 10.0.0.3 80 {\n}")
	}
	r.load(conf("100"))
	r.table("10.0.0.3:80 1")
	r.load(conf("99"))
	if s := r.status().RealServers[0]; s.Alive {
		t.Errorf("after a reload the server is %+v", s)
	}
}

func TestExternallyRemovedEntriesAreRestored(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	a := newServer(t)
	r.load(service(a.checked()))
	r.table(a.addr + " 1")
	have, err := r.kernel.Read(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	if _, err := r.kernel.Apply(t.Context(), []lvs.Op{{Kind: lvs.OpDelService, Service: &have.Entries[0].Service}}); err != nil {
		t.Fatal(err)
	}
	r.table(a.addr + " 1")
	r.says(&r.events, "another program changed the IPVS table: 2 entries restored")
	if l := r.Status(t.Context()); l.Repairs != 2 {
		t.Errorf("%d repairs were counted", l.Repairs)
	}
}

func TestWithoutIPVSEverythingElseRuns(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.kernel.without(errors.New("no such family"))
	a, b := newServer(t), newServer(t)
	r.load(service(a.checked(), b.checked()))
	b.end()
	r.says(&r.reported, "RS [127.0.0.1]:tcp:"+strings.TrimPrefix(b.addr, "127.0.0.1:")+" [10.0.0.1]:tcp:80 DOWN")
	l := r.Status(t.Context())
	if !strings.Contains(l.Kernel, "no such family") || l.VirtualServers[0].Kernel != l.Kernel || l.VirtualServers[0].RealServers[0].Connections != nil {
		t.Errorf("status %+v", l)
	}
	r.kernel.without(nil)
	r.table(a.addr + " 1")
	r.says(&r.events, "IPVS is available again")
	publish := 0
	for _, e := range r.heard(&r.events) {
		if strings.HasPrefix(e, "ALARM") {
			publish++
		}
		if strings.Contains(e, "another program") {
			t.Errorf("entries that never existed count as drift: %s", e)
		}
	}
	if publish != 1 {
		t.Errorf("the missing IPVS was reported %d times", publish)
	}
}

// Such a server is unmonitored, which must not look like a passing check.
func TestCheckThatCannotRunIsReported(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	a := newServer(t)
	r.load(service(strings.Replace(a.checked(), "TCP_CHECK {", "TCP_CHECK {\nbindto 192.0.2.77", 1)))
	r.says(&r.events, "TCP_CHECK of [10.0.0.1]:tcp:80 cannot run, keeping its last result: binding to 192.0.2.77:0: cannot assign requested address")
	r.logs("check cannot run, keeping its last result")
	real := r.status().RealServers[0]
	if c := real.Checks[0]; !real.Alive || c.State != "unchecked" || !strings.HasPrefix(c.Reason, "binding to 192.0.2.77") {
		t.Errorf("status %+v", real)
	}
}

func TestKernelRejectionIsShownAndRetried(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	refused := errors.New("no such scheduler")
	r.kernel.refusing(func(op lvs.Op) error {
		if op.Kind == lvs.OpNewService {
			return refused
		}
		return nil
	})
	a := newServer(t)
	r.load(service(a.checked()))
	r.eventually("the rejection in the status", func() bool { return strings.Contains(r.status().Kernel, "no such scheduler") }, func() any { return r.status().Kernel })
	alarmed := func() bool { return strings.Contains(strings.Join(r.heard(&r.wrong), "\n"), "no such scheduler") }
	r.eventually("an alarm", alarmed, func() any { return r.heard(&r.wrong) })
	r.kernel.refusing(nil)
	r.table(a.addr + " 1")
	r.eventually("the end of the alarm", func() bool { return !alarmed() }, func() any { return r.heard(&r.wrong) })
	r.eventually("a status without the rejection", func() bool { return r.status().Kernel == "ok" }, func() any { return r.status().Kernel })
}

func TestOmegaNotifiesAtShutdownAndTableIsRemoved(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	a := newServer(t)
	r.load(service("omega", "smtp_alert", a.checked()))
	r.table(a.addr + " 1")
	r.Close(t.Context(), false)
	r.table()
	want := []string{"RS [127.0.0.1]:tcp:" + strings.TrimPrefix(a.addr, "127.0.0.1:") + " [10.0.0.1]:tcp:80 DOWN", "VS [10.0.0.1]:tcp:80 DOWN"}
	if d := cmp.Diff(want, r.heard(&r.reported)[1:]); d != "" {
		t.Errorf("notifications (-want +got):\n%s", d)
	}
	mails := strings.Join(r.heard(&r.mails), "\n")
	if strings.Count(mails, "=> Shutting down <=") != 2 {
		t.Errorf("mails:\n%s", mails)
	}
}

func TestCloseCanKeepTheTable(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	a := newServer(t)
	r.load(service(a.checked()))
	r.table(a.addr + " 1")
	r.Close(t.Context(), true)
	r.table(a.addr + " 1")
}

func TestAScriptSetsTheWeight(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	file := filepath.Join(t.TempDir(), "code")
	code := func(n int) {
		t.Helper()
		if err := os.WriteFile(file+".new", fmt.Appendf(nil, "exit %d\n", n), 0o644); err != nil {
			t.Fatal(err)
		}
		if err := os.Rename(file+".new", file); err != nil {
			t.Fatal(err)
		}
	}
	code(12)
	r.load(service(`real_server 10.0.0.2 80 {
    weight 3
    MISC_CHECK {
        misc_path "/bin/sh ` + file + `"
        misc_dynamic
        misc_timeout 60
        warmup 0
        delay_loop 0.1
    }
}`))
	r.table("10.0.0.2:80 10")
	code(0)
	r.table("10.0.0.2:80 3")
	r.logs("Changing weight from 3 to 10 for active service [10.0.0.2]:tcp:80 of VS [10.0.0.1]:tcp:80",
		"Changing weight from 10 to 3 for active service [10.0.0.2]:tcp:80 of VS [10.0.0.1]:tcp:80")
	code(1)
	r.table()
	if rs := r.status().RealServers[0]; rs.Reason != "MISC_CHECK: exit 1" {
		t.Errorf("the reason is %q", rs.Reason)
	}
	r.says(&r.mails, "=> MISC CHECK failed on service <=")
}

func TestFileAndBFDChecks(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.load(`track_file load {
    file /nowhere/load
}
bfd_instance near {
    neighbor_ip 192.0.2.2
}
` + service(`real_server 10.0.0.2 80 {
    weight 30
    FILE_CHECK {
        track_file load
        weight -2
    }
}`, `real_server 10.0.0.3 80 {
    BFD_CHECK {
        name near
    }
}`, `real_server 10.0.0.4 80 {
    FILE_CHECK {
        track_file load
        weight 0
    }
}`))
	r.table("10.0.0.2:80 30", "10.0.0.3:80 1", "10.0.0.4:80 1")
	r.Tracker("file:load", 5)
	r.table("10.0.0.2:80 20", "10.0.0.3:80 1")
	r.Session("near", false, "BFD near to 192.0.2.2 is Down: time expired")
	r.table("10.0.0.2:80 20")
	if rs := r.status().RealServers[1]; rs.Reason != "BFD_CHECK: BFD near to 192.0.2.2 is Down: time expired" || rs.Checks[0].Target != "near" {
		t.Errorf("real server %+v", rs)
	}
	r.says(&r.mails, "=> BFD CHECK near failed on service <=")
	r.Session("near", true, "")
	r.Tracker("file:load", 0)
	r.table("10.0.0.2:80 30", "10.0.0.3:80 1", "10.0.0.4:80 1")
}

func TestChecksAreSuspendedWhileTheAddressIsElsewhere(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	a := newServer(t)
	check := a.checked()
	text := func(vip string) string { return strings.Replace(service("ha_suspend", check), "10.0.0.1", vip, 1) }
	r.load(text("127.0.0.1"))
	state := func() string { return r.status().RealServers[0].Checks[0].State }
	r.eventually("a check that runs", func() bool { return state() == "up" }, func() any { return state() })
	r.load(text("192.0.2.77"))
	r.eventually("a suspended check", func() bool { return state() == "suspended" && r.status().Suspended }, func() any { return state() })
}
