package e2e

import (
	"fmt"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/lab"
)

// ownAddress returns a fleet in which the virtual address is also n2's own address, and the mesh
// uses another one. While n1 is the holder, n2 keeps the address but must not answer for it.
func ownAddress(t *testing.T) (f *fleet, m *member) {
	t.Helper()
	f = newFleet(t, fleetOptions{apart: true, advert: fast, mesh: underQuorum("")})
	m = f.node(2)
	f.shell(m.Host, "ip addr flush dev eth0 && ip addr add "+fleetVIP+"/24 dev eth0")
	for _, m := range f.nodes {
		f.start(m)
	}
	f.holds(fleetVIP, "n1", "n2") // in the kernel
	f.joined()
	f.pass(time.Second)
	return f, m
}

// onlyFirst checks that only n1 answers while do acts on a node. The node's daemon is restarted
// each time, because its respawn backoff grows with each crash.
func (f *fleet) onlyFirst(m *member, what string, do func()) {
	f.t.Helper()
	if err := lab.Repeat(3, f.t.Logf, func() error {
		if m.running() {
			f.stop(m.proc)
		}
		f.start(m)
		f.joined()
		f.pass(time.Second)
		p := f.prober()
		do()
		f.joined()
		f.pass(time.Second)
		r, err := p.Stop()
		if err != nil {
			f.t.Fatal(err)
		}
		return f.judge(r, lab.Bounds{MaxDualMS: slackDual, MaxNoneMS: slackDual})
	}); err != nil {
		f.t.Errorf("%s: %v", what, err)
	}
}

// another waits until a node's vrrp process has been replaced.
func (f *fleet) another(m *member, was int) {
	f.t.Helper()
	f.eventually("another vrrp process", func() bool {
		b, _ := m.ReadFile(pidVRRP)
		return len(b) > 0 && string(b) != fmt.Sprintln(was)
	}, m.proc.Output)
}

// Whichever process dies, an address that needs a lease stays silent without one until another
// process takes charge of it.
func TestOwnAddressIsSilentWhateverDies(t *testing.T) {
	t.Parallel()
	f, m := ownAddress(t)
	for name, sig := range map[string]syscall.Signal{"is killed": sigKILL, "is terminated": syscall.SIGTERM} {
		f.onlyFirst(m, "the vrrp process "+name, func() {
			for range 3 { // the respawn delay grows each time
				was := f.pid(m, pidVRRP)
				if err := m.Signal(sig, was); err != nil {
					t.Fatal(err)
				}
				f.another(m, was)
			}
		})
	}
	gone := func() {
		f.eventually("all processes to exit", func() bool {
			list, err := m.Processes()
			return err == nil && len(list) == 0
		}, func() string { return fmt.Sprint(m.Processes()) })
	}
	f.onlyFirst(m, "the guardian dies", func() {
		f.signal(m.proc, sigKILL)
		gone()
		f.start(m)
	})
	f.onlyFirst(m, "all die, and the unit cleans up and starts the daemon again", func() {
		if err := m.proc.Crash(deadline(t, waitTimeout)); err != nil {
			t.Fatal(err)
		}
		f.pass(500 * time.Millisecond)
		f.shell(m.Host, "SERVICE_RESULT=signal "+binary+" purge --run-dir "+lab.RunDir)
		f.pass(500 * time.Millisecond)
		f.start(m)
	})
}

// A cleanly stopped daemon leaves the host as it was, whichever processes died earlier.
func TestOwnAddressAnswersAfterAStop(t *testing.T) {
	t.Parallel()
	f, m := ownAddress(t)
	f.stop(f.node(1).proc)
	f.stop(f.node(3).proc)
	ended := func(when string) {
		t.Helper()
		if code, out := f.code(f.hostNamed("client"), "ping", "-n", "-c1", "-W1", fleetVIP); code != 0 {
			t.Errorf("%s: the address is silent:\n%s", when, out)
		}
		if out := f.shell(m.Host, "tc qdisc show; ls "+lab.RunDir); strings.Contains(out, "clsact") || strings.Contains(out, "holdings") {
			t.Errorf("%s: something is left:\n%s", when, out)
		}
	}
	f.stop(m.proc)
	ended("stopped")
	for deaths := 1; deaths <= 2; deaths++ {
		f.start(m)
		f.says(m.proc, "Startup complete")
		for n := range deaths {
			was := f.pid(m, pidVRRP)
			f.killPID(m, was)
			if n+1 < deaths {
				f.another(m, was)
			}
		}
		f.says(m.proc, "process=vrrp.*delay="+strconv.Itoa(deaths-1)+"s")
		f.stop(m.proc)
		ended(fmt.Sprintf("stopped after %d deaths of the vrrp process", deaths))
	}
	f.start(m)
	f.says(m.proc, "Startup complete")
	f.pass(time.Second)
	if err := m.proc.Crash(deadline(t, waitTimeout)); err != nil {
		t.Fatal(err)
	}
	if code, _ := f.code(f.hostNamed("client"), "ping", "-n", "-c1", "-W1", fleetVIP); code == 0 {
		t.Error("a dead daemon's address answers without a lease")
	}
	f.shell(m.Host, binary+" purge --run-dir "+lab.RunDir)
	ended("purged by hand")
}
