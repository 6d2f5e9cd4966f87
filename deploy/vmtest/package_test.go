package vmtest

import (
	"context"
	"errors"
	"io"
	"io/fs"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/lab"
)

var vip = netip.MustParseAddr("10.9.0.100")

// packaged is a host on which packages are installed, and a client that probes its address.
type packaged struct {
	*host
	lab             *lab.Lab
	network, client *lab.Host // the host's network namespace, and the client
	debs            string    // the directory that .ci/debs has built

	restart time.Duration // how long the address is down during a restart of keepmesh
}

// The lifecycle of the package on one host, in the order in which an administrator meets it.
func TestPackage(t *testing.T) {
	l, err := lab.New(t.Context(), lab.Options{Name: "package"})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = l.Close() })
	node := func(name, addr string) *lab.Host {
		h, err := l.Host(t.Context(), name, lab.HostOptions{Interfaces: []lab.Iface{{Name: "eth0", Addr: netip.MustParsePrefix(addr)}}})
		if err != nil {
			t.Fatal(err)
		}
		return h
	}
	network, client := node("n1", "10.9.0.1/24"), node("client", "10.9.0.200/24")

	debs, err := filepath.Abs("../../bin/debs")
	if err != nil {
		t.Fatal(err)
	}
	for _, dir := range []string{"info", "updates", "triggers"} {
		if err := os.MkdirAll("/var/lib/dpkg/"+dir, 0o755); err != nil {
			t.Fatal(err)
		}
	}
	write(t, "/var/lib/dpkg/status", "")
	// Installed later.
	const unit, away = packageDir + "/keepalived.service", "/test/keepalived.service"
	write(t, away, "")
	if err := os.Rename(unit, away); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		// After a failed step the package may still be installed, and the other tests share this guest.
		for _, path := range []string{unitDir, "/etc/keepalived", "/etc/keepmesh", "/var/lib/keepmesh", "/usr/bin/keepmesh"} {
			if err := os.RemoveAll(path); err != nil {
				t.Error(err)
			}
		}
		if err := os.Rename(away, unit); err != nil && !errors.Is(err, fs.ErrNotExist) {
			t.Error(err)
		}
	})
	p := &packaged{host: boot(t, network), lab: l, network: network, client: client, debs: debs}
	for _, step := range []struct {
		name string
		run  func(*packaged)
	}{
		{"waits for a configuration", installedBare},
		{"is upgraded in place from the previous release", upgraded},
		{"is upgraded in place under a TCP stream", upgradedInPlace},
		{"stays stopped in an upgrade", upgradedStopped},
		{"removal keeps the configuration", removed},
		{"runs again when reinstalled", installedAgain},
		{"purge removes its own files", purged},
		{"starts a cluster with nothing but the package", founded},
		{"leaves a keepalived alone", func(p *packaged) {
			if err := os.Rename(away, unit); err != nil {
				p.t.Fatal(err)
			}
			besideKeepalived(p)
		}},
		{"takes over from keepalived and switches back", takenOver},
		{"is upgraded in place as keepalived.service", upgradedUnderTheDropIn},
	} {
		if !t.Run(step.name, func(t *testing.T) { p.t = t; step.run(p) }) {
			return // each step begins where the one before it ended
		}
	}
}

const simple = `vrrp_instance VI {
    interface eth0
    virtual_router_id 7
    priority 200
    virtual_ipaddress { 10.9.0.100/24 }
}
`

func (p *packaged) dpkg(argv ...string) string {
	p.t.Helper()
	return p.run(append([]string{"dpkg", "--force-unsafe-io"}, argv...)...)
}

// install installs the package of the named build: "former", "present" or "next".
func (p *packaged) install(which string) string {
	p.t.Helper()
	return p.dpkg("-i", filepath.Join(p.debs, which+".deb"))
}

// is checks a unit's active state and whether it is enabled.
func (p *packaged) is(unit, active, enabled string) {
	p.t.Helper()
	now := p.property(unit, "ActiveState")
	boot, _ := p.try("systemctl", "is-enabled", unit)
	if now != active || boot != enabled {
		p.t.Errorf("%s is %s and %s, want %s and %s", unit, now, boot, active, enabled)
	}
}

func (p *packaged) held(want ...string) {
	p.t.Helper()
	ctx, cancel := context.WithTimeout(p.t.Context(), waitTimeout)
	defer cancel()
	if err := p.lab.WaitHolders(ctx, vip, want...); err != nil {
		p.t.Fatal(err)
	}
}

// gap returns how long the address does not reply while do runs.
func (p *packaged) gap(do func()) time.Duration {
	p.t.Helper()
	return time.Duration(p.observe(do).NoneMS) * time.Millisecond
}

// observe probes the address while do runs.
func (p *packaged) observe(do func()) lab.Report {
	p.t.Helper()
	probe, err := p.lab.Probe(p.t.Context(), lab.ProbeOptions{Client: p.client, VIP: vip, Interval: 10 * time.Millisecond, ARPTimeout: 2 * time.Second})
	if err != nil {
		p.t.Fatal(err)
	}
	time.Sleep(time.Second)
	do()
	p.held("n1")
	time.Sleep(time.Second)
	report, err := probe.Stop()
	if err != nil {
		p.t.Fatal(err)
	}
	return report
}

// noLonger compares a gap with that of a restart in the same system. The guest is emulated, and the
// same operation can take 50% longer from one run to the next.
func (p *packaged) noLonger(what string, gap, restart time.Duration) {
	p.t.Helper()
	p.t.Logf("%s: %s without the address, %.2f of a restart's %s", what, gap, float64(gap)/float64(restart), restart)
	if gap > restart*3/2 {
		p.t.Errorf("%s: the address is down for %s, and for %s in a restart", what, gap, restart)
	}
}

func installedBare(p *packaged) {
	said := p.install("former")
	if !strings.Contains(said, "write /etc/keepalived/keepalived.conf") {
		p.t.Errorf("it does not say what to do: %s", said)
	}
	p.is("keepmesh", "inactive", "enabled")
}

func upgraded(p *packaged) {
	write(p.t, confFile, simple)
	write(p.t, "/etc/keepmesh/gossip.key", "secret\n")
	p.run("systemctl", "start", "keepmesh")
	p.held("n1")
	p.restart = p.gap(func() { p.run("systemctl", "restart", "keepmesh") })
	p.upgradeInPlace("keepmesh", "present")
	p.is("keepmesh", "active", "enabled")
}

// upgradeInPlace installs a package, and checks that the unit runs its binary without a change of
// state. upgradedInPlace measures what clients see.
func (p *packaged) upgradeInPlace(unit, which string) {
	p.t.Helper()
	journal := func() string {
		p.run("journalctl", "--sync")
		return p.run("journalctl", "--no-pager", "-o", "cat", "-u", unit)
	}
	const change = " STATE from="
	pid, before := p.property(unit, "MainPID"), journal()
	said := p.install(which)
	p.held("n1")
	if after := journal(); !strings.Contains(before, change) || strings.Count(after, change) != strings.Count(before, change) {
		p.t.Errorf("the upgrade has changed a state, or none is logged: %s\n%s", said, after)
	}
	if now := p.property(unit, "MainPID"); now != pid {
		p.t.Errorf("the main pid has changed from %s to %s: %s", pid, now, said)
	}
	if program := p.run("readlink", "/proc/"+pid+"/exe"); program != "/usr/bin/keepmesh" {
		p.t.Errorf("%s still runs %s: %s", unit, program, said)
	}
}

// upgradedUnderTheDropIn begins with a running keepalived, and without keepmesh.
func upgradedUnderTheDropIn(p *packaged) {
	p.install("present")
	copyTo(p.t, unitDir+"/keepalived.service.d", "../systemd/keepalived.service.d/keepmesh.conf")
	p.run("systemctl", "daemon-reload")
	p.run("systemctl", "restart", "keepalived")
	p.held("n1")
	p.upgradeInPlace("keepalived", "next")
	const selection = `do "/etc/needrestart/conf.d/keepmesh.conf"; print join(" ", keys %{$nrconf{override_rc}})`
	if skipped := p.run("perl", "-e", selection); !strings.Contains(skipped, "keepalived") {
		p.t.Errorf("needrestart skips only %s", skipped)
	}
	p.run("systemctl", "stop", "keepalived")
	p.dpkg("--purge", "keepmesh")
}

// balanced is a virtual server whose real server would leave the table if its check started afresh.
const balanced = `virtual_server 10.9.0.100 80 {
    alpha
    lvs_method DR
    protocol TCP
    real_server 10.9.0.200 80 {
        TCP_CHECK {
            warmup 0
        }
    }
}
`

func upgradedInPlace(p *packaged) {
	p.serveEcho(p.client, "10.9.0.200:80")
	p.serveEcho(p.network, "0.0.0.0:7")
	write(p.t, confFile, "global_defs {\n    lvs_flush\n}\n"+simple+balanced)
	p.run("keepmesh", "reload")
	balances := func() bool {
		table, err := p.network.Run(p.t.Context(), "cat", "/proc/net/ip_vs")
		return err == nil && strings.Contains(table.Stdout, "0A0900C8:0050")
	}
	for end := time.Now().Add(waitTimeout); !balances(); time.Sleep(100 * time.Millisecond) {
		if time.Now().After(end) {
			p.t.Fatal("the real server does not enter the table")
		}
	}
	stream := p.stream(vip.String() + ":7")
	before := p.property("keepmesh", "MainPID")
	report := p.observe(func() {
		if said := p.install("next"); !strings.Contains(said, "version v0.3.0") {
			p.t.Errorf("the upgrade does not restart the daemon: %s", said)
		}
		if !balances() {
			p.t.Error("the real server has left the table")
		}
	})
	if err := stream(); err != nil || report.NoneMS > 0 {
		journal := p.run("journalctl", "--no-pager", "-o", "short-monotonic", "-u", "keepmesh", "-n", "30")
		p.t.Errorf("the stream ended with %v, and the prober started at %s and saw %s\n%s", err, report.From, report, journal)
	}
	if now, restarts := p.property("keepmesh", "MainPID"), p.property("keepmesh", "NRestarts"); now != before || restarts != "0" {
		p.t.Errorf("the main pid has changed from %s to %s, with %s restarts", before, now, restarts)
	}
	p.is("keepmesh", "active", "enabled")
	write(p.t, confFile, simple)
}

// serveEcho runs a TCP echo server until the step ends.
func (p *packaged) serveEcho(h *lab.Host, address string) {
	l, err := h.Listen("tcp", address)
	if err != nil {
		p.t.Fatal(err)
	}
	p.t.Cleanup(func() { l.Close() })
	go func() {
		for c, err := l.Accept(); err == nil; c, err = l.Accept() {
			go func() {
				defer c.Close()
				_, _ = io.Copy(c, c)
			}()
		}
	}()
}

// stream exchanges bytes over one connection of the client. end stops it and returns its error.
func (p *packaged) stream(address string) (end func() error) {
	c, err := p.client.DialContext(p.t.Context(), "tcp", address)
	if err != nil {
		p.t.Fatal(err)
	}
	var stop atomic.Bool
	result := make(chan error, 1)
	go func() {
		defer c.Close()
		var err error
		for b := make([]byte, 1024); err == nil && !stop.Load(); time.Sleep(50 * time.Millisecond) {
			if _, err = c.Write(b); err == nil {
				_, err = io.ReadFull(c, b)
			}
		}
		result <- err
	}()
	return func() error {
		stop.Store(true)
		_ = c.SetDeadline(time.Now().Add(waitTimeout))
		return <-result
	}
}

func upgradedStopped(p *packaged) {
	p.run("systemctl", "stop", "keepmesh")
	p.install("present")
	p.is("keepmesh", "inactive", "enabled")
	p.run("systemctl", "start", "keepmesh")
	p.held("n1")
}

func removed(p *packaged) {
	p.dpkg("--remove", "keepmesh")
	p.held()
	if state := p.property("keepmesh", "LoadState"); state != "not-found" {
		p.t.Errorf("systemd still has the unit: %s", state)
	}
	for _, file := range []string{confFile, "/etc/keepmesh/gossip.key", "/var/lib/keepmesh"} {
		if _, err := os.Stat(file); err != nil {
			p.t.Error(err)
		}
	}
}

func installedAgain(p *packaged) {
	p.install("present")
	p.is("keepmesh", "active", "enabled")
	p.held("n1")
}

func purged(p *packaged) {
	p.dpkg("--purge", "keepmesh")
	p.held()
	for file, want := range map[string]bool{confFile: true, "/etc/keepmesh": false, "/var/lib/keepmesh": false, unitDir + "/multi-user.target.wants/keepmesh.service": false} {
		if _, err := os.Lstat(file); (err == nil) != want {
			left, _ := os.ReadDir(file)
			p.t.Errorf("%s exists: %t, want %t; it has %v", file, err == nil, want, left)
		}
	}
}

func founded(p *packaged) {
	const away = "/test/keepalived.conf"
	if err := os.Rename(confFile, away); err != nil {
		p.t.Fatal(err)
	}
	p.install("present")
	p.is("keepmesh", "inactive", "enabled")
	if said := p.run("keepmesh", "cluster", "invite"); !strings.Contains(said, "keepmesh cluster join km1.") {
		p.t.Errorf("it prints no invitation: %s", said)
	}
	p.is("keepmesh", "active", "enabled")
	p.run("systemctl", "stop", "keepmesh")
	p.is("keepmesh", "inactive", "enabled") // and has not failed
	p.dpkg("--purge", "keepmesh")           // also removes the empty directory of the file
	if err := errors.Join(os.MkdirAll(filepath.Dir(confFile), 0o755), os.Rename(away, confFile)); err != nil {
		p.t.Fatal(err)
	}
}

func besideKeepalived(p *packaged) {
	p.run("systemctl", "daemon-reload")
	p.run("systemctl", "enable", "--now", "keepalived")
	p.held("n1")
	before := p.property("keepalived", "MainPID")
	if said := p.install("present"); !strings.Contains(said, "keepmesh takeover") {
		p.t.Errorf("it does not say how to migrate: %s", said)
	}
	if now := p.property("keepalived", "MainPID"); now != before {
		p.t.Error("keepalived was restarted")
	}
	p.is("keepalived", "active", "enabled")
	p.is("keepmesh", "inactive", "disabled")
}

func takenOver(p *packaged) {
	restart := p.gap(func() { p.run("systemctl", "restart", "keepalived") })

	const cannot = unitDir + "/keepmesh.service.d/cannot.conf"
	write(p.t, cannot, "[Unit]\nConditionPathExists=/test/nothing\n")
	p.run("systemctl", "daemon-reload")
	before := p.property("keepalived", "MainPID")
	if said, err := p.try("keepmesh", "takeover"); err == nil || !strings.Contains(said, "keeps running") || p.property("keepalived", "MainPID") != before {
		p.t.Errorf("keepmesh cannot start: %v: %s", err, said)
	}
	if err := os.Remove(cannot); err != nil {
		p.t.Fatal(err)
	}
	p.run("systemctl", "daemon-reload")

	over := p.gap(func() { p.run("keepmesh", "takeover") })
	p.is("keepalived", "active", "enabled")
	p.is("keepmesh", "active", "alias")
	if program := p.run("readlink", "/proc/"+p.property("keepalived", "MainPID")+"/exe"); program != "/usr/bin/keepmesh" {
		p.t.Errorf("keepalived.service runs %s, want keepmesh", program)
	}
	back := p.gap(func() { p.run("keepmesh", "takeover", "--back") })
	p.is("keepalived", "active", "enabled")
	p.is("keepmesh", "inactive", "disabled")
	// Programs start slowly in an emulated guest, and keepmesh is the larger one. The test only
	// looks for extra work that is done while no daemon has the address.
	restart = max(restart, p.restart)
	p.noLonger("takeover from keepalived", over, restart)
	p.noLonger("takeover --back", back, restart)

	p.dpkg("--purge", "keepmesh")
	p.is("keepalived", "active", "enabled")
	p.held("n1")
}
