package recipes

import (
	"fmt"
	"net/netip"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/lab"
)

// patchedSites are the clusters of the tutorial and of witness.md.
var patchedSites = map[string]func(*testing.T) *site{
	"a pair":             func(t *testing.T) *site { return tutorialSite(t, false) },
	"three fenced nodes": func(t *testing.T) *site { return tutorialSite(t, true) },
	"a pair with a witness": func(t *testing.T) *site {
		s := tutorialSite(t, false)
		s.addNode("w1", onLAN("10.0.0.13/24"))
		s.run("w1", "dpkg --no-triggers -i keepmesh_*.deb")
		p := s.open("witness.md")
		p.only("Add a witness")
		p.follow("Add a witness")
		s.run("lb1", `sed -i 's|nopreempt|&\nfencing_policy quorum|' keepalived.conf && keepmesh config push --yes --now keepalived.conf`)
		return s
	},
}

// startPatching starts the script of maintenance.md on all hosts. The script's exit code goes to /root/result, unless the host reboots first.
func (s *site) startPatching(wait string) {
	s.t.Helper()
	p := s.open("maintenance.md")
	p.only()
	for _, name := range s.nodes {
		s.write(name, "/root/patch", strings.Replace(p.block("sh"), "--wait 1h", "--wait "+wait, 1))
		s.run(name, "rm -f result")
	}
	for _, name := range s.nodes {
		s.run(name, "systemd-run sh -c '/root/patch >/root/output 2>&1; echo $? >/root/result'")
	}
}

// awaitShutdown returns the next host that shuts itself down.
func (s *site) awaitShutdown() (name string) {
	s.t.Helper()
	s.eventually("a host to shut down", func() (bool, string) {
		at := slices.IndexFunc(s.nodes, func(name string) bool {
			state, _ := os.ReadFile(fmt.Sprintf("/proc/%d/stat", s.hosts[name].systemd.Process.Pid))
			return strings.Contains(string(state), ") Z ")
		})
		if at >= 0 {
			name = s.nodes[at]
		}
		return at >= 0, ""
	})
	_ = s.hosts[name].systemd.Wait() // it may not reboot this machine, and says so in its exit code
	return name
}

// bootAgain boots a host that has shut down, after a pause in which no other host may follow it.
func (s *site) bootAgain(name string) {
	s.t.Helper()
	time.Sleep(5 * time.Second)
	s.boot(name, s.hosts[name].network, s.hosts[name].disk)
}

// losesLittle fails if the client is unserved for half a second in all during some work.
func (s *site) losesLittle(work func()) {
	s.t.Helper()
	prober, err := s.Probe(s.t.Context(), lab.ProbeOptions{Client: s.hosts["client"].network, VIP: netip.MustParseAddr(serviceAddress)})
	s.must(err)
	work()
	report, err := prober.Stop()
	s.must(err)
	var lost time.Duration
	for _, outage := range report.Outages {
		lost += outage.To - outage.From
	}
	s.t.Logf("unserved for %s: %v", lost, report.Reached)
	if lost >= 500*time.Millisecond {
		s.t.Errorf("the client was unserved for %s", lost)
	}
}

func (s *site) awaitEndOfMaintenance() {
	s.t.Helper()
	for _, name := range s.nodes {
		s.await(name, "keepmesh maintenance || true", "is not in maintenance")
	}
	s.await("lb1", "keepmesh status --wait 1m", "Served and redundant")
}

// patchAll runs the script until all hosts have rebooted with a version of the kernel.
func (s *site) patchAll(version int) {
	s.t.Helper()
	s.publishKernel(version, "")
	s.startPatching("1h")
	for range s.nodes {
		s.bootAgain(s.awaitShutdown())
	}
	s.awaitEndOfMaintenance()
	for _, name := range s.nodes {
		s.hasKernel(name, version)
		s.run(name, "! systemctl is-enabled end-maintenance")
	}
}

// othersGiveUp checks that the script fails on all hosts but one, names that host, and has changed nothing.
func (s *site) othersGiveUp(culprit, reason string, version int) {
	s.t.Helper()
	for _, name := range slices.DeleteFunc(slices.Clone(s.nodes), func(name string) bool { return name == culprit }) {
		s.await(name, "cat result", "1")
		s.run(name, fmt.Sprintf("! keepmesh maintenance && tail -1 output | grep '%s' | grep %s", reason, culprit))
		s.hasKernel(name, version)
	}
}

func TestPatchAllHostsAtOnce(t *testing.T) {
	for name, build := range patchedSites {
		t.Run(name, func(t *testing.T) {
			s := build(t)
			s.run("lb1", "keepmesh status --wait 1m")
			s.installKernel()
			s.losesLittle(func() {
				s.patchAll(2)
				s.patchAll(3)
				s.publishKernel(4, "")
				s.startPatching("20s")
				lost := s.awaitShutdown()
				s.othersGiveUp(lost, "is down", 3)
				s.bootAgain(lost)
				s.awaitEndOfMaintenance()
			})
		})
	}
}

func TestBadUpdateStopsAtTheFirstHost(t *testing.T) {
	s := tutorialSite(t, true)
	s.run("lb1", "keepmesh status --wait 1m")
	s.installKernel()
	s.losesLittle(func() {
		s.publishKernel(2, "no_such_directive;")
		s.startPatching("60s")
		broken := s.awaitShutdown()
		s.bootAgain(broken)
		s.othersGiveUp(broken, "check chk_web does not pass", 1)
		s.patchAll(3)
	})
}

func TestAnsiblePatchesInTurn(t *testing.T) {
	s := tutorialSite(t, true)
	s.run("lb1", "keepmesh status --wait 1m")
	for _, name := range s.nodes {
		s.run(name, "systemctl start dbus.socket dbus") // shutdown needs it, and these minimal hosts do not start it
	}
	s.installKernel()
	s.publishKernel(2, "")
	dir := t.TempDir()
	s.writeSSH(dir)
	play := s.ansible(dir, "patch.yml")
	play.Stdout, play.Stderr = t.Output(), t.Output()
	s.losesLittle(func() {
		s.must(play.Start())
		for range s.nodes {
			name := s.awaitShutdown()
			s.bootAgain(name)
			// Ansible recognises a reboot by the kernel's ID of it.
			s.run(name, "cat /proc/sys/kernel/random/uuid >/run/boot_id && mount --bind /run/boot_id /proc/sys/kernel/random/boot_id")
			s.writeSSH(dir)
		}
		s.must(play.Wait())
		s.awaitEndOfMaintenance()
	})
	for _, name := range s.nodes {
		s.hasKernel(name, 2)
	}
}
